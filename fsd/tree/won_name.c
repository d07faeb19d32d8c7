/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/won_name.h"

#include "common/clock.h"
#include "fsd/cache/state.h"
#include "fsd/client/watch.h"
#include "fsd/offline/offline_reads.h"

#define WATCH_WAIT_NS_MAX NS_PER_S

static void drop_caches(struct fs *fs, int64_t rev)
{
    heard_note_all(&fs->store->heard, rev);
    state_drop_all(fs);
    fs->cache->is_dropped = !fs_watch_is_up(fs);
}

static bool is_current(const struct op *op)
{
    const struct fs *fs = op->fs;

    if (fs_watch_rev(fs) >= op->rev - 1 || watch_is_at(fs, op->rev - 1))
        return true;
    return fs->cache->is_dropped || op->predates_restore;
}

static void flush_notices(struct fs *fs)
{
    uint64_t done = notifier_flush_attributes(fs->teller.notifier);

    if (done >= fs->teller.last)
        return;
    fs->cache->won_first = done; /* the notice for a name can follow that for its inode */
    fs->cache->won_last = fs->teller.last;
}

bool won_name_hides(const struct fs *fs, const struct ino *i)
{
    if (i->kind != INO_FILE || !i->removed || ino_is_open(i))
        return false;
    return i->notice && i->notice >= fs->cache->won_first && i->notice <= fs->cache->won_last;
}

static void check(struct op *op)
{
    struct fs *fs = op->fs;

    if (!is_current(op) && loop_now_ns(fs->loop) < op->deadline_ns) {
        if (op->parent->view == VIEW_LEASES) /* the watch does not report the name of a lease */
            watch_ask_progress(fs);
        op_await_watch(op, check);
        return;
    }
    if (!is_current(op))
        drop_caches(fs, op->rev);
    flush_notices(fs);
    op->deadline_ns = loop_now_ns(fs->loop) + fs->options.timeout_ns;
    op->wait.after_watch(op);
}

void won_name_catch_up(struct op *op, struct slice key, op_go_fn go)
{
    offline_reads_note_claim(op, key);
    op->wait.after_watch = go;
    op->deadline_ns = loop_now_ns(op->fs->loop) + WATCH_WAIT_NS_MAX;
    check(op);
}
