/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl leases and leases revoke. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/admin/commands.h"
#include "ctl/admin/holder_cells.h"
#include "ctl/admin/leases.h"
#include "ctl/admin/runner.h"
#include "ctl/client/key_set.h"
#include "proto/attributes.h"
#include "proto/staging.h"

#define ID_DIGITS 16
#define PAGE_LEASES 512

static struct slice name_of(const Mvccpb__KeyValue *name_key)
{
    return name_key ? slice_behind(slice_of_field(name_key->key), LEASE_NAME_BEGIN_BYTES) : slice_of(NULL, 0);
}

static int compare_by_lease(const void *a, const void *b)
{
    int64_t x = (*(Mvccpb__KeyValue *const *)a)->lease, y = (*(Mvccpb__KeyValue *const *)b)->lease;

    return (x > y) - (x < y);
}

/* Reads the name keys, sorted by lease. etcd may deny them; the leases then have only their IDs. */
static enum status read_names(struct store_view *v, struct key_set *ret_names, struct error *ret_error)
{
    struct store_scan s = {.prefix = slice_of(LEASE_NAME_BEGIN, LEASE_NAME_BEGIN_BYTES)};
    enum status st = key_set_scan(ret_names, v, s, ret_error);

    if (ret_names->count)
        qsort(ret_names->list, ret_names->count, sizeof(Mvccpb__KeyValue *), compare_by_lease);
    return st == ST_PERMISSION_DENIED ? ST_OK : st;
}

static const Mvccpb__KeyValue *find_name_key(const struct key_set *names, int64_t id)
{
    const Mvccpb__KeyValue wanted = {.lease = id}, *pointer = &wanted;
    Mvccpb__KeyValue **found =
        names->count ? bsearch(&pointer, names->list, names->count, sizeof(Mvccpb__KeyValue *), compare_by_lease) : NULL;

    return found ? *found : NULL;
}

/* ---- list ---- */

struct lease_row {
    const Etcdserverpb__LeaseTimeToLiveResponse *lease;
    const Mvccpb__KeyValue *name_key, *holder_key; /* may be NULL */
    const char *kind;                              /* of `key` */
    struct slice key;
};

static void add_row(struct table *t, const struct lease_row *row)
{
    char id[ID_DIGITS + 1];

    snprintf(id, sizeof id, "%016" PRIx64, (uint64_t)row->lease->id); /* as in .leases */
    table_add_text(t, slice_of_text(id));
    admin_add_text(t, name_of(row->name_key));
    table_add_duration(t, row->lease->grantedttl);
    table_add_duration(t, row->lease->ttl);
    holder_cells_add(t, row->holder_key);
    table_add_text(t, slice_of_text(row->kind));
    admin_add_path(t, row->key);
}

/* The holder of a lock, or of a file whose lease has no name key, is the author of that key. */
static bool names_holder(struct slice key, const Mvccpb__KeyValue *name_key)
{
    return locked_file_of(key).len || !name_key;
}

static void add_key_row(struct table *t, struct lease_row row, struct slice key, const struct key_set *holders)
{
    struct slice locked = locked_file_of(key);

    if (key_set_find(holders, key))
        row.holder_key = key_set_find(holders, key);
    row.kind = locked.len ? "lock" : "file";
    row.key = locked.len ? locked : key;
    add_row(t, &row);
}

/* The lease of a directory's records has no holder, and never ends. etcd lists it. */
static bool holds_only_records(const Etcdserverpb__LeaseTimeToLiveResponse *lease)
{
    return lease->n_keys == 1 && staging_is_records(slice_of_field(lease->keys[0]));
}

static bool is_listed(const Etcdserverpb__LeaseTimeToLiveResponse *lease)
{
    return lease->ttl >= 0 && !holds_only_records(lease); /* it may have ended meanwhile */
}

/* Reads the keys that name a holder, with their authors. */
static enum status read_holders(struct store_view *v, const struct lease_info *list, size_t count, const struct key_set *names,
                                struct key_set *holders, struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *keys = NULL;
    size_t key_count = 0, cap = 0;

    for (size_t i = 0; i < count; i++) {
        const Mvccpb__KeyValue *name_key = find_name_key(names, list[i].id);

        for (size_t k = 0; is_listed(list[i].lease) && k < list[i].lease->n_keys; k++) {
            struct slice key = slice_of_field(list[i].lease->keys[k]);
            if (lease_name_is_key(key) || !names_holder(key, name_key))
                continue;
            keys = mem_grow(keys, &cap, key_count + 1, sizeof *keys);
            keys[key_count++] = key;
        }
    }
    holders->rev = v->rev;
    holders->is_keys_only = holders->has_authors = true;
    return key_count ? key_set_read_each(holders, v->client, keys, key_count, ret_error) : ST_OK;
}

static void add_lease(struct table *t, const struct lease_info *info, const Mvccpb__KeyValue *name_key, const struct key_set *holders)
{
    struct lease_row row = {.lease = info->lease, .name_key = name_key, .holder_key = name_key};
    size_t cell_count = t->cell_count;

    for (size_t i = 0; i < row.lease->n_keys; i++)
        if (!lease_name_is_key(slice_of_field(row.lease->keys[i])))
            add_key_row(t, row, slice_of_field(row.lease->keys[i]), holders);
    row.kind = info->has_keys ? "nothing" : "hidden";
    if (t->cell_count == cell_count)
        add_row(t, &row);
}

