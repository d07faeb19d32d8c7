/* SPDX-License-Identifier: Apache-2.0 */
/* Whose writes have to say which lock they are made under. */
#include "fsd/client/fence.h"

#include <string.h>

#include "common/clock.h"
#include "fsd/client/op.h"
#include "fsd/client/process.h"
#include "proto/wire.h"

#define ANCESTORS_MAX 64
#define KNOWN_NS (100 * NS_PER_MS) /* for so long who was found to descend from a holder is not looked up again */
#define BARE_NS NS_PER_S           /* nor who has no lock's file open */

/* ---- which one? ---- */

static void forget_processes(struct fences *all)
{
    all->known.pid = 0;
    memset(all->bare, 0, sizeof all->bare);
}

void fence_activate(struct fs *fs, struct fence *f)
{
    TAILQ_INSERT_TAIL(&fs->fences->list, f, link);
    f->is_up = true;
    forget_processes(fs->fences);
}

void fence_lose(struct fs *fs, struct fence *f)
{
    f->is_lost = true;
    forget_processes(fs->fences);
}

void fence_drop(struct fs *fs, struct fence *f)
{
    if (f->is_up)
        TAILQ_REMOVE(&fs->fences->list, f, link);
    f->is_up = false;
    forget_processes(fs->fences);
}

/* Of two the one that is lost: whoever holds a lock under one that he has lost is late all the same. */
static const struct fence *worse(const struct fence *a, const struct fence *b)
{
    return !a || (b && b->is_lost) ? b : a;
}

static const struct fence *of_process(const struct fs *fs, int32_t process)
{
    const struct fence *f, *found = NULL;

    TAILQ_FOREACH (f, &fs->fences->list, link)
        if (process && f->process == process)
            found = worse(found, f);
    return found;
}

static bool is_any_lost(const struct fs *fs)
{
    const struct fence *f;

    TAILQ_FOREACH (f, &fs->fences->list, link)
        if (f->is_lost)
            return true;
    return false;
}

/* ---- whoever has inherited a lock: the one who took it is gone, or those between them are ---- */

static bool has_opened(const struct fence *f, const struct fh_list *handles, int32_t process)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, handles, link)
        if (fh != f->fh && (fh->pid == process || process_of_thread(fh->pid) == process))
            return true;
    return false;
}

/* The kernel does not tell one handle of a file from another: who has opened the lock's file himself, or got it from above, has that one. */
static bool has_another(const struct fence *f, const int32_t *line, size_t count)
{
    const struct ino *now = f->fh->ino->heir ? f->fh->ino->heir : f->fh->ino, *i;

    for (size_t n = 0; n < count; n++) {
        if (has_opened(f, &now->readers, line[n]) || (now->file && has_opened(f, &now->file->handles, line[n])))
            return true;
        TAILQ_FOREACH (i, &now->retirees, retiree)
            if (has_opened(f, &i->readers, line[n]))
                return true;
    }
    return false;
}

static bool has_open(const struct fence *f, const uint64_t *numbers, size_t count)
{
    for (size_t i = 0; f->fh && i < count; i++)
        if (ino_is_numbered(f->fh->ino, numbers[i]))
            return true;
    return false;
}

/* line: a process, and those above it. Those have many below them that write, and are not looked at for each. */
static const struct fence *of_heir(struct fs *fs, const int32_t *line, size_t count)
{
    uint64_t numbers[DESCRIPTORS_MAX];
    int64_t now = loop_now_ns(fs->loop);
    const struct fence *f, *found = NULL;

    for (size_t i = 0; i < count && line[i] != 1; i++) { /* init inherits nothing */
        size_t slot = (uint32_t)line[i] % FENCES_LOCKLESS, files;
        bool is_bare = true;
        if (fs->fences->bare[slot].process == line[i] && now < fs->fences->bare[slot].until_ns)
            continue;
        files = process_list_files(line[i], numbers);
        TAILQ_FOREACH (f, &fs->fences->list, link) {
            if (!has_open(f, numbers, files))
                continue;
            is_bare = false;
            if (!has_another(f, line + i, count - i))
                found = worse(found, f);
        }
        fs->fences->bare[slot].process = is_bare ? line[i] : 0;
        fs->fences->bare[slot].until_ns = now + BARE_NS;
    }
    return found;
}

/* ---- of whoever writes ---- */

/* Of a process, or of those above it. */
static const struct fence *find(struct fs *fs, int32_t pid)
{
    int32_t line[ANCESTORS_MAX], parent = pid;
    size_t count = 0;
    const struct fence *found = NULL;
    bool look_further = is_any_lost(fs);

    while ((!found || look_further) && count < ANCESTORS_MAX && parent > 0 && process_find(parent, &line[count], &parent))
        found = worse(found, of_process(fs, line[count++]));
    if (!count)
        return of_process(fs, pid); /* he is gone, and may have left his lock to others */
    return found && (found->is_lost || !look_further) ? found : worse(found, of_heir(fs, line, count));
}

static const struct fence *of_descendant(struct fs *fs, int32_t pid)
{
    struct fences *all = fs->fences;
    int64_t now = loop_now_ns(fs->loop);

    if (all->known.pid != pid || now >= all->known.until_ns) {
        all->known.pid = pid;
        all->known.fence = find(fs, pid);
        all->known.until_ns = now + KNOWN_NS;
    }
    return all->known.fence;
}

static const struct fence *of_handle(struct fs *fs, const struct fh *fh)
{
    return worse(fh->pid ? of_descendant(fs, fh->pid) : NULL, of_process(fs, fh->holder));
}

const struct fence *fence_of_op(const struct op *op)
{
    struct fs *fs = op->fs;
    const struct fence *f = NULL;
    const struct fh *fh;

    if (TAILQ_EMPTY(&fs->fences->list))
        return NULL;
    if (op_pid(op))
        f = of_descendant(fs, op_pid(op));
    if (!f && op->fh)
        f = of_handle(fs, op->fh);
    if (!f && op->file)
        TAILQ_FOREACH (fh, &op->file->handles, link)
            if (!f && fh->wrote)
                f = of_handle(fs, fh);
    return f;
}

int32_t fence_holder(const struct op *op)
{
    const struct fence *f = fence_of_op(op);

    return f ? f->process : 0;
}

struct file *fence_find_unwritten(struct fs *fs, const struct fence *f)
{
    struct file *file, *next;
    const struct fh *fh;

    if (!f->is_up)
        return NULL;
    HASH_ITER (by_key, fs->table.files.files, file, next)
        TAILQ_FOREACH (fh, &file->handles, link)
            if (fh->wrote & FH_HELD && of_handle(fs, fh) == f)
                return file;
    return NULL;
}

/* ---- what the store is asked ---- */

void fence_add(const struct fence *f, struct buf *request, bool is_move)
{
    struct range_args a = {.key = buf_slice(&f->key)};
    struct buf part = {0};

    txn_if_create(&part, a.key, slice_of(NULL, 0), f->create_rev);
    txn_range(&part, TXN_ELSE, &a);
    if (is_move) /* parts of one message, one behind the other, are one */
        wire_bytes(request, MOVE_TXN_FIELD, buf_slice(&part));
    else
        buf_append_slice(request, buf_slice(&part));
    buf_fini(&part);
}

bool fence_check_failed(Etcdserverpb__TxnResponse *r)
{
    bool has_fallen = !txn_kv(r, r->n_responses - 1);

    r->n_responses--;
    return has_fallen;
}
