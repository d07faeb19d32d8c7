/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl user clean: deletes everything that counts against the limits of a user (proto/reserved.h). It can be repeated. */
#include <inttypes.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/leases.h"
#include "ctl/admin/runner.h"
#include "ctl/admin/users.h"
#include "ctl/client/txn_batch.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/rollout/records/record_store.h"
#include "proto/reserved.h"
#include "proto/wire.h"

#define BATCH_KEYS 500u
#define BATCH_BYTES (256u << 10)
#define LEASE_LIST_USER 1000 /* the field of LeaseLeasesRequest */

struct cleaner {
    struct client *client;
    struct slice user, prefix;
    struct txn_batch batch;
    unsigned batch_keys;
    int64_t deleted;
    bool must_rescan; /* a key changed after it was read, so its batch was not deleted */
    enum status st;   /* the first failure */
    struct error *error;
};

static void flush(struct cleaner *c)
{
    int64_t rev = 0;

    if (c->batch_keys && c->st == ST_OK) {
        c->st = txn_batch_commit(&c->batch, c->client, &rev, c->error);
        c->deleted += rev ? c->batch_keys : 0;
        c->must_rescan |= !rev;
    }
    txn_batch_fini(&c->batch);
    c->batch = (struct txn_batch){.key = c->prefix};
    c->batch_keys = 0;
}

static bool is_author(const Mvccpb__KeyValue *kv, struct slice user)
{
    if (user.len > AUTHOR_NAME_BYTES_MAX) /* as authors are stored */
        user.len = AUTHOR_NAME_BYTES_MAX;
    return user.len && slice_equal(user_of(kv), user);
}

static void on_key(void *arg, Mvccpb__KeyValue *kv)
{
    struct cleaner *c = arg;

    if (!is_author(kv, c->user))
        return;
    txn_if_mod(&c->batch.conditions, slice_of_field(kv->key), kv->mod_revision);
    txn_batch_delete(&c->batch, slice_of_field(kv->key), slice_of(NULL, 0));
    if (++c->batch_keys == BATCH_KEYS || buf_len(&c->batch.writes) >= BATCH_BYTES)
        flush(c);
}

static enum status scan_family(struct cleaner *c)
{
    const struct store_scan scan = {.prefix = c->prefix, .is_keys_only = true, .is_transient = true, .key_fn = on_key, .arg = c};
    CLEANUP(store_view_fini) struct store_view v = {0};

    store_view_init(&v, c->client);
    RETURN_IF_ERROR(store_view_scan(&v, &scan, c->error));
    return v.is_raftd ? ST_OK : error_set(c->error, ST_BAD_ARGUMENT, "the store is etcd, which does not record the user who wrote a key");
}

static enum status clean_family(struct client *client, const struct key_family *f, struct slice user, struct error *ret_error)
{
    struct cleaner c = {.client = client, .user = user, .prefix = f->prefix, .batch.key = f->prefix, .error = ret_error};

    do {
        enum status st;
        c.must_rescan = false;
        st = scan_family(&c);
        if (c.st == ST_OK)
            c.st = st;
        flush(&c);
    } while (c.st == ST_OK && c.must_rescan);
    if (c.deleted)
        admin_print("%s: %" PRId64 " deleted%s", f->name, c.deleted, f->holds_rollback ? "; their publications stay" : "");
    return c.st;
}

static enum status list_leases(struct client *c, struct slice user, struct arena *arena, Etcdserverpb__LeaseLeasesResponse **ret_list,
                               struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    wire_bytes(&request, LEASE_LIST_USER, user);
    return rpc_call(c, RPC_LEASE_LIST, buf_slice(&request), arena, ret_list, ret_error);
}

static bool has_lease(const Etcdserverpb__LeaseLeasesResponse *r, int64_t id)
{
    for (size_t i = 0; r->is_filtered && i < r->n_leases; i++)
        if (r->leases[i]->id == id)
            return true;
    return false;
}

/* The records of a directory belong to all its publishers, although they count against the limits of the first and the last one. */
static enum status keep_records(struct client *c, struct slice user, struct error *ret_error)
{
    Etcdserverpb__LeaseLeasesResponse *r = NULL;
    struct slice directory;
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    k.has_authors = true;
    RETURN_IF_ERROR(list_leases(c, user, &k.arena, &r, ret_error));
    RETURN_IF_ERROR(plan_list_staged(&k, c, slice_of_text("/"), ret_error));
    for (size_t i = 0; i < k.count; i++)
        if (plan_key_parse(key_of(k.list[i]), PART_RECORDS, &directory) && (is_author(k.list[i], user) || has_lease(r, k.list[i]->lease)))
            RETURN_IF_ERROR(records_take_over(c, directory, ret_error));
    return ST_OK;
}

/* Counts the revoked leases, also those before a failure. */
static enum status revoke_listed(struct client *c, const Etcdserverpb__LeaseLeasesResponse *r, size_t *count, struct error *ret_error)
{
    for (*count = 0; *count < r->n_leases; ++*count) {
        enum status st = rpc_revoke_lease(c, r->leases[*count]->id, ret_error);
        if (st != ST_LEASE_NOT_FOUND)
            RETURN_IF_ERROR(st);
    }
    return ST_OK;
}

static enum status revoke_leases(struct client *c, struct slice user, struct error *ret_error)
{
    Etcdserverpb__LeaseLeasesResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};
    size_t count;
    enum status st;

    arena_init(&arena);
    RETURN_IF_ERROR(list_leases(c, user, &arena, &r, ret_error));
    if (!r->is_filtered) /* etcd lists the leases of all users */
        return ST_OK;
    st = revoke_listed(c, r, &count, ret_error);
    if (count)
        admin_print("leases: %zu revoked", count);
    return st;
}

static enum status clean_user(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    struct slice user = slice_of_text(a->words[0]);
    bool exists = false;

    RETURN_IF_ERROR(user_exists(call->client, a->words[0], &exists, ret_error));
    if (exists && !a->is_forced)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "user \"%s\" still exists, and its programs would lose their locks; remove the user first, or add --force",
                         a->words[0]);
    RETURN_IF_ERROR(keep_records(call->client, user, ret_error));
    for (const struct key_family *f = key_families; f < key_families + FAMILY_COUNT; f++)
        if (f->user_keys_max)
            RETURN_IF_ERROR(clean_family(call->client, f, user, ret_error));
    RETURN_IF_ERROR(revoke_leases(call->client, user, ret_error));
    admin_print("user %s has no leftovers now", a->words[0]);
    return ST_OK;
}

static const struct option_row rows[] = {
    ADMIN_SWITCH("force", is_forced, "Clean up even if the user still exists."),
};
const struct command user_clean_command = {
    .name = "user clean",
    .arguments = "NAME",
    .summary = "Delete the reserved keys and leases that a user has left.",
    .details = "These are its locks, lease names, staged chunks, rollout reports and pending rollbacks, and the files on its leases.",
    .example = "raftctl user clean deploy",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(rows),
    .run_fn = clean_user,
};
