/* SPDX-License-Identifier: Apache-2.0 */
/* The model of each command: leases, compaction, and the responses to ranges. */
#include "proto/state.pb-c.h"
#include "tests/generator/model_rules.h"

#pragma GCC diagnostic error "-Wswitch" /* a new command needs a model */

/* ---- leases ---- */

const struct model_lease *find_lease(const struct model_state *s, int64_t id)
{
    for (size_t i = 0; i < s->lease_count; i++)
        if (s->leases[i].id == id)
            return &s->leases[i];
    return NULL;
}

/* Grants or renews a lease. A TTL of 0 removes it. */
static void set_lease(struct trial *t, int64_t id, int64_t ttl_s)
{
    struct model_lease *leases = arena_alloc(t->arena, (t->after->lease_count + 1) * sizeof *leases);
    size_t count = 0;

    for (size_t i = 0; i < t->after->lease_count; i++)
        if (t->after->leases[i].id != id)
            leases[count++] = t->after->leases[i];
    if (ttl_s)
        leases[count++] = (struct model_lease){id, ttl_s, t->command->index};
    t->after->leases = leases;
    t->after->lease_count = count;
}

void release_lease(struct trial *t, int64_t id, int64_t ttl_s)
{
    bool has_keys = false;

    FOR_EACH_RECORD (r, t->after->keys)
        has_keys |= r->lease == id;
    if (!has_keys || ttl_s)
        set_lease(t, id, has_keys ? ttl_s : 0);
}

/* The attributes of a file end with it, unless they have a lease of their own. */
static void end_lease(struct trial *t, int64_t id)
{
    FOR_EACH_RECORD (r, t->before->keys) {
        const struct record *attributes = r->lease == id ? records_find(t->before->keys, attribute_key(r->key, t->arena)) : NULL;

        if (r->lease == id)
            store_key(t, r->key, NULL);
        if (attributes && !attributes->lease)
            store_key(t, attributes->key, NULL);
    }
    set_lease(t, id, 0);
}

static void evaluate_grant(struct trial *t, const Etcdserverpb__LeaseGrantRequest *r)
{
    if (!r->id || r->ttl <= 0 || !find_lease(t->before, r->id) == (bool)r->change)
        must_reject(t, "the grant is invalid, or its lease exists, or the changed lease does not");
    if (r->change)
        require_right(t, right_to_lease(t, r->id), "the user may not change the lease");
    set_lease(t, r->id, r->ttl);
}

static void evaluate_revoke(struct trial *t, const Etcdserverpb__LeaseRevokeRequest *r)
{
    if (!find_lease(t->before, r->id))
        must_reject(t, "the lease does not exist");
    require_right(t, right_to_lease(t, r->id), "the user may not revoke the lease");
    end_lease(t, r->id);
}

static void evaluate_renewals(struct trial *t, const Raftfs__State__LeaseRenewals *r)
{
    for (size_t i = 0; i < r->n_leases; i++)
        if (find_lease(t->before, r->leases[i]))
            set_lease(t, r->leases[i], find_lease(t->before, r->leases[i])->ttl_s);
}

static void evaluate_expiry(struct trial *t, const Raftfs__State__LeaseEnd *r)
{
    for (size_t i = 0; i < r->n_leases; i++) {
        const struct model_lease *lease = find_lease(t->before, r->leases[i]->id);

        if (lease && lease->renewed == r->leases[i]->renewed && !r->leases[i]->left_ms)
            end_lease(t, lease->id);
    }
}

/* ---- commands ---- */

static void evaluate_txn(struct trial *t, const Etcdserverpb__TxnRequest *r)
{
    check_txn(t, r);
    run_txn(t, r);
}

static void evaluate_compaction(struct trial *t, const Etcdserverpb__CompactionRequest *r)
{
    if (r->revision <= t->before->compacted || r->revision > t->before->revision)
        must_reject(t, "the revision is compacted, or in the future");
    t->after->compacted = r->revision;
}

/* The model does not know members and tokens. Their commands may fail, and must leave keys, leases and rights alone. */
static void allow_any_status(struct trial *t)
{
    for (enum status st = ST_OK; st < ST_COUNT; st++)
        may_reject(t, st);
}

