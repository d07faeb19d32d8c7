/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/certs/registry.h"

#include "common/cleanup.h"
#include "ctl/client/rpc.h"
#include "fskeys/ns.h"
#include "fskeys/request.h"
#include "net/tls/issue.h"
#include "proto/certificates.h"
#include "proto/strings.h"

#define USERS_PER_TXN 64 /* half of the default --max-txn-ops */

static const struct {
    const char *prefix;
    size_t prefix_len;
    const ProtobufCMessageDescriptor *type;
} tables[] = {
    [REGISTRY_MACHINES] = {CERT_MACHINE_BEGIN, sizeof CERT_MACHINE_BEGIN - 1, &raftfs__machine_record__descriptor},
    [REGISTRY_DENIED] = {CERT_DENIED_BEGIN, sizeof CERT_DENIED_BEGIN - 1, NULL},
    [REGISTRY_DENIED_USERS] = {CERT_DENIED_USER_BEGIN, sizeof CERT_DENIED_USER_BEGIN - 1, NULL},
    [REGISTRY_INVITATIONS] = {CERT_INVITATION_BEGIN, sizeof CERT_INVITATION_BEGIN - 1, &raftfs__invitation_record__descriptor},
    [REGISTRY_GROUPS] = {CERT_GROUP_BEGIN, sizeof CERT_GROUP_BEGIN - 1, &raftfs__group_record__descriptor},
    [REGISTRY_UPTIME] = {CERT_UPTIME_KEY, sizeof CERT_UPTIME_KEY - 1, &raftfs__fleet_uptime__descriptor},
    [REGISTRY_ROTATION] = {CERT_ROTATION_KEY, sizeof CERT_ROTATION_KEY - 1, NULL},
};

void registry_init(struct registry *r, struct client *client)
{
    *r = (struct registry){.client = client};
    key_set_init(&r->read);
}

void registry_fini(struct registry *r)
{
    key_set_fini(&r->read);
    buf_fini(&r->compares);
    buf_fini(&r->changes);
}

struct key_range {
    struct slice key, end;
};

/* A NULL name selects the whole table. */
static struct key_range locate(struct registry *r, enum registry_table table, const char *name)
{
    CLEANUP(buf_fini) struct buf key = {0}, end = {0};

    buf_append(&key, tables[table].prefix, tables[table].prefix_len);
    if (name)
        buf_append_text(&key, name);
    else
        ns_prefix_end(buf_slice(&key), &end);
    return (struct key_range){arena_copy(&r->read.arena, buf_slice(&key)), arena_copy(&r->read.arena, buf_slice(&end))};
}

/* Leaves the current keys in r->read.list. */
static enum status read_keys(struct registry *r, enum registry_table table, const char *name, struct error *ret_error)
{
    struct key_range range = locate(r, table, name);
    enum status st;

    r->read.count = 0;
    r->read.rev = 0;
    st = key_set_read(&r->read, r->client, range.key, range.end, ret_error);
    if (st == ST_PERMISSION_DENIED)
        return error_set(ret_error, st, RPC_NEEDS_ROOT_TEXT);
    RETURN_IF_ERROR(st);
    if (name)
        txn_if_mod(&r->compares, range.key, r->read.count ? r->read.list[0]->mod_revision : 0);
    return ST_OK;
}

/* A record that cannot be decoded counts as missing, so the next report or invitation replaces it. */
static void *decode(struct registry *r, enum registry_table table, size_t index)
{
    return index < r->read.count ? proto_unpack_masked(tables[table].type, value_of(r->read.list[index]), &r->read.arena) : NULL;
}

enum status registry_get(struct registry *r, enum registry_table table, const char *name, void *ret_record, struct error *ret_error)
{
    void *record;

    RETURN_IF_ERROR(read_keys(r, table, name, ret_error));
    record = decode(r, table, 0);
    memcpy(ret_record, &record, sizeof record);
    return ST_OK;
}

enum status registry_is_denied(struct registry *r, const char *key_id, bool *ret_denied, struct error *ret_error)
{
    RETURN_IF_ERROR(read_keys(r, REGISTRY_DENIED, key_id, ret_error));
    *ret_denied = r->read.count > 0;
    return ST_OK;
}

static enum status has_machines(struct registry *r, bool *ret_has, struct error *ret_error)
{
    struct key_range range = locate(r, REGISTRY_MACHINES, NULL);
    const struct range_args args = {.key = range.key, .end = range.end, .limit = 1, .keys_only = true};
    Etcdserverpb__RangeResponse *response = NULL;
    CLEANUP(store_view_fini) struct store_view v = {0};
    enum status st;

    store_view_init(&v, r->client);
    st = store_view_range(&v, &args, &response, ret_error);
    if (st == ST_PERMISSION_DENIED)
        return error_set(ret_error, st, RPC_NEEDS_ROOT_TEXT);
    RETURN_IF_ERROR(st);
    *ret_has = response->n_kvs > 0;
    return ST_OK;
}

enum status registry_deny_user(struct registry *r, const char *user, struct error *ret_error)
{
    bool is_managed = false;

    if (strlen(user) >= TLS_NAME_BYTES) /* no certificate can have that name */
        return ST_OK;
    RETURN_IF_ERROR(has_machines(r, &is_managed, ret_error));
    if (is_managed)
        registry_put(r, REGISTRY_DENIED_USERS, user, slice_of(NULL, 0));
    return registry_commit(r, ret_error);
}

