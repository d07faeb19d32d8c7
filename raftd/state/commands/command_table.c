/* SPDX-License-Identifier: Apache-2.0 */
/* What each kind of command does. */
#include "raftd/state/commands/command_table.h"

#include "common/array.h"
#include "common/cleanup.h"
#include "common/planted.h"
#include "proto/auth.pb-c.h"
#include "proto/nesting.h"
#include "proto/state.pb-c.h"
#include "proto/view.h"
#include "raftd/state/auth/reserved_writes.h"
#include "raftd/state/auth/write_gate.h"
#include "raftd/state/commands/auth_commands.h"
#include "raftd/state/commands/cluster_commands.h"
#include "raftd/state/commands/lease_commands.h"
#include "raftd/state/kv/kv_commit.h"
#include "raftd/state/kv/kv_move.h"
#include "raftd/state/kv/kv_txn.h"
#include "raftd/state/state.h"

/* ---- keys ---- */

static enum status apply_put(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    return kv_apply_put(s->store, h, (const Etcdserverpb__PutRequest *)request, out);
}

static void put_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg)
{
    kv_put_spans((const Etcdserverpb__PutRequest *)request, fn, arg);
}

static enum status foresee_put(struct mvcc *store, const ProtobufCMessage *request)
{
    return kv_foresee_put(store, (const Etcdserverpb__PutRequest *)request);
}

static void fetch_put(struct kv_prefetch *f, const ProtobufCMessage *request)
{
    kv_prefetch_put(f, (const Etcdserverpb__PutRequest *)request);
}

static enum status apply_delete(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    return kv_apply_delete(s->store, h, (const Etcdserverpb__DeleteRangeRequest *)request, out);
}

static void delete_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg)
{
    kv_delete_spans((const Etcdserverpb__DeleteRangeRequest *)request, fn, arg);
}

static enum status foresee_delete(struct mvcc *store, const ProtobufCMessage *request)
{
    return kv_foresee_delete(store, (const Etcdserverpb__DeleteRangeRequest *)request);
}

static void fetch_delete(struct kv_prefetch *f, const ProtobufCMessage *request)
{
    kv_prefetch_delete(f, (const Etcdserverpb__DeleteRangeRequest *)request);
}

static enum status apply_txn(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    return kv_apply_txn(s->store, h, (const Etcdserverpb__TxnRequest *)request, out);
}

static void txn_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg)
{
    kv_txn_spans((const Etcdserverpb__TxnRequest *)request, fn, arg);
}

static enum status foresee_txn(struct mvcc *store, const ProtobufCMessage *request)
{
    return kv_foresee_txn(store, (const Etcdserverpb__TxnRequest *)request);
}

static void fetch_txn(struct kv_prefetch *f, const ProtobufCMessage *request)
{
    kv_prefetch_txn(f, (const Etcdserverpb__TxnRequest *)request);
}

static unsigned txn_operations(const ProtobufCMessage *request)
{
    return kv_txn_operations((const Etcdserverpb__TxnRequest *)request);
}

static enum status apply_move(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__MoveRequest *r = (const Raftfs__MoveRequest *)request;

    RETURN_IF_ERROR(reserved_check_move(s, bytes_of(&r->from)));
    RETURN_IF_ERROR(reserved_check_move(s, bytes_of(&r->to)));
    return kv_apply_move(s->store, h, r, &s->move, out);
}

static void move_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg)
{
    kv_move_spans((const Raftfs__MoveRequest *)request, fn, arg);
}

static enum status foresee_move(struct mvcc *store, const ProtobufCMessage *request)
{
    return kv_foresee_move(store, (const Raftfs__MoveRequest *)request);
}

static void fetch_move(struct kv_prefetch *f, const ProtobufCMessage *request)
{
    kv_prefetch_move(f, (const Raftfs__MoveRequest *)request);
}

static unsigned move_operations(const ProtobufCMessage *request)
{
    const Etcdserverpb__TxnRequest *txn = ((const Raftfs__MoveRequest *)request)->txn;

    return txn ? kv_txn_operations(txn) : 0;
}

/* The chunks of a rollback stay attached to the lease, which must then outlive the confirmation deadline. */
static enum status apply_commit(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__CommitRequest *r = (const Raftfs__CommitRequest *)request;
    const struct lease *lease;

    RETURN_IF_ERROR(kv_apply_commit(s->store, h, r, &s->commit, out));
    lease = s->commit ? NULL : leases_find(&s->leases, r->chunks->lease);
    if (lease && (!lease->key_count || PLANTED(commit_ends_lease)))
        leases_remove(&s->leases, r->chunks->lease);
    else if (lease && r->lease_ttl && !PLANTED(commit_keeps_ttl))
        leases_set_ttl(&s->leases, r->chunks->lease, r->lease_ttl, s->index, s->now_ns);
    return ST_OK;
}

static void commit_spans(const ProtobufCMessage *request, kv_span_fn fn, void *arg)
{
    kv_commit_spans((const Raftfs__CommitRequest *)request, fn, arg);
}