#define EVALUATE(t, fn, message)                                                                                                           \
    do {                                                                                                                                   \
        const void *request = trial_decode(t, &message##__descriptor, (t)->command->payload);                                              \
        if (request)                                                                                                                       \
            fn(t, request);                                                                                                                \
        else                                                                                                                               \
            must_reject(t, "the request is malformed");                                                                                    \
    } while (0)

/* Returns whether a client needs the role root for the command. */
static bool evaluate(struct trial *t)
{
    switch (t->command->kind) {
    case COMMAND_PUT:
        EVALUATE(t, evaluate_put, etcdserverpb__put_request);
        return false;
    case COMMAND_DELETE_RANGE:
        EVALUATE(t, evaluate_delete, etcdserverpb__delete_range_request);
        return false;
    case COMMAND_TXN:
        EVALUATE(t, evaluate_txn, etcdserverpb__txn_request);
        return false;
    case COMMAND_MOVE:
        EVALUATE(t, evaluate_move, raftfs__move_request);
        return false;
    case COMMAND_COMMIT:
        EVALUATE(t, evaluate_commit, raftfs__commit_request);
        return false;
    case COMMAND_LEASE_GRANT:
        EVALUATE(t, evaluate_grant, etcdserverpb__lease_grant_request);
        return false;
    case COMMAND_LEASE_REVOKE:
        EVALUATE(t, evaluate_revoke, etcdserverpb__lease_revoke_request);
        return false;
    case COMMAND_LEASE_KEEP_ALIVE:
        EVALUATE(t, evaluate_renewals, raftfs__state__lease_renewals);
        return true;
    case COMMAND_LEASE_END:
        EVALUATE(t, evaluate_expiry, raftfs__state__lease_end);
        return true;
    case COMMAND_COMPACT:
        EVALUATE(t, evaluate_compaction, etcdserverpb__compaction_request);
        return true;
    case COMMAND_MEMBER_PUBLISH:
    case COMMAND_ALARM:
    case COMMAND_LEVEL:
    case COMMAND_TOKENS:
        allow_any_status(t);
        return t->command->kind != COMMAND_TOKENS;
    case COMMAND_AUTH_ENABLE:
    case COMMAND_AUTH_DISABLE:
    case COMMAND_USER_ADD:
    case COMMAND_USER_DELETE:
    case COMMAND_USER_CHANGE_PASSWORD:
    case COMMAND_USER_GRANT_ROLE:
    case COMMAND_USER_REVOKE_ROLE:
    case COMMAND_ROLE_ADD:
    case COMMAND_ROLE_DELETE:
    case COMMAND_ROLE_GRANT_PERMISSION:
    case COMMAND_ROLE_REVOKE_PERMISSION:
        evaluate_auth(t);
        return true;
    }
    must_reject(t, "the entry is no command");
    return true;
}

struct verdict model_evaluate(const struct model *m, const struct model_command *c, struct arena *arena)
{
    struct verdict v = {.after = m->now};
    struct trial t = {.model = m, .before = &m->now, .command = c, .arena = arena, .verdict = &v, .after = &v.after};

    if (evaluate(&t) && !is_unrestricted(&t))
        must_reject(&t, "the command needs the role root");
    if (!is_known_user(&t))
        may_reject(&t, c->user.len ? ST_PERMISSION_DENIED : ST_USER_EMPTY);
    return v;
}

/* ---- ranges ---- */

static const char *check_returned_key(const struct trial *t, const Etcdserverpb__RangeRequest *r, struct records keys,
                                      const Mvccpb__KeyValue *kv)
{
    const struct record *expected = records_find(keys, slice_of_field(kv->key));

    if (!expected || !interval_has(interval_of(slice_of_field(r->key), slice_of_field(r->range_end), t->arena), expected->key))
        return "it returns a key that is not in the range";
    if (right_to_read(t, expected->key) == RIGHT_DENIED)
        return "it returns a key that the user may not read";
    if (kv->mod_revision != expected->mod_rev || kv->create_revision != expected->create_rev || kv->version != expected->version ||
        !slice_equal(slice_of_field(kv->value), r->keys_only ? BYTES("") : expected->value))
        return "it returns a wrong record";
    return NULL;
}

const char *model_check_range(const struct model *m, struct slice user, struct slice request, struct slice response, struct arena *arena)
{
    const struct trial t = {.model = m, .before = &m->now, .command = &(struct model_command){.user = user}, .arena = arena};
    const Etcdserverpb__RangeRequest *r = trial_decode(&t, &etcdserverpb__range_request__descriptor, request);
    const Etcdserverpb__RangeResponse *got = trial_decode(&t, &etcdserverpb__range_response__descriptor, response);
    struct records keys;
    const char *wrong = NULL;
    int64_t count = 0;

    if (!r || !got || r->revision > m->now.revision || (r->revision > 0 && r->revision < m->now.compacted))
        return "the request or the response is invalid";
    keys = r->revision > 0 ? m->history[r->revision] : m->now.keys;
    for (size_t i = 0; i < got->n_kvs && !wrong && !r->delimiter.len; i++)
        wrong = check_returned_key(&t, r, keys, got->kvs[i]);
    FOR_EACH_RECORD (record, keys)
        count += interval_has(interval_of(slice_of_field(r->key), slice_of_field(r->range_end), arena), record->key);
    if (wrong || r->delimiter.len)
        return wrong;
    if (r->count_only || r->min_mod_revision || r->max_mod_revision || r->min_create_revision || r->max_create_revision)
        return got->count == count ? NULL : "its count is wrong";
    return got->count == count && (int64_t)got->n_kvs == (r->limit > 0 && r->limit < count ? r->limit : count) ? NULL : "it lacks keys";
}
