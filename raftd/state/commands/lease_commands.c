/* SPDX-License-Identifier: Apache-2.0 */
/* Granting, renewing and ending. */
#include "raftd/state/commands/lease_commands.h"

#include <stdlib.h>

#include "common/mem.h"
#include "common/planted.h"
#include "proto/attributes.h"
#include "proto/state.pb-c.h"
#include "proto/wire.h"
#include "raftd/node/internal.h"

enum { ANSWER_HEADER = 1, ANSWER_ID = 2, ANSWER_TTL = 3, ANSWER_CHANGED = 1000 };

static void answer(struct node *n, const struct kv_header *h, int64_t id, int64_t ttl_s, struct buf *out)
{
    if (!out)
        return;
    kv_encode_header(out, ANSWER_HEADER, h, mvcc_pending_revision(n->options.store));
    wire_int(out, ANSWER_ID, id);
    wire_int(out, ANSWER_TTL, ttl_s);
}

enum status lease_apply_grant(struct node *n, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Etcdserverpb__LeaseGrantRequest *r = (const Etcdserverpb__LeaseGrantRequest *)request;
    struct leases *l = &n->leases.table;
    enum status st = ST_BAD_MESSAGE;

    if (r->id && r->ttl > 0 && r->change)
        st = leases_set_ttl(l, r->id, r->ttl, n->applying.index, node_lease_clock(n)) ? ST_OK : ST_LEASE_NOT_FOUND;
    else if (r->id && r->ttl > 0)
        st = leases_grant(l, r->id, r->ttl, n->applying.index, node_lease_clock(n));
    if (st == ST_OK)
        answer(n, h, r->id, r->ttl, out);
    if (st == ST_OK && out)
        wire_bool(out, ANSWER_CHANGED, r->change);
    return st;
}

enum status lease_apply_keep_alive(struct node *n, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__State__LeaseRenewals *r = (const Raftfs__State__LeaseRenewals *)request;

    (void)h;
    (void)out;
    for (size_t i = 0; i < r->n_leases; i++)
        leases_renew(&n->leases.table, r->leases[i], n->applying.index, node_lease_clock(n)); /* or it is over */
    return ST_OK;
}

/* ---- ending ---- */

/* It is staged to be deleted; then it is deleted, and its attributes. */
#define CHANGES_OF_A_KEY 3

struct lease_ending {
    size_t count, staged;     /* leases; those whose keys are all staged to be deleted */
    struct rows_cursor place; /* the next key of the one after them */
    int64_t ids[];
};

static struct lease_ending *ending_new(size_t leases_max)
{
    return mem_zero(sizeof(struct lease_ending) + leases_max * sizeof(int64_t));
}

static void ending_add(struct lease_ending *e, int64_t id)
{
    for (size_t i = 0; i < e->count; i++)
        if (e->ids[i] == id)
            return;
    e->ids[e->count++] = id;
}

/* If it takes several turns, others see leases as they were until it is done. */
static void ending_begin(struct node *n, const struct kv_header *h, struct lease_ending *e)
{
    const struct leases *l = &n->leases.table;
    uint64_t keys = 0;

    for (size_t i = 0; i < e->count; i++)
        keys += leases_find(l, e->ids[i])->key_count;
    if (e->count)
        e->place = lease_keys(l, e->ids[0]);
    if (CHANGES_OF_A_KEY * keys >= h->slice_keys) {
        n->leases.before = leases_copy(l);
        n->leases.before.dues = leases_copy_order(l);
        n->leases.shows_before = true;
    }
    n->applying.ending = e;
}

void lease_ending_drop(struct node *n)
{
    if (n->leases.shows_before)
        leases_fini(&n->leases.before);
    n->leases.shows_before = false;
    free(n->applying.ending);
    n->applying.ending = NULL;
}

static void stage_key(struct node *n, struct slice key)
{
    struct mvcc_span span = mvcc_span_of(key, slice_of(NULL, 0));
    unsigned one = 1;

    INVARIANT(mvcc_stage_deletes(n->options.store, &span, &one, NULL));
}

/* What a mount has written beside a file goes with it, unless it has a lease of its own. */
static void stage_attributes(struct node *n, struct slice key, struct buf *name)
{
    attributes_key(key.len && key.data[key.len - 1] == '/', key, name);
    if (buf_len(name) && !leases_owner(&n->leases.table, buf_slice(name)))
        stage_key(n, buf_slice(name));
}

static bool stage_keys(struct node *n, struct lease_ending *e, unsigned *keys_left)
{
    struct leases *l = &n->leases.table;
    struct buf name = {0};
    struct slice key;

    while (e->staged < e->count && *keys_left) {
        for (; *keys_left && lease_next_key(l, e->ids[e->staged], &e->place, &key); --*keys_left) {
            stage_key(n, key);
            stage_attributes(n, key, &name);
        }
        if (*keys_left && ++e->staged < e->count)
            e->place = lease_keys(l, e->ids[e->staged]);
    }
    buf_fini(&name);
    return e->staged == e->count;
}

/* A slice. False: there is more. The store tells of each delete, by which the key leaves the lease. */
static bool ending_go_on(struct node *n, const struct kv_header *h)
{
    struct lease_ending *e = n->applying.ending;
    unsigned keys_left = h->slice_keys;

    if (!stage_keys(n, e, &keys_left) || !mvcc_make(n->options.store, &keys_left))
        return false;
    for (size_t i = 0; i < e->count; i++)
        leases_remove(&n->leases.table, e->ids[i]); /* a key that was not there does not hold it up */
    lease_ending_drop(n);
    return true;
}

void lease_grant_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg)
{
    const Etcdserverpb__LeaseGrantRequest *r = (const Etcdserverpb__LeaseGrantRequest *)request;

    if (r->change)
        fn(arg, KEYS_OF_LEASE, NULL, r->id);
}

void lease_revoke_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg)
{
    fn(arg, KEYS_OF_LEASE, NULL, ((const Etcdserverpb__LeaseRevokeRequest *)request)->id);
}

enum status lease_apply_revoke(struct node *n, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Etcdserverpb__LeaseRevokeRequest *r = (const Etcdserverpb__LeaseRevokeRequest *)request;

    if (!n->applying.ending) {
        struct lease_ending *e;
        if (!leases_find(&n->leases.table, r->id))
            return ST_LEASE_NOT_FOUND;
        e = ending_new(1);
        ending_add(e, r->id);
        ending_begin(n, h, e);
    }
    if (ending_go_on(n, h))
        answer(n, h, 0, 0, out);
    return ST_OK;
}

/* Those that are over; of the others it is noted what is left. */
static struct lease_ending *ending_of(struct leases *l, const Raftfs__State__LeaseEnd *r, int64_t now_ns)
{
    struct lease_ending *e = ending_new(r->n_leases);

    for (size_t i = 0; i < r->n_leases; i++) {
        const Raftfs__State__EndedLease *row = r->leases[i];
        const struct lease *lease = leases_find(l, row->id);
        if (row->left_ms)
            leases_apply_checkpoint(l, row->id, row->renewed, row->left_ms, now_ns);
        else if (lease && (lease->renewed == row->renewed || PLANTED(lease_end_overtakes)))
            ending_add(e, lease->id);
    }
    return e;
}

enum status lease_apply_end(struct node *n, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    (void)out;
    if (!n->applying.ending)
        ending_begin(n, h, ending_of(&n->leases.table, (const Raftfs__State__LeaseEnd *)request, node_lease_clock(n)));
    if (ending_go_on(n, h))
        n->leases.ended = n->applying.index;
    return ST_OK;
}
