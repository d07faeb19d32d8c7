/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/fence.h"

#include <errno.h>
#include <signal.h>
#include <string.h>

#include "common/clock.h"
#include "fsd/client/op.h"
#include "fsd/client/process.h"
#include "fskeys/holder.h"

#define LOOKUP_CACHE_NS (100 * NS_PER_MS) /* how long the fence of a process is cached */
#define LOCKLESS_CACHE_NS NS_PER_S        /* how long a process is assumed to have no lock file open */

static void forget_processes(struct fences *all)
{
    all->last_lookup.pid = 0;
    memset(all->lockless, 0, sizeof all->lockless);
}

void fence_activate(struct fs *fs, struct fence *f)
{
    TAILQ_INSERT_TAIL(&fs->fences->list, f, link);
    f->is_active = true;
    forget_processes(fs->fences);
}

void fence_lose(struct fs *fs, struct fence *f)
{
    f->is_lost = true;
    forget_processes(fs->fences);
}

void fence_drop(struct fs *fs, struct fence *f)
{
    if (f->is_active)
        TAILQ_REMOVE(&fs->fences->list, f, link);
    f->is_active = false;
    forget_processes(fs->fences);
}

void fence_release(struct fs *fs, struct fence *f)
{
    if (!f->end_epoch)
        f->end_epoch = ++fs->fences->epoch;
}

void fence_release_handle(struct fs *fs, const struct fh *fh)
{
    struct fence *f;

    TAILQ_FOREACH (f, &fs->fences->list, link)
        if (f->fh == fh)
            fence_release(fs, f);
}

static bool applies(const struct fence *f, uint64_t epoch)
{
    return !f->end_epoch || epoch < f->end_epoch;
}

/* Prefers a lost fence: a process that has lost one of its locks must not write, even if it holds another. */
static const struct fence *prefer_lost(const struct fence *a, const struct fence *b)
{
    if (b && b->is_lost)
        return b;
    return a ? a : b;
}

