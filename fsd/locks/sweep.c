/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Deletes queue entries that no lock owns. A stalled member may process a request long after the mount has repeated it elsewhere and has
 * released the lock. The entry would then block all waiters for as long as the session lasts. So the mount looks for the keys of its
 * unanswered requests whenever it renews the session.
 *
 * A restore brings back the entries of locks that were released after the backup. They are found by listing the session's keys.
 */
#include <stdlib.h>

#include "common/mem.h"
#include "fsd/locks/lock.h"
#include "proto/lock_keys.h"

#define SUSPECTS_MAX 256u /* each costs one read per renewal; the oldest is forgotten first */

static void forget(struct locks *all, struct suspect *s)
{
    TAILQ_REMOVE(&all->suspects, s, link);
    all->suspect_count--;
    buf_fini(&s->key);
    free(s);
}

void sweep_add(struct lock *l)
{
    struct locks *all = l->all;
    struct suspect *s;

    TAILQ_FOREACH (s, &all->suspects, link)
        if (slice_equal(buf_slice(&s->key), buf_slice(&l->fence.key)))
            return;
    if (all->suspect_count == SUSPECTS_MAX)
        forget(all, TAILQ_FIRST(&all->suspects));
    s = mem_zero(sizeof *s);
    s->lease = l->lease;
    buf_append_slice(&s->key, buf_slice(&l->fence.key));
    TAILQ_INSERT_TAIL(&all->suspects, s, link);
    all->suspect_count++;
}

void sweep_clear(struct locks *all)
{
    for (struct suspect *s = TAILQ_FIRST(&all->suspects), *next; s; s = next) {
        next = TAILQ_NEXT(s, link);
        forget(all, s);
    }
}

/* A key that has lost its lock is never used again. */
static bool is_owned(const struct locks *all, struct slice key)
{
    const struct lock *l;

    TAILQ_FOREACH (l, &all->list, link)
        if (l->lease && slice_equal(buf_slice(&l->fence.key), key))
            return true;
    return false;
}

static void on_end(struct op *op)
{
    op->fs->locks->sweeps--;
}

/* After a failure, the next renewal tries again. */
static void on_deleted(struct op *op, enum status st, struct slice response)
{
    (void)st;
    (void)response;
    op_end(op);
}

static void delete_key(struct op *op)
{
    Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;

    request.key = (ProtobufCBinaryData){.len = buf_len(&op->key), .data = op->key.data + op->key.start};
    op_call_message(op, PATH_DELETE, &request.base, on_deleted);
}

static void on_read(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__RangeResponse *r = op_range_response(op, &st, response);

    if (r && r->n_kvs)
        delete_key(op);
    else
        op_end(op);
}

static struct op *sweep_op_new(struct locks *all, struct slice key)
{
    struct op *op = op_new(all->fs, NULL, "lock cleanup");

    all->sweeps++;
    op->on_end = on_end;
    buf_append_slice(&op->key, key);
    return op;
}

static void check(struct locks *all, const struct suspect *s)
{
    struct op *op = sweep_op_new(all, buf_slice(&s->key));

    op_call_range(op, &(struct range_args){.key = buf_slice(&op->key), .keys_only = true}, on_read);
}

/* Each renewal repeats the listing until it shows no stray key. */
static void on_listed(struct op *op, enum status st, struct slice response)
{
    struct locks *all = op->fs->locks;
    const Etcdserverpb__LeaseTimeToLiveResponse *r = op_decode(op, st, response, &etcdserverpb__lease_time_to_live_response__descriptor);
    unsigned strays = 0;

    for (size_t i = 0; r && i < r->n_keys && strays < SUSPECTS_MAX; i++) {
        struct slice key = slice_of(r->keys[i].data, r->keys[i].len);
        int64_t session;
        if (lock_key_parse(key, &session) && session == r->id && !is_owned(all, key)) {
            delete_key(sweep_op_new(all, key));
            strays++;
        }
    }
    all->may_have_strays |= strays || (!r && st != ST_PERMISSION_DENIED);
    op_end(op);
}

static void list_session(struct locks *all)
{
    Etcdserverpb__LeaseTimeToLiveRequest r = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;

    all->may_have_strays = false;
    r.id = all->lease;
    r.keys = true;
    op_call_message(sweep_op_new(all, slice_of(NULL, 0)), PATH_LEASE_LEFT, &r.base, on_listed);
}

void sweep_run(struct locks *all)
{
    bool is_due = !all->sweeps;

    if (is_due && all->may_have_strays && all->lease)
        list_session(all);
    for (struct suspect *s = TAILQ_FIRST(&all->suspects), *next; s; s = next) {
        next = TAILQ_NEXT(s, link);
        if (s->lease != all->lease)
            forget(all, s);
        else if (is_due && !is_owned(all, buf_slice(&s->key)))
            check(all, s);
    }
}
