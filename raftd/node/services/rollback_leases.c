/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/services/rollback_leases.h"

#include "common/escape.h"
#include "proto/fields.h"
#include "raftd/state/auth/lease_access.h"
#include "raftd/state/auth/reserved_writes.h"
#include "raftd/state/auth/rollback_rules.h"
#include "raftd/state/kv/author.h"

static Etcdserverpb__TxnRequest *nested_txn(const Etcdserverpb__RequestOp *op)
{
    return op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN ? op->request_txn : NULL;
}

/* Returns the put of the expiring file that the transaction restores, or NULL if it has another form. */
static Etcdserverpb__PutRequest *find_expiring_put(const Etcdserverpb__TxnRequest *txn)
{
    if (!txn || txn->n_compare != 1 || txn->compare[0]->target_union_case != ETCDSERVERPB__COMPARE__TARGET_UNION_LEASE)
        return NULL;
    if (!txn->n_success || txn->success[0]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        return NULL;
    return txn->success[0]->request_put;
}

/* The state machine does not apply a user's limits to a rollback. added_bytes: of the keys that get a lease, including this one. */
static bool may_use_lease(const struct state *s, const struct principal *who, int64_t id, struct slice key, uint64_t added_bytes)
{
    const struct lease *lease = leases_find(&s->leases, id);

    if (!lease || leases_check_attach(&s->leases, id, key) != ST_OK || state_authorize_lease(s, who, AUTH_WRITE, id) != ST_OK)
        return false;
    return auth_authorize_admin(&s->auth, who) == ST_OK || reserved_lease_has_space(s, author_id_of_name(who->user), lease, added_bytes);
}

static void leave_out(struct rollback_leases *result, struct slice key)
{
    if (result->left_out_count++ >= ROLLBACK_NAMED_FILES_MAX)
        return;
    escape_name(key, &result->left_out);
    buf_append_byte(&result->left_out, 0);
}

void rollback_attach_leases(const struct state *s, struct slice author, bool may_attach, Etcdserverpb__TxnRequest *txn,
                            struct rollback_leases *result)
{
    const struct principal who = {.user = author_user(author), .auth_revision = auth_revision(&s->auth)};
    uint64_t added_bytes = 0;

    for (size_t i = 0; i < txn->n_success; i++) {
        const Etcdserverpb__TxnRequest *step = nested_txn(txn->success[i]);
        Etcdserverpb__TxnRequest *file = step && step->n_success ? nested_txn(step->success[0]) : NULL;
        Etcdserverpb__PutRequest *put = find_expiring_put(file);
        struct mvcc_span span = {.point = true};
        uint64_t bytes;
        bool may_write;

        if (!put)
            continue;
        result->has_any = true;
        span.from = slice_of_field(put->key);
        may_write = auth_authorize_at(&s->auth, &who, AUTH_WRITE, &span, s->members.level) == ST_OK;
        bytes = added_bytes + span.from.len + LEASED_KEY_BYTES;
        if (may_attach && may_write && may_use_lease(s, &who, file->compare[0]->lease, span.from, bytes)) {
            added_bytes = bytes;
            put->lease = file->compare[0]->lease;
            file->n_compare = 0;
            continue;
        }
        leave_out(result, span.from);
        if (!may_write) /* the deletion is no restore, so it would fail the whole rollback (rollback_rules.h) */
            file->n_failure = 0;
    }
}

Etcdserverpb__TxnRequest *rollback_parse_expiring(const struct state *s, struct slice directory, struct slice value, struct arena *arena)
{
    const Raftfs__ExpiringRollback *r = raftfs__expiring_rollback__unpack(&arena->allocator, value.len, value.data);
    struct stored_rollback stored = {0};

    return r && r->txn.len && rollback_parse(s, directory, slice_of_field(r->txn), arena, &stored) ? stored.txn : NULL;
}
