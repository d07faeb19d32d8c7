/* SPDX-License-Identifier: Apache-2.0 */
/* Commits buffered writes without a request from the kernel: after HOLD_NS, and at the unmount. */
#include "fsd/tree/commit_txn.h"
#include "fsd/tree/tree.h"

#define BUSY_NS (HOLD_NS / 10)

/* The op has no handle, since any handle may be released before it runs. Each writer gets an error at its next close or fsync. */
static void commit(struct fs *fs, struct file *f, struct ino *i, enum commit_moment at)
{
    struct op *op = op_new(fs, NULL, at == AT_PAUSE ? "delayed write" : "unmount");

    op_set_ino(op, i);
    op_set_file(op, f);
    (at == AT_PAUSE ? publish : publish_last)(op, op_fail);
}

static struct fh *first_due(const struct fs *fs, const struct file *f, enum commit_moment at)
{
    struct fh *fh;

    TAILQ_FOREACH (fh, &f->handles, link)
        if (commit_is_due(fs->options.commit, at, fh, 0))
            return fh;
    return NULL;
}

/* Returns the file after f, with a reference, and releases f. A commit can free a file. */
static struct file *next_file(struct fs *fs, struct file *f)
{
    struct file *next = f ? LIST_NEXT(f, link) : LIST_FIRST(&fs->table.files.all);

    if (next)
        file_ref(next);
    file_unref(&fs->table.files, f);
    return next;
}

static void on_timer(void *arg)
{
    struct fs *fs = arg;
    int64_t now = loop_now_ns(fs->loop), earliest = 0;

    for (struct file *f = next_file(fs, NULL); f; f = next_file(fs, f)) {
        const struct fh *fh = first_due(fs, f, AT_PAUSE);
        int64_t at = f->held_since_ns + HOLD_NS;
        if (!fh)
            continue;
        if (at <= now && op_with_turn(fs, file_key(f))) /* during an outage, commits would pile up */
            at = now + BUSY_NS;
        if (at <= now)
            commit(fs, f, fh->ino, AT_PAUSE);
        else if (!earliest || at < earliest)
            earliest = at;
    }
    if (earliest)
        loop_timer_set(fs->loop, &fs->tree->hold, earliest);
}

void commit_timer_init(struct fs *fs)
{
    loop_timer_init(&fs->tree->hold, on_timer, fs);
}

void commit_timer_start(struct fs *fs)
{
    if (!fs->tree->hold.heap_slot)
        loop_timer_set(fs->loop, &fs->tree->hold, loop_now_ns(fs->loop) + HOLD_NS);
}

void commit_timer_flush(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->tree->hold);
    for (struct file *f = next_file(fs, NULL); f; f = next_file(fs, f)) {
        const struct fh *fh = first_due(fs, f, AT_RELEASE);
        if (fh)
            commit(fs, f, fh->ino, AT_RELEASE);
    }
    while (!TAILQ_EMPTY(&fs->ops->all))
        loop_run_once(fs->loop, -1);
    loop_timer_cancel(fs->loop, &fs->tree->hold);
}