enum status registry_check_user(struct registry *r, const char *user, struct error *ret_error)
{
    RETURN_IF_ERROR(read_keys(r, REGISTRY_DENIED_USERS, user, ret_error));
    return r->read.count ? error_set(ret_error, ST_USER_EXISTS, "%s: " CERT_DENIED_USER_TEXT, user) : ST_OK;
}

/* Marks all denied names with the CA, or else deletes those that have its mark. */
static enum status update_denied_users(struct client *c, struct slice ca_id, bool marks, struct error *ret_error)
{
    CLEANUP(registry_fini) struct registry r = {0};

    registry_init(&r, c);
    RETURN_IF_ERROR(read_keys(&r, REGISTRY_DENIED_USERS, NULL, ret_error));
    for (size_t i = 0; i < r.read.count; i++) {
        const Mvccpb__KeyValue *kv = r.read.list[i];
        if (i % USERS_PER_TXN == 0)
            RETURN_IF_ERROR(registry_commit(&r, ret_error));
        if (!marks && !slice_equal(value_of(kv), ca_id))
            continue;
        txn_if_mod(&r.compares, key_of(kv), kv->mod_revision);
        if (marks)
            txn_put(&r.changes, TXN_THEN, key_of(kv), ca_id, 0);
        else
            txn_delete(&r.changes, TXN_THEN, key_of(kv), NO_END);
    }
    return registry_commit(&r, ret_error);
}

enum status registry_mark_denied_users(struct client *c, const char *ca_id, struct error *ret_error)
{
    return update_denied_users(c, slice_of_text(ca_id), true, ret_error);
}

enum status registry_free_denied_users(struct client *c, const char *ca_id, struct error *ret_error)
{
    return update_denied_users(c, slice_of_text(ca_id), false, ret_error);
}

enum status registry_get_rotation(struct registry *r, struct slice bundle, Raftfs__Rotation **ret_rotation, struct error *ret_error)
{
    Raftfs__Rotation *rotation = NULL;
    struct envelope e = {0};

    RETURN_IF_ERROR(read_keys(r, REGISTRY_ROTATION, "", ret_error));
    if (r->read.count)
        rotation = envelope_decode(value_of(r->read.list[0]), &raftfs__rotation__descriptor, &r->read.arena, &e);
    if (rotation && !envelope_is_from_ca(&e, bundle))
        rotation = NULL;
    r->has_ignored_rotation = r->read.count && !rotation;
    if (rotation && (rotation->phase < RAFTFS__ROTATION__PHASE__TRUST || rotation->phase > RAFTFS__ROTATION__PHASE__RETIRE))
        return error_set(ret_error, ST_BAD_MESSAGE, "the CA rotation is in an unknown phase; install the same release on all voters");
    *ret_rotation = rotation;
    return ST_OK;
}

bool registry_is_shared_name(const Raftfs__MachineRecord *record)
{
    return record->role == RAFTFS__MACHINE_RECORD__ROLE__MOUNT_ONLY && record->n_key_ids > 1;
}

enum status registry_list(struct registry *r, enum registry_table table, registry_record_fn record_fn, void *arg, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf name = {0};

    RETURN_IF_ERROR(read_keys(r, table, NULL, ret_error));
    for (size_t i = 0; i < r->read.count; i++) {
        const void *record = decode(r, table, i);
        size_t changes_len = buf_len(&r->changes);
        buf_clear(&name);
        buf_append_slice(&name, slice_behind(key_of(r->read.list[i]), tables[table].prefix_len));
        if (record)
            record_fn(arg, buf_text(&name), record);
        if (buf_len(&r->changes) != changes_len)
            txn_if_mod(&r->compares, key_of(r->read.list[i]), r->read.list[i]->mod_revision);
    }
    return ST_OK;
}

void registry_put(struct registry *r, enum registry_table table, const char *name, struct slice value)
{
    txn_put(&r->changes, TXN_THEN, locate(r, table, name).key, value, 0);
}

void registry_update(struct registry *r, enum registry_table table, const char *name, const void *old, const void *record)
{
    CLEANUP(buf_fini) struct buf before = {0}, after = {0};

    if (old)
        message_encode(old, &before);
    message_encode(record, &after);
    if (!slice_equal(buf_slice(&before), buf_slice(&after)))
        registry_put(r, table, name, buf_slice(&after));
}

void registry_delete(struct registry *r, enum registry_table table, const char *name)
{
    struct key_range range = locate(r, table, name);

    txn_delete(&r->changes, TXN_THEN, range.key, range.end);
}

enum status registry_commit_part(struct registry *r, struct error *ret_error)
{
    const Etcdserverpb__TxnResponse *response = NULL;
    CLEANUP(buf_fini) struct buf txn = {0};
    enum status st;

    if (!buf_len(&r->changes))
        return ST_OK;
    buf_append_slice(&txn, buf_slice(&r->compares));
    buf_append_slice(&txn, buf_slice(&r->changes));
    st = rpc_call(r->client, RPC_TXN, buf_slice(&txn), &r->read.arena, &response, ret_error);
    buf_clear(&r->changes);
    r->has_conflict = st == ST_OK && !response->succeeded;
    return r->has_conflict ? error_set(ret_error, ST_CANCELED, "another command has changed the same record; try again") : st;
}

enum status registry_commit(struct registry *r, struct error *ret_error)
{
    bool has_changes = buf_len(&r->changes);
    enum status st = registry_commit_part(r, ret_error);

    if (has_changes)
        buf_clear(&r->compares);
    return st;
}
