/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/shared_locks.h"

#include "common/cleanup.h"
#include "proto/attributes.h"
#include "proto/lock_keys.h"
#include "raftd/state/kv/author.h"

/* ---- the request ---- */

static bool is_shared_lock(const Etcdserverpb__PutRequest *put)
{
    int64_t session;

    if (!lock_key_parse(bytes_of(&put->key), &session) || !session)
        return false;
    return put->lease == session && lock_value_is_shared(bytes_of(&put->value));
}

/* Returns the put of a transaction whose only write is a shared lock; otherwise NULL. */
static const Etcdserverpb__PutRequest *find_lock_put(const ProtobufCMessage *request)
{
    const Etcdserverpb__TxnRequest *txn = (const Etcdserverpb__TxnRequest *)request;
    const Etcdserverpb__PutRequest *put = NULL;

    if (request->descriptor != &etcdserverpb__txn_request__descriptor)
        return NULL;
    for (size_t i = 0; i < txn->n_success + txn->n_failure; i++) {
        const Etcdserverpb__RequestOp *op = i < txn->n_success ? txn->success[i] : txn->failure[i - txn->n_success];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT && !put)
            put = op->request_put;
        else if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            return NULL;
    }
    return put && is_shared_lock(put) ? put : NULL;
}

static bool is_within_limits(const struct state *s, const Etcdserverpb__PutRequest *put)
{
    struct mvcc_span own = mvcc_span_of(bytes_of(&put->key), slice_of(NULL, 0));
    struct mvcc_span all = mvcc_span_of(slice_of(LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES), slice_of(LOCK_KEYS_END, LOCK_KEY_BEGIN_BYTES));

    return put->key.len <= SHARED_LOCK_BYTES_MAX && put->value.len <= SHARED_LOCK_BYTES_MAX &&
           mvcc_count(s->store, &all) - mvcc_count(s->store, &own) < SHARED_LOCKS_MAX;
}

static bool is_session_grant(const ProtobufCMessage *request)
{
    const Etcdserverpb__LeaseGrantRequest *grant = (const Etcdserverpb__LeaseGrantRequest *)request;

    return request->descriptor == &etcdserverpb__lease_grant_request__descriptor && grant->for_locks && grant->ttl <= SHARED_LOCK_TTL_S_MAX;
}

bool shared_lock_is_request(const struct state *s, const ProtobufCMessage *request)
{
    const Etcdserverpb__PutRequest *put = find_lock_put(request);

    if (s->members.level < LEVEL_0_3)
        return false;
    return put ? is_within_limits(s, put) : is_session_grant(request);
}

/* ---- the user ---- */

struct ownership {
    struct slice user;
    bool is_foreign; /* the key exists, and is not a shared lock of that user */
};

static bool check_record(const struct mvcc_kv *kv, void *arg)
{
    struct ownership *o = arg;

    o->is_foreign = author_compare(kv->author, o->user) != AUTHOR_IS_USER || !lock_value_is_shared(kv->value);
    return false;
}

enum status shared_lock_may_release(const struct state *s, const struct principal *who, struct slice key)
{
    struct ownership o = {.user = who->user};
    struct mvcc_query query = {.span = mvcc_span_of(key, slice_of(NULL, 0)), .values = true, .no_count = true};
    struct mvcc_range_result result;
    int64_t session;

    if (s->members.level < LEVEL_0_3 || !lock_key_parse(key, &session))
        return ST_PERMISSION_DENIED;
    RETURN_IF_ERROR(auth_authorize_at(&s->auth, who, AUTH_READ, &query.span, s->members.level));
    RETURN_IF_ERROR(mvcc_range(s->store, &query, check_record, &o, &result));
    return o.is_foreign ? ST_PERMISSION_DENIED : ST_OK;
}

enum status shared_lock_may_put(const struct state *s, const struct principal *who, const ProtobufCMessage *request)
{
    const Etcdserverpb__PutRequest *put = find_lock_put(request);

    if (!put)
        return ST_PERMISSION_DENIED;
    RETURN_IF_ERROR(shared_lock_may_release(s, who, bytes_of(&put->key)));
    return s->members.level < LEVEL_0_4 && !is_within_limits(s, put) ? ST_LIMIT : ST_OK;
}