static enum status foresee_commit(struct mvcc *store, const ProtobufCMessage *request)
{
    return kv_foresee_commit(store, (const Raftfs__CommitRequest *)request);
}

static void fetch_commit(struct kv_prefetch *f, const ProtobufCMessage *request)
{
    kv_prefetch_commit(f, (const Raftfs__CommitRequest *)request);
}

static enum status apply_compact(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    mvcc_rev rev = ((const Etcdserverpb__CompactionRequest *)request)->revision;
    struct apply_result *result = s->result;

    result->previous_compact_rev = mvcc_compact_revision(s->store);
    if (rev <= 0 || mvcc_hash_begin(s->store, rev, &result->compacted_hash) != ST_OK)
        result->compacted_hash.rev = 0;
    RETURN_IF_ERROR(mvcc_compact(s->store, rev));
    s->members.compacted = rev + 1;
    result->is_compacted = true;
    if (out)
        kv_encode_header(out, 1, h, mvcc_revision(s->store));
    return ST_OK;
}

/* Takes the user or role from the request's first field. */
static void describe_by_name(const ProtobufCMessage *request, struct audit_record *ret_record)
{
    const ProtobufCFieldDescriptor *first = request->descriptor->n_fields ? request->descriptor->fields : NULL;

    if (first && first->type == PROTOBUF_C_TYPE_STRING)
        ret_record->whom = *(char *const *)((const char *)request + first->offset);
}

/* ---- the table ---- */

/* `act` is the etcdctl command, which names the action in the audit log. */
#define AUTH_ROW(kind, act, message)                                                                                                       \
    [kind] = {.name = (act),                                                                                                               \
              .since = LEVEL_0_2,                                                                                                          \
              .request = &etcdserverpb__##message##_request__descriptor,                                                                   \
              .changes_cluster = true,                                                                                                     \
              .apply_fn = auth_apply_change,                                                                                               \
              .describe_fn = describe_by_name}

static const struct command_row rows[] = {
    [COMMAND_PUT] = {.name = "put",
                     .request = &etcdserverpb__put_request__descriptor,
                     .needs = NEEDS_USER,
                     .apply_fn = apply_put,
                     .spans_fn = put_spans,
                     .fetch_fn = fetch_put,
                     .foresee_fn = foresee_put},
    [COMMAND_DELETE_RANGE] = {.name = "delete",
                              .request = &etcdserverpb__delete_range_request__descriptor,
                              .needs = NEEDS_USER,
                              .has_budget = true,
                              .apply_fn = apply_delete,
                              .spans_fn = delete_spans,
                              .fetch_fn = fetch_delete,
                              .foresee_fn = foresee_delete},
    [COMMAND_TXN] = {.name = "transaction",
                     .request = &etcdserverpb__txn_request__descriptor,
                     .needs = NEEDS_USER,
                     .nests = true,
                     .has_budget = true,
                     .apply_fn = apply_txn,
                     .spans_fn = txn_spans,
                     .fetch_fn = fetch_txn,
                     .operations_fn = txn_operations,
                     .foresee_fn = foresee_txn},
    [COMMAND_MEMBER_PUBLISH] = {.name = "publish",
                                .request = &raftfs__state__member__descriptor,
                                .is_vital = true,
                                .changes_cluster = true,
                                .apply_fn = cluster_apply_publish,
                                .describe_fn = cluster_describe_publish},
    [COMMAND_ALARM] = {.name = "alarm",
                       .request = &etcdserverpb__alarm_request__descriptor,
                       .is_vital = true,
                       .changes_cluster = true,
                       .apply_fn = cluster_apply_alarm,
                       .describe_fn = cluster_describe_alarm},
    [COMMAND_MOVE] = {.name = "move",
                      .since = LEVEL_0_2,
                      .request = &raftfs__move_request__descriptor,
                      .needs = NEEDS_USER,
                      .nests = true,
                      .has_budget = true,
                      .apply_fn = apply_move,
                      .spans_fn = move_spans,
                      .fetch_fn = fetch_move,
                      .operations_fn = move_operations,
                      .foresee_fn = foresee_move},
    [COMMAND_COMMIT] = {.name = "commit",
                        .since = LEVEL_0_3,
                        .request = &raftfs__commit_request__descriptor,
                        .needs = NEEDS_USER,
                        .has_budget = true,
                        .apply_fn = apply_commit,
                        .spans_fn = commit_spans,
                        .fetch_fn = fetch_commit,
                        .foresee_fn = foresee_commit},
    [COMMAND_LEASE_GRANT] = {.name = "lease grant",
                             .since = LEVEL_0_2,
                             .request = &etcdserverpb__lease_grant_request__descriptor,
                             .needs = NEEDS_USER,
                             .grows = true,
                             .apply_fn = lease_apply_grant,
                             .spans_fn = lease_grant_spans},
    [COMMAND_LEASE_REVOKE] = {.name = "lease revoke",
                              .since = LEVEL_0_2,
                              .request = &etcdserverpb__lease_revoke_request__descriptor,
                              .needs = NEEDS_USER,
                              .apply_fn = lease_apply_revoke,
                              .spans_fn = lease_revoke_spans},
    [COMMAND_LEASE_KEEP_ALIVE] = {.name = "lease keep-alive",
                                  .since = LEVEL_0_2,
                                  .request = &raftfs__state__lease_renewals__descriptor,
                                  .apply_fn = lease_apply_keep_alive},
    [COMMAND_LEASE_END] = {.name = "lease end",
                           .since = LEVEL_0_2,
                           .request = &raftfs__state__lease_end__descriptor,
                           .apply_fn = lease_apply_end},
    [COMMAND_COMPACT] = {.name = "compact",
                         .since = LEVEL_0_2,
                         .request = &etcdserverpb__compaction_request__descriptor,
                         .is_vital = true,
                         .apply_fn = apply_compact},
    [COMMAND_TOKENS] = {.name = "tokens",
                        .since = LEVEL_0_2,
                        .request = &raftfs__state__tokens__descriptor,
                        .needs = NEEDS_NOTHING, /* it is part of authenticating */
                        .is_vital = true,
                        .apply_fn = tokens_apply},
    AUTH_ROW(COMMAND_AUTH_ENABLE, "auth enable", auth_enable),
    AUTH_ROW(COMMAND_AUTH_DISABLE, "auth disable", auth_disable),
    AUTH_ROW(COMMAND_USER_ADD, "user add", auth_user_add),
    AUTH_ROW(COMMAND_USER_DELETE, "user delete", auth_user_delete),
    AUTH_ROW(COMMAND_USER_CHANGE_PASSWORD, "user passwd", auth_user_change_password),
    AUTH_ROW(COMMAND_USER_GRANT_ROLE, "user grant-role", auth_user_grant_role),
    AUTH_ROW(COMMAND_USER_REVOKE_ROLE, "user revoke-role", auth_user_revoke_role),
    AUTH_ROW(COMMAND_ROLE_ADD, "role add", auth_role_add),
    AUTH_ROW(COMMAND_ROLE_DELETE, "role delete", auth_role_delete),
    AUTH_ROW(COMMAND_ROLE_GRANT_PERMISSION, "role grant-permission", auth_role_grant_permission),
    AUTH_ROW(COMMAND_ROLE_REVOKE_PERMISSION, "role revoke-permission", auth_role_revoke_permission),
    [COMMAND_LEVEL] = {.name = "level",
                       .since = LEVEL_0_2,
                       .request = &raftfs__state__level_raise__descriptor,
                       .is_vital = true,
                       .changes_cluster = true,
                       .apply_fn = cluster_apply_version},
};

