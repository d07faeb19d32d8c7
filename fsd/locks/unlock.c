/* SPDX-License-Identifier: Apache-2.0 */
/* Giving a lock back, all of it or a part: first what was written under it, then the key. */
#include "fsd/locks/lock.h"

#include <errno.h>
#include <stdlib.h>

#include "fsd/tree/commit_txn.h"
#include "fsd/tree/tree.h"

/* ---- who waits for that ---- */

static void answer_unlockers(void *arg)
{
    struct lock *l = arg;
    struct unlocker *u;

    while ((u = TAILQ_FIRST(&l->unlockers))) {
        TAILQ_REMOVE(&l->unlockers, u, link);
        if (u->closes)
            fh_flush(u->req, &u->fi);
        else
            fuse_reply_err(u->req, 0);
        free(u);
    }
}

/* Without a quorum he has lost nothing but his lock, which goes when it can. */
static void limit_patience(struct lock *l)
{
    if (!TAILQ_EMPTY(&l->unlockers))
        lock_later(l, answer_unlockers, l->all->fs->options.timeout_ns);
}

/* ---- writing out ---- */

static void write_out(struct op *op, int error)
{
    const struct lock *l = lock_of(op);
    struct file *f = fence_find_unwritten(op->fs, l->base ? &l->base->fence : &l->fence);

    (void)error; /* those who wrote it hear of that */
    buf_clear(&op->key);
    op_drop_turns(op);
    op_set_file(op, f);
    if (f)
        publish(op, write_out);
    else
        l->then(op);
}

/* Whoever has the lock next is to see it. */
void lock_write_out(struct op *op, void (*then)(struct op *op))
{
    lock_of(op)->then = then;
    write_out(op, 0);
}

/* ---- all of it ---- */

void lock_free(struct lock *l)
{
    fence_drop(l->all->fs, &l->fence);
    loop_timer_cancel(l->all->fs->loop, &l->again);
    TAILQ_REMOVE(&l->all->list, l, link);
    answer_unlockers(l);
    ranges_fini(&l->ranges);
    buf_fini(&l->line);
    buf_fini(&l->awaits);
    buf_fini(&l->fence.key);
    free(l);
}

static void on_gone(struct op *op)
{
    lock_free(lock_of(op));
}

static void remove_key(struct op *op);

/* As long as the session goes on, so does the key. */
static void on_removed(struct op *op, enum status st, struct slice answer)
{
    (void)answer;
    if (st == ST_OK || st == ST_CANCELED || lock_of(op)->lease != op->fs->locks->lease)
        op_end(op);
    else
        op_try_again(op, remove_key);
}

static void remove_key(struct op *op)
{
    Etcdserverpb__DeleteRangeRequest r = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    const struct buf *key = &lock_of(op)->fence.key;

    r.key = (ProtobufCBinaryData){.len = buf_len(key), .data = key->data + key->start};
    op_call_message(op, PATH_DELETE, &r.base, on_removed);
}

static void leave_line(struct op *op)
{
    struct lock *l = lock_of(op);
    struct op *last = lock_begin(l, "unlock", on_gone);

    fence_drop(op->fs, &l->fence);
    if (l->lease && l->lease == l->all->lease)
        remove_key(last);
    else
        op_end(last); /* the key went with its session, or there never was one */
}

static void leave(struct lock *l)
{
    lock_write_out(lock_begin(l, "write before unlock", leave_line), op_end);
}

void lock_leave(struct lock *l, int error)
{
    if (!l || l->state == LOCK_LEFT)
        return;
    lock_stop_looking(l);
    lock_answer(l, error);
    if (!l->is_of_process)
        l->fence.fh->lock = NULL;
    l->fence.fh = NULL;
    l->state = LOCK_LEFT;
    limit_patience(l);
    if (!l->is_busy) /* else when it is known what became of that */
        leave(l);
}

/* ---- a part of it ---- */

static void write_ranges(struct op *op);

static void on_written(struct op *op, enum status st, struct slice answer)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, answer);
    const Mvccpb__KeyValue *kv = r ? txn_kv(r, 0) : NULL;

    if (r && r->succeeded) {
        l->mod_rev = r->header->revision;
        op_end(op);
    } else if (kv) {
        l->mod_rev = kv->mod_revision;
        write_ranges(op);
    } else if (r || st == ST_CANCELED || st == ST_LEASE_NOT_FOUND || l->lease != l->all->lease) {
        op_end(op); /* the key went with its session */
    } else if (st == ST_LIMIT) {
        op_end(op); /* too many ranges for a reader: the key keeps covering more than is held, which is safe */
    } else {
        l->mod_rev = 0;
        op_try_again(op, write_ranges);
    }
}

/* Only one copy can succeed: a late one must take nothing away that was locked since. */
static void write_ranges(struct op *op)
{
    struct lock *l = lock_of(op);
    struct range_args own = {.key = buf_slice(&l->fence.key)};
    struct buf value = {0};

    if (l->state != LOCK_HELD) {
        op_end(op);
        return;
    }
    l->is_stale = false;
    wait_queue_entry_value(&l->ranges, true, &value);
    buf_clear(&op->request);
    txn_if_mod(&op->request, own.key, l->mod_rev);
    txn_put(&op->request, TXN_THEN, own.key, buf_slice(&value), l->lease);
    txn_range(&op->request, TXN_ELSE, &own);
    buf_fini(&value);
    op_call(op, PATH_TXN, false, on_written);
}

static void on_part_given_back(struct op *op)
{
    struct lock *l = lock_of(op);

    l->is_busy = false;
    lock_rest(l);
}

void lock_rest(struct lock *l)
{
    if (l->state == LOCK_LEFT) {
        leave(l);
    } else if (l->is_stale && l->state == LOCK_HELD && !l->is_offline) {
        l->is_busy = true;
        lock_write_out(lock_begin(l, "write before unlock", on_part_given_back), write_ranges);
    } else if (l->state >= LOCK_HELD) {
        answer_unlockers(l);
    }
}

void lock_cut(struct lock *l, const struct range *r)
{
    struct range no_more = {.from = r->from, .to = r->to, .kind = RANGE_FREE};

    ranges_set(&l->ranges, &no_more);
    if (!l->ranges.count) {
        lock_leave(l, EINTR);
        return;
    }
    l->is_stale = true;
    limit_patience(l);
    if (!l->is_busy)
        lock_rest(l);
}

void locks_drop_handle(struct fs *fs, const struct fh *fh)
{
    struct lock *l, *next;

    for (l = TAILQ_FIRST(&fs->locks->list); l; l = next) {
        next = TAILQ_NEXT(l, link);
        if (l->fence.fh == fh)
            lock_leave(l, EINTR);
    }
}