static enum status add_leases(struct store_view *v, struct table *t, Etcdserverpb__LeaseStatus *const *ids, size_t count,
                              const struct key_set *names, struct error *ret_error)
{
    CLEANUP(store_view_fini) struct store_view page = {0};
    CLEANUP(key_set_fini) struct key_set holders = {0};
    struct lease_info list[PAGE_LEASES];

    store_view_init(&page, v->client);
    page.rev = v->rev;
    key_set_init(&holders);
    for (size_t i = 0; i < count; i++)
        list[i] = (struct lease_info){.id = ids[i]->id};
    RETURN_IF_ERROR(lease_read_all(&page, list, count, ret_error));
    if (v->is_raftd)
        RETURN_IF_ERROR(read_holders(&page, list, count, names, &holders, ret_error));
    for (size_t i = 0; i < count; i++)
        if (is_listed(list[i].lease))
            add_lease(t, &list[i], find_name_key(names, list[i].id), &holders);
    return ST_OK;
}

static int compare_ids(const void *a, const void *b)
{
    uint64_t x = (uint64_t)(*(Etcdserverpb__LeaseStatus *const *)a)->id, y = (uint64_t)(*(Etcdserverpb__LeaseStatus *const *)b)->id;

    return (x > y) - (x < y);
}

static enum status list_leases(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    static const struct table_column columns[] = {{"ID", "id", false},         {"NAME", "name", false}, {"TTL", "ttl", true},
                                                  {"LEFT", "remaining", true}, HOLDER_COLUMNS,          {"HOLDS", "holds", false},
                                                  {"PATH", "path", false}};
    Etcdserverpb__LeaseLeasesResponse *r = NULL;
    CLEANUP(key_set_fini) struct key_set names = {0};
    CLEANUP(store_view_fini) struct store_view v = {0};
    CLEANUP(table_fini) struct table t = {0};

    store_view_init(&v, call->client);
    table_init(&t, columns, COUNT_OF(columns), a->is_json);
    RETURN_IF_ERROR(read_names(&v, &names, ret_error));
    RETURN_IF_ERROR(rpc_call(call->client, RPC_LEASE_LIST, slice_of(NULL, 0), &v.arena, &r, ret_error));
    if (r->n_leases)
        qsort(r->leases, r->n_leases, sizeof(Etcdserverpb__LeaseStatus *), compare_ids);
    for (size_t i = 0; i < r->n_leases; i += PAGE_LEASES)
        RETURN_IF_ERROR(add_leases(&v, &t, r->leases + i, MIN(r->n_leases - i, PAGE_LEASES), &names, ret_error));
    table_print(&t);
    return ST_OK;
}

/* ---- revoke ---- */

/* As in .leases, 16 hexadecimal digits are an ID, and anything else is a name. */
static enum status find_lease(struct store_view *v, const char *word, int64_t *ret_id, struct error *ret_error)
{
    const Mvccpb__KeyValue *name_key = NULL;
    CLEANUP(buf_fini) struct buf key = {0};

    if (strlen(word) == ID_DIGITS && strspn(word, "0123456789abcdefABCDEF") == ID_DIGITS) {
        *ret_id = (int64_t)strtoull(word, NULL, 16);
        return ST_OK;
    }
    buf_append(&key, LEASE_NAME_BEGIN, LEASE_NAME_BEGIN_BYTES);
    buf_append_text(&key, word);
    RETURN_IF_ERROR(store_view_get(v, buf_slice(&key), &name_key, ret_error));
    if (!name_key)
        return ST_LEASE_NOT_FOUND;
    *ret_id = name_key->lease;
    return ST_OK;
}

static enum status find_and_revoke(struct client *c, const char *word, struct error *ret_error)
{
    CLEANUP(store_view_fini) struct store_view v = {0};
    int64_t id = 0;

    store_view_init(&v, c);
    RETURN_IF_ERROR(find_lease(&v, word, &id, ret_error));
    return rpc_revoke_lease(c, id, ret_error);
}

static enum status revoke_lease(struct command_call *call, struct error *ret_error)
{
    const struct admin_args *a = call->conf;
    enum status st = find_and_revoke(call->client, a->words[0], ret_error);

    if (st == ST_LEASE_NOT_FOUND)
        return error_set(ret_error, st, "no lease has the name or ID \"%s\"; see raftctl leases", a->words[0]);
    RETURN_IF_ERROR(st);
    admin_print("lease %s was revoked, with its files and locks", a->words[0]);
    return ST_OK;
}

const struct command leases_command = {
    .name = "leases",
    .summary = "List the leases with their files and holders.",
    .example = "raftctl leases --json",
    COMMAND_CONF(struct admin_args),
    COMMAND_ROWS(admin_json_rows),
    .run_fn = list_leases,
};

const struct command leases_revoke_command = {
    .name = "leases revoke",
    .arguments = "LEASE",
    .summary = "End a lease, and delete its files.",
    .details = "LEASE is a name or an ID. Its locks end too.",
    .example = "raftctl leases revoke web1",
    COMMAND_CONF(struct admin_args),
    .run_fn = revoke_lease,
};