static const struct fence *of_process(const struct fs *fs, int32_t process, uint64_t epoch)
{
    const struct fence *f, *found = NULL;

    TAILQ_FOREACH (f, &fs->fences->list, link)
        if (process && f->process == process && applies(f, epoch))
            found = prefer_lost(found, f);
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

/* ---- inherited locks: the process that took the lock, or an intermediate ancestor, has exited ---- */

static bool has_opened(const struct fence *f, const struct fh_list *handles, int32_t process)
{
    const struct fh *fh;

    TAILQ_FOREACH (fh, handles, link)
        if (fh != f->fh && (fh->pid == process || process_of_thread(fh->pid) == process))
            return true;
    return false;
}

/* /proc does not identify handles. If a process or an ancestor opened the lock file itself, its descriptor is taken to be that one. */
static bool has_other_handle(const struct fence *f, const int32_t *ancestors, size_t count)
{
    const struct ino *now = f->fh->ino->heir ? f->fh->ino->heir : f->fh->ino, *i;

    for (size_t n = 0; n < count; n++) {
        if (has_opened(f, &now->readers, ancestors[n]) || (now->file && has_opened(f, &now->file->handles, ancestors[n])))
            return true;
        TAILQ_FOREACH (i, &now->retirees, retiree)
            if (has_opened(f, &i->readers, ancestors[n]))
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

/* Searches the open files of a process and its ancestors. Negative results are cached, because many writers share ancestors. */
static const struct fence *of_inheritor(struct fs *fs, const int32_t *ancestors, size_t count, uint64_t epoch)
{
    uint64_t numbers[DESCRIPTORS_MAX];
    int64_t now = loop_now_ns(fs->loop);
    const struct fence *f, *found = NULL;

    for (size_t i = 0; i < count && ancestors[i] != 1; i++) { /* init inherits nothing */
        size_t slot = (uint32_t)ancestors[i] % FENCES_LOCKLESS, files;
        bool is_lockless = true;
        if (fs->fences->lockless[slot].process == ancestors[i] && now < fs->fences->lockless[slot].until_ns)
            continue;
        files = process_list_files(ancestors[i], numbers);
        TAILQ_FOREACH (f, &fs->fences->list, link) {
            if (!has_open(f, numbers, files))
                continue;
            is_lockless = false;
            if (applies(f, epoch) && !has_other_handle(f, ancestors + i, count - i))
                found = prefer_lost(found, f);
        }
        fs->fences->lockless[slot].process = is_lockless ? ancestors[i] : 0;
        fs->fences->lockless[slot].until_ns = now + LOCKLESS_CACHE_NS;
    }
    return found;
}

/* ---- the fence of a writer ---- */

/* Returns the fence of the process or of one of its ancestors, or NULL. */
static const struct fence *find(struct fs *fs, int32_t pid, uint64_t epoch)
{
    int32_t ancestors[ANCESTORS_MAX], parent = pid;
    size_t count = 0;
    const struct fence *found = NULL;
    bool look_further = is_any_lost(fs);

    while (count < ANCESTORS_MAX && parent > 0 && process_find(parent, &ancestors[count], &parent)) {
        found = prefer_lost(found, of_process(fs, ancestors[count++], epoch));
        if (found && !look_further)
            return found;
    }
    if (!count)
        return of_process(fs, pid, epoch); /* the process has exited, but its lock may have been inherited */
    if (found && found->is_lost)
        return found;
    return prefer_lost(found, of_inheritor(fs, ancestors, count, epoch));
}

static const struct fence *of_descendant(struct fs *fs, int32_t pid, uint64_t epoch)
{
    struct fences *all = fs->fences;
    int64_t now = loop_now_ns(fs->loop);

    if (all->last_lookup.pid != pid || all->last_lookup.epoch != epoch || now >= all->last_lookup.until_ns) {
        all->last_lookup.pid = pid;
        all->last_lookup.epoch = epoch;
        all->last_lookup.fence = find(fs, pid, epoch);
        all->last_lookup.until_ns = now + LOOKUP_CACHE_NS;
    }
    return all->last_lookup.fence;
}

static const struct fence *of_handle(struct fs *fs, const struct fh *fh, uint64_t epoch)
{
    return prefer_lost(fh->pid ? of_descendant(fs, fh->pid, epoch) : NULL, of_process(fs, fh->holder, epoch));
}

static bool may_commit_for(const struct op *op, const struct fh *fh)
{
    return fh->wrote || (fh == op->fh && !op->has_caller);
}

/* Returns the epoch of the oldest change that op may commit. */
static uint64_t epoch_of_op(const struct op *op)
{
    uint64_t epoch = op->fence_epoch;
    const struct fh *fh;

    if (op->file)
        TAILQ_FOREACH (fh, &op->file->handles, link)
            if (may_commit_for(op, fh) && fh->fence_epoch < epoch)
                epoch = fh->fence_epoch;
    return epoch;
}

const struct fence *fence_of_op(const struct op *op)
{
    struct fs *fs = op->fs;
    const struct fence *f = NULL;
    const struct fh *fh;
    uint64_t epoch;

    if (TAILQ_EMPTY(&fs->fences->list))
        return NULL;
    epoch = epoch_of_op(op);
    if (op_pid(op))
        f = of_descendant(fs, op_pid(op), epoch);
    if (!f && op->fh)
        f = of_handle(fs, op->fh, epoch);
    if (!f && op->file)
        TAILQ_FOREACH (fh, &op->file->handles, link)
            if (!f && fh->wrote)
                f = of_handle(fs, fh, epoch);
    return f;
}

int32_t fence_holder(const struct op *op)
{
    const struct fence *f = fence_of_op(op);

    return f ? f->process : 0;
}

struct file *fence_find_unwritten(struct fs *fs, const struct fence *f)
{
    struct file *file;
    const struct fh *fh;

    if (!f->is_active)
        return NULL;
    LIST_FOREACH (file, &fs->table.files.all, link)
        TAILQ_FOREACH (fh, &file->handles, link)
            if (fh->wrote & FH_HELD && of_handle(fs, fh, fh->fence_epoch) == f)
                return file;
    return NULL;
}

/* ---- transactions ---- */

static bool descends_from(struct fs *fs, int32_t process, int32_t ancestor)
{
    struct fences *all = fs->fences;
    int64_t now = loop_now_ns(fs->loop);

    if (all->ancestors.process != process || now >= all->ancestors.until_ns) {
        int32_t parent = process;
        size_t count = 0;
        while (count < ANCESTORS_MAX && parent > 0 && process_find(parent, &all->ancestors.list[count], &parent))
            count++;
        all->ancestors.process = process;
        all->ancestors.count = count;
        all->ancestors.until_ns = now + LOOKUP_CACHE_NS;
    }
    for (size_t i = 0; i < all->ancestors.count; i++)
        if (all->ancestors.list[i] == ancestor)
            return true;
    return false;
}

static bool has_exited(int32_t process)
{
    return kill(process, 0) < 0 && errno == ESRCH;
}

/* Returns whether the process has taken the lock, descends from the process that has, or has inherited it from one that has exited. */
static bool is_under(struct fs *fs, int32_t process, const struct fence *f)
{
    uint64_t numbers[DESCRIPTORS_MAX];

    if (!process || !f->process)
        return false;
    if (f->process == process || descends_from(fs, process, f->process))
        return true;
    if (!has_exited(f->process))
        return false;
    return has_open(f, numbers, process_list_files(process, numbers)) && !has_other_handle(f, &process, 1);
}

bool fence_is_granted_after(const struct op *op, int64_t rev)
{
    const struct fence *f, *own;

    TAILQ_FOREACH (f, &op->fs->fences->list, link) {
        if (f->granted_rev <= rev || !applies(f, op->fence_epoch))
            continue;
        if (op->req && !op_pid(op))
            return true;
        own = fence_of_op(op);
        if (own && (own == f || is_under(op->fs, own->process, f)))
            return true;
    }
    return false;
}

bool fence_any_is_granted_after(const struct fs *fs, int64_t rev)
{
    const struct fence *f;

    TAILQ_FOREACH (f, &fs->fences->list, link)
        if (f->granted_rev > rev && !f->end_epoch)
            return true;
    return false;
}

static void add_condition(const struct fence *f, struct buf *txn)
{
    struct range_args a = {.key = buf_slice(&f->key)};

    txn_if_create(txn, a.key, slice_of(NULL, 0), f->create_rev);
    txn_range(txn, TXN_ELSE, &a);
}

unsigned fence_add(struct op *op, const struct fence *f, struct buf *txn)
{
    struct fs *fs = op->fs;
    uint64_t epoch = epoch_of_op(op);
    const struct fence *other;
    unsigned count = 1;

    add_condition(f, txn);
    TAILQ_FOREACH (other, &fs->fences->list, link) {
        if (count >= HOLDER_FENCES_MAX)
            break;
        if (other != f && applies(other, epoch) && is_under(fs, f->process, other)) {
            add_condition(other, txn);
            count++;
        }
    }
    return count;
}

bool fence_is_in_use(const struct fs *fs, const struct fence *f)
{
    struct slice key = buf_slice(&f->key);
    const struct op *op;

    TAILQ_FOREACH (op, &fs->ops->all, link) {
        struct slice conditions;
        if (!op->call.fences || buf_len(&op->request) <= op->call.guard.request_len)
            continue;
        conditions = slice_behind(buf_slice(&op->request), op->call.guard.request_len);
        if (memmem(conditions.data, conditions.len, key.data, key.len))
            return true;
    }
    return false;
}

bool fence_check_failed(Etcdserverpb__TxnResponse *r, unsigned count)
{
    bool is_gone = r->n_responses < count;

    for (; count && r->n_responses; count--, r->n_responses--)
        is_gone |= !txn_kv(r, r->n_responses - 1);
    return is_gone;
}
