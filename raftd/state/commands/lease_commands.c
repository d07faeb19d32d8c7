/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/commands/lease_commands.h"

#include <stdlib.h>

#include "common/mem.h"
#include "common/planted.h"
#include "proto/attributes.h"
#include "proto/state.pb-c.h"
#include "proto/wire.h"
#include "raftd/state/auth/reserved_writes.h"
#include "raftd/state/state.h"

enum { ANSWER_HEADER = 1, ANSWER_ID = 2, ANSWER_TTL = 3, ANSWER_CHANGED = 1000 };

static void encode_response(struct state *s, const struct kv_header *h, int64_t id, int64_t ttl_s, struct buf *out)
{
    if (!out)
        return;
    kv_encode_header(out, ANSWER_HEADER, h, mvcc_pending_revision(s->store));
    wire_int(out, ANSWER_ID, id);
    wire_int(out, ANSWER_TTL, ttl_s);
}

enum status lease_apply_grant(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Etcdserverpb__LeaseGrantRequest *r = (const Etcdserverpb__LeaseGrantRequest *)request;
    struct leases *l = &s->leases;
    enum status st = ST_BAD_MESSAGE;

    if (r->id && r->ttl > 0 && r->change)
        st = leases_set_ttl(l, r->id, r->ttl, s->index, s->now_ns) ? ST_OK : ST_LEASE_NOT_FOUND;
    else if (r->id && r->ttl > 0)
        st = reserved_check_grant(s);
    if (st == ST_OK && !r->change)
        st = leases_grant_as(l, state_limited_user(s), r->id, r->ttl, s->index, s->now_ns);
    if (st == ST_OK)
        encode_response(s, h, r->id, r->ttl, out);
    if (st == ST_OK && out)
        wire_bool(out, ANSWER_CHANGED, r->change);
    return st;
}

enum status lease_apply_keep_alive(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__State__LeaseRenewals *r = (const Raftfs__State__LeaseRenewals *)request;

    (void)h;
    (void)out;
    for (size_t i = 0; i < r->n_leases; i++)
        leases_renew(&s->leases, r->leases[i], s->index, s->now_ns); /* ignores leases that have ended */
    return ST_OK;
}

/* ---- the readers' view ---- */

void lease_view_freeze(struct state *s)
{
    if (s->has_leases_before)
        return;
    s->leases_before = leases_copy(&s->leases);
    s->leases_before.dues = leases_copy_order(&s->leases);
    s->has_leases_before = true;
}

void lease_view_release(struct state *s)
{
    if (s->has_leases_before)
        leases_fini(&s->leases_before);
    s->has_leases_before = false;
}

/* ---- revocation ---- */

/* Staging its delete, deleting it, and deleting its attributes. */
#define CHANGES_OF_A_KEY 3

struct lease_revocation {
    size_t count, staged;            /* all leases, and those whose deletes are all staged */
    struct chunk_table_cursor place; /* the next key of lease ids[staged] */
    int64_t ids[];
};

static struct lease_revocation *revocation_new(size_t leases_max)
{
    return mem_zero(sizeof(struct lease_revocation) + leases_max * sizeof(int64_t));
}

static void revocation_add(struct lease_revocation *e, int64_t id)
{
    for (size_t i = 0; i < e->count; i++)
        if (e->ids[i] == id)
            return;
    e->ids[e->count++] = id;
}

/* If the revocation takes several steps, readers see a copy of the leases until it is complete. */
static void revocation_begin(struct state *s, const struct kv_header *h, struct lease_revocation *e)
{
    const struct leases *l = &s->leases;
    uint64_t keys = 0;

    for (size_t i = 0; i < e->count; i++)
        keys += leases_find(l, e->ids[i])->key_count;
    if (e->count)
        e->place = lease_keys(l, e->ids[0]);
    if (CHANGES_OF_A_KEY * keys >= h->slice_keys)
        lease_view_freeze(s);
    s->revocation = e;
}

void lease_revocation_drop(struct state *s)
{
    free(s->revocation);
    s->revocation = NULL;
}

static void stage_key(struct state *s, struct slice key)
{
    struct mvcc_span span = mvcc_span_of(key, slice_of(NULL, 0));
    unsigned one = 1;

    INVARIANT(mvcc_stage_deletes(s->store, &span, &one, NULL));
}

/* Deletes a file's attributes key with the file, unless that key has its own lease. */
static void stage_attributes(struct state *s, struct slice key, struct buf *name)
{
    attributes_key(key.len && key.data[key.len - 1] == '/', key, name);
    if (buf_len(name) && !leases_owner(&s->leases, buf_slice(name)))
        stage_key(s, buf_slice(name));
}

static bool stage_keys(struct state *s, struct lease_revocation *e, unsigned *keys_left)
{
    struct leases *l = &s->leases;
    struct buf name = {0};
    struct slice key;

    while (e->staged < e->count && *keys_left) {
        for (; *keys_left && lease_next_key(l, e->ids[e->staged], &e->place, &key); --*keys_left) {
            stage_key(s, key);
            stage_attributes(s, key, &name);
        }
        if (*keys_left && ++e->staged < e->count)
            e->place = lease_keys(l, e->ids[e->staged]);
    }
    buf_fini(&name);
    return e->staged == e->count;
}

/* Runs one batch. Returns false if more remain. The store reports each delete, which detaches the key from its lease. */
static bool revocation_step(struct state *s, const struct kv_header *h)
{
    struct lease_revocation *e = s->revocation;
    unsigned keys_left = h->slice_keys;

    if (!stage_keys(s, e, &keys_left) || !mvcc_make(s->store, &keys_left))
        return false;
    for (size_t i = 0; i < e->count; i++)
        leases_remove(&s->leases, e->ids[i]); /* even if one of its keys was missing from the store */
    lease_revocation_drop(s);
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

enum status lease_apply_revoke(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Etcdserverpb__LeaseRevokeRequest *r = (const Etcdserverpb__LeaseRevokeRequest *)request;

    if (!s->revocation) {
        struct lease_revocation *e;
        if (!leases_find(&s->leases, r->id))
            return ST_LEASE_NOT_FOUND;
        e = revocation_new(1);
        revocation_add(e, r->id);
        revocation_begin(s, h, e);
    }
    if (revocation_step(s, h))
        encode_response(s, h, 0, 0, out);
    return ST_OK;
}

/* Collects the expired leases, and records the remaining TTL of the others. */
static struct lease_revocation *revocation_of(struct leases *l, const Raftfs__State__LeaseEnd *r, int64_t now_ns)
{
    struct lease_revocation *e = revocation_new(r->n_leases);

    for (size_t i = 0; i < r->n_leases; i++) {
        const Raftfs__State__EndedLease *row = r->leases[i];
        const struct lease *lease = leases_find(l, row->id);
        if (row->left_ms)
            leases_apply_checkpoint(l, row->id, row->renewed, row->left_ms, now_ns);
        else if (lease && (lease->renewed == row->renewed || PLANTED(lease_end_overtakes)))
            revocation_add(e, lease->id);
    }
    return e;
}

enum status lease_apply_end(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    (void)out;
    if (!s->revocation) {
        revocation_begin(s, h, revocation_of(&s->leases, (const Raftfs__State__LeaseEnd *)request, s->now_ns));
        s->leases_expired += s->revocation->count;
    }
    if (revocation_step(s, h))
        s->lease_expiry_index = s->index;
    return ST_OK;
}