const struct command_row *command_row_of(enum command_kind kind)
{
    return (unsigned)kind < COUNT_OF(rows) && rows[kind].name ? &rows[kind] : NULL;
}

/* COMMAND_LEVEL is always enabled: it carries the version that it needs. */
bool command_is_enabled(const struct state *s, const struct command_row *row)
{
    return row->since <= s->members.level || row == &rows[COMMAND_LEVEL];
}

bool command_is_blocked(const struct state *s, const struct command_row *row)
{
    return !row->is_vital && members_is_corrupt(&s->members);
}

const ProtobufCMessage *command_decode(const struct command_row *row, struct arena *arena, struct slice payload)
{
    return proto_view(row->request, payload, row->nests ? NESTING_MAX : 0, arena);
}

const ProtobufCMessage *proposal_decode(const struct proposal *p, struct arena *arena)
{
    return p->request ? p->request : command_decode(command_row_of(p->kind), arena, p->payload);
}

void command_fetch(struct kv_prefetch *f, struct arena *arena, const struct proposal *p)
{
    const struct command_row *row = command_row_of(p->kind);
    const ProtobufCMessage *request;

    if (!row || !row->fetch_fn)
        return;
    if (f->only_spans && p->kind == COMMAND_PUT) /* a put has no span, so skip the decoding */
        return;
    request = proposal_decode(p, arena);
    if (request)
        row->fetch_fn(f, request);
    arena_reset(arena);
}

struct foresight {
    struct state *state;
    enum status st;
};

static bool is_put(enum key_use use)
{
    return use == KEYS_PUT || use == KEYS_NAMED || use == KEYS_NAMED_WITH_OWNER;
}

static void foresee_counts(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct foresight *f = arg;

    (void)lease;
    if (f->st == ST_OK && is_put(use))
        f->st = reserved_foresee_put(f->state, span->from);
}

enum status command_foresee(struct state *s, const struct command_row *row, const ProtobufCMessage *request)
{
    struct foresight f = {s, row->foresee_fn(s->store, request)};

    row->spans_fn(request, foresee_counts, &f);
    return f.st;
}

static void note_put(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    bool *puts = arg;

    (void)span;
    (void)lease;
    *puts = *puts || is_put(use);
}

bool command_grows(const struct command_row *row, struct arena *arena, struct slice payload)
{
    const ProtobufCMessage *request;
    bool puts = false;

    if (!row->spans_fn || row->grows)
        return row->grows;
    request = command_decode(row, arena, payload);
    if (request)
        row->spans_fn(request, note_put, &puts);
    arena_reset(arena);
    return !request || puts;
}
