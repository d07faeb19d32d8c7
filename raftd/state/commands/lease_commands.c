/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/commands/lease_commands.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/planted.h"
#include "proto/attributes.h"
#include "proto/staging.h"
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

    if (!r->id || r->ttl <= 0)
        return ST_BAD_MESSAGE;
    if (!r->change) {
        RETURN_IF_ERROR(reserved_check_grant(s));
        RETURN_IF_ERROR(leases_grant_as(l, state_limited_user(s), r->id, r->ttl, s->index, s->now_ns));
    } else if (!leases_set_ttl(l, r->id, r->ttl, s->index, s->now_ns)) {
        return ST_LEASE_NOT_FOUND;
    }
    encode_response(s, h, r->id, r->ttl, out);
    if (out)
        wire_bool(out, ANSWER_CHANGED, r->change);
    return ST_OK;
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

/* ---- the leases of records ---- */

void lease_note_delete(struct state *s, struct slice key)
{
    int64_t id = s->members.level >= LEVEL_0_8 && staging_is_records(key) ? leases_owner(&s->leases, key) : 0;

    if (id)
        buf_append(&s->records_leases, &id, sizeof id);
}

void lease_end_unused(struct state *s)
{
    for (struct slice rest = buf_slice(&s->records_leases); rest.len; rest = slice_behind(rest, sizeof(int64_t))) {
        const struct lease *lease;
        int64_t id;

        memcpy(&id, rest.data, sizeof id);
        lease = leases_find(&s->leases, id);
        if (lease && !lease->key_count && lease->ttl_s == ENDLESS_TTL_S)
            leases_remove(&s->leases, id);
    }
    buf_clear(&s->records_leases);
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

/* An expiry has no user, so the gate never rejects it. */
static enum status stage_delete(struct state *s, const struct kv_header *h, struct slice key)
{
    if (h->level >= LEVEL_0_6)
        RETURN_IF_ERROR(kv_check_write(h, &(struct kv_write){.span = {.from = key, .point = true}, .is_delete = true}));
    mvcc_stage_delete(s->store, key);
    return ST_OK;
}

/* Deletes a file's attributes key with the file, unless that key has its own lease. */
static enum status stage_key(struct state *s, const struct kv_header *h, struct slice key, struct buf *attributes)
{
    struct mvcc_span span;

    RETURN_IF_ERROR(stage_delete(s, h, key));
    attributes_key(slice_ends_with_slash(key), key, attributes);
    span = (struct mvcc_span){.from = buf_slice(attributes), .point = true};
    if (span.from.len && mvcc_count(s->store, &span) && !leases_owner(&s->leases, span.from))
        RETURN_IF_ERROR(stage_delete(s, h, span.from));
    return ST_OK;
}

static enum status stage_keys(struct state *s, const struct kv_header *h, struct lease_revocation *e, unsigned *keys_left)
{
    struct leases *l = &s->leases;
    CLEANUP(buf_fini) struct buf attributes = {0};
    struct slice key;

    while (e->staged < e->count && *keys_left) {
        if (lease_next_key(l, e->ids[e->staged], &e->place, &key)) {
            RETURN_IF_ERROR(stage_key(s, h, key, &attributes));
            --*keys_left;
        } else if (++e->staged < e->count) {
            e->place = lease_keys(l, e->ids[e->staged]);
        }
    }
    return ST_OK;
}

/* Runs one batch, and leaves state.revocation set if more remain. The store reports each delete, which detaches the key from its lease. */
static enum status revocation_step(struct state *s, const struct kv_header *h)
{
    struct lease_revocation *e = s->revocation;
    unsigned keys_left = h->slice_keys;
    enum status st = stage_keys(s, h, e, &keys_left);

    if (st != ST_OK)
        mvcc_unstage(s->store);
    else if (e->staged < e->count || !mvcc_make(s->store, &keys_left))
        return ST_OK;
    for (size_t i = 0; st == ST_OK && i < e->count; i++)
        leases_remove(&s->leases, e->ids[i]); /* even if one of its keys was missing from the store */
    lease_revocation_drop(s);
    return st;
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
    RETURN_IF_ERROR(revocation_step(s, h));
    if (!s->revocation)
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
    enum status st;

    (void)out;
    if (!s->revocation) {
        revocation_begin(s, h, revocation_of(&s->leases, (const Raftfs__State__LeaseEnd *)request, s->now_ns));
        s->leases_expired += s->revocation->count;
    }
    st = revocation_step(s, h);
    if (!s->revocation)
        s->lease_expiry_index = s->index;
    return st;
}
