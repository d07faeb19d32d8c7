/* SPDX-License-Identifier: Apache-2.0 */
/* Creates the state, and saves and restores it for checkpoints and snapshots. */
#include "raftd/state/state.h"

#include "common/cleanup.h"
#include "common/planted.h"
#include "proto/certificates.h"
#include "proto/pending.h"
#include "raftd/state/auth/lease_permissions.h"
#include "raftd/state/commands/cluster_commands.h"
#include "raftd/state/commands/lease_commands.h"
#include "raftd/state/kv/kv_commit.h"
#include "raftd/state/kv/kv_move.h"
#include "raftd/state/lease/lease_image.h"
#include "raftd/state/members/cluster_version.h"

static void on_key_changed(void *arg, const struct mvcc_kv *kv, bool is_delete)
{
    struct state *s = arg;
    bool has_steps = s->move || s->commit;

    /* A backup or snapshot between two steps needs the leases that match the committed keys. */
    if (has_steps && (kv->lease || leases_owner(&s->leases, kv->key)))
        lease_view_freeze(s);
    if (is_delete)
        lease_note_delete(s, kv->key);
    leases_attach(&s->leases, kv->key, is_delete ? 0 : kv->lease);
    key_usage_on_change(&s->usage, kv, is_delete);
    if (!is_delete && kv->lease)
        lease_checks_on_put(s->lease_checks, kv->lease, kv->key);
    s->pending_changes += slice_has_prefix(kv->key, slice_of(PENDING_BEGIN, PENDING_BEGIN_BYTES));
    if (slice_has_prefix(kv->key, slice_of(CERT_DENIED_BEGIN, sizeof CERT_DENIED_BEGIN - 1))) {
        s->cluster_changed = true;
        s->deny_list_changes++;
    }
}

void state_init(struct state *s, struct mvcc *store, unsigned program_level, int64_t token_ttl_ns, uint64_t seed)
{
    *s = (struct state){.store = store, .program_level = program_level, .tokens = tokens_new(token_ttl_ns)};
    s->lease_checks = lease_checks_new();
    s->record_bytes_max = RECORD_BYTES_MAX;
    s->deny_list_changes = 1;
    leases_init(&s->leases, seed);
    mvcc_on_change(store, on_key_changed, s);
}

static void abandon_command(struct state *s)
{
    kv_move_free(s->move);
    s->move = NULL;
    kv_commit_free(s->commit);
    s->commit = NULL;
    lease_revocation_drop(s);
    lease_view_release(s);
    buf_fini(&s->records_leases);
}

void state_fini(struct state *s)
{
    abandon_command(s);
    buf_fini(&s->author);
    chunk_table_fini(&s->passed_leases);
    members_fini(&s->members);
    leases_fini(&s->leases);
    key_usage_fini(&s->usage);
    lease_checks_free(s->lease_checks);
    auth_fini(&s->auth);
    tokens_free(s->tokens);
}

void state_replace_store(struct state *s, struct mvcc *store, const struct leases *leases, struct leases *ret_old_leases)
{
    if (!(PLANTED(commit_outlives_snapshot) && s->commit))
        abandon_command(s);
    key_usage_fini(&s->usage);
    lease_checks_clear(s->lease_checks);
    s->deny_list_changes++;
    s->pending_changes++;
    s->store = store;
    mvcc_on_change(store, on_key_changed, s);
    *ret_old_leases = s->leases;
    s->leases = *leases;
}

/* ---- metadata ---- */

void state_encode(const struct state *s, struct buf *out)
{
    members_encode(&s->members, out);
    leases_encode_summary(state_leases(s), out);
    auth_encode(&s->auth, out);
}

/* The caller frees the table. Fails with ST_CORRUPT if it is empty. */
static enum status decode_members(struct slice metadata, struct members *ret_members)
{
    struct members members = {0};
    enum status st = members_decode(&members, metadata);

    if (st != ST_OK || !members.count) {
        members_fini(&members);
        return ST_CORRUPT;
    }
    *ret_members = members;
    return ST_OK;
}

enum status state_decode(struct state *s, struct slice metadata)
{
    CLEANUP(members_fini) struct members members = {0};
    struct auth auth = {0};

    RETURN_IF_ERROR(decode_members(metadata, &members));
    RETURN_IF_ERROR(auth_decode(&auth, metadata));
    auth_fini(&s->auth);
    s->auth = auth;
    tokens_drop_all(s->tokens); /* the skipped entries may have revoked some of them */
    members_fini(&s->members);
    s->members = TAKE(members);
    s->cluster_changed = true;
    mvcc_set_compacted(s->store, PLANTED(compaction_forgotten) ? -1 : s->members.compacted - 1);
    return ST_OK;
}

enum status state_import(const struct state *s, struct slice metadata, struct buf *out, struct members *ret_members)
{
    CLEANUP(members_fini) struct members members = {0};
    CLEANUP(auth_fini) struct auth auth = {0};

    RETURN_IF_ERROR(decode_members(metadata, &members));
    RETURN_IF_ERROR(auth_decode(&auth, metadata));
    if (members.level > s->program_level)
        return ST_CORRUPT; /* a correct leader never sends this */
    members_encode(&members, out);
    leases_copy_summary(metadata, out);
    auth_encode(&auth, out);
    *ret_members = TAKE(members);
    return ST_OK;
}

/* ---- leases ---- */

struct restoring {
    struct leases *table;
    struct arena arena;
    int64_t now_ns;
};

static enum status take_piece(void *arg, struct slice piece)
{
    struct restoring *r = arg;

    return leases_restore_piece(r->table, &r->arena, piece, r->now_ns);
}

static enum status count_piece(void *arg, struct slice piece)
{
    (void)piece;
    ++*(size_t *)arg;
    return ST_OK;
}

enum status leases_verify(const struct mvcc *store, struct error *ret_error)
{
    struct mvcc_checkpoint checkpoint;
    size_t pieces = 0;

    RETURN_IF_ERROR(mvcc_read_pieces(store, count_piece, &pieces, ret_error));
    mvcc_get_checkpoint(store, &checkpoint);
    if (!pieces && leases_has_summary(checkpoint.state))
        return error_set(ret_error, ST_CORRUPT, "store: the leases of the newest segment are missing");
    return ST_OK;
}

enum status leases_restore(struct leases *l, const struct mvcc *store, int64_t now_ns, struct error *ret_error)
{
    struct restoring r = {.table = l, .now_ns = now_ns};
    struct mvcc_checkpoint checkpoint;
    enum status st;

    arena_init(&r.arena);
    mvcc_get_checkpoint(store, &checkpoint);
    l->loaded_index = checkpoint.applied_index;
    st = mvcc_read_pieces(store, take_piece, &r, ret_error);
    if (st == ST_OK && leases_finish_restore(l, checkpoint.state, checkpoint.applied_term) != ST_OK)
        st = error_set(ret_error, ST_CORRUPT, "store: found fewer leases than the newest segment records");
    arena_fini(&r.arena);
    if (st != ST_OK)
        leases_fini(l);
    return st;
}
