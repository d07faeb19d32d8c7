/* SPDX-License-Identifier: Apache-2.0 */
/* Serializes users and roles for checkpoints and snapshots. Decoding validates everything, because snapshots come from peers. */
#include "auth/auth.h"

#include "auth/internal.h"
#include "common/cleanup.h"
#include "proto/state.pb-c.h"
#include "proto/wire.h"

/* Field numbers of AuthTable and its nested messages. */
enum { TABLE_IS_ON = 9, TABLE_CHANGES = 10, TABLE_ROLES = 11, TABLE_USERS = 12 };
enum { ROLE_NAME = 1, ROLE_PERMISSIONS = 2 };
enum { PERMISSION_RIGHT = 1, PERMISSION_KEY = 2, PERMISSION_RANGE_END = 3 };
enum { USER_NAME = 1, USER_PASSWORD = 2, USER_ROLES = 3, USER_LOGINS_FROM = 4 };

/* Far above any real count, and low enough that the auth revision cannot wrap around to 0. */
#define CHANGES_MAX ((uint64_t)INT64_MAX)

static void encode_role(struct buf *out, const struct auth_role *r)
{
    size_t role = wire_open(out, TABLE_ROLES);

    wire_text(out, ROLE_NAME, r->name);
    for (size_t i = 0; i < r->count; i++) {
        size_t permission = wire_open(out, ROLE_PERMISSIONS);
        wire_uint(out, PERMISSION_RIGHT, r->permissions[i].right);
        wire_bytes(out, PERMISSION_KEY, r->permissions[i].key);
        wire_bytes(out, PERMISSION_RANGE_END, r->permissions[i].range_end);
        wire_close(out, permission);
    }
    wire_close(out, role);
}

static void encode_user(struct buf *out, const struct auth_user *u)
{
    size_t user = wire_open(out, TABLE_USERS);

    wire_text(out, USER_NAME, u->name);
    wire_text(out, USER_PASSWORD, u->password);
    for (size_t i = 0; i < u->role_count; i++)
        wire_text(out, USER_ROLES, u->roles[i]);
    wire_uint(out, USER_LOGINS_FROM, u->logins_from);
    wire_close(out, user);
}

void auth_encode(const struct auth *a, struct buf *out)
{
    wire_bool(out, TABLE_IS_ON, a->is_on);
    wire_uint(out, TABLE_CHANGES, a->changes);
    for (size_t i = 0; i < a->role_count; i++)
        encode_role(out, a->roles[i]);
    for (size_t i = 0; i < a->user_count; i++)
        encode_user(out, a->users[i]);
}

static enum status decode_role(struct auth *a, const Raftfs__State__Role *message)
{
    struct slice name = slice_of_text(message->name);

    RETURN_IF_ERROR(auth_add_role(a, name));
    for (size_t i = 0; i < message->n_permissions; i++) {
        const Raftfs__State__Permission *p = message->permissions[i];
        RETURN_IF_ERROR(auth_grant(a, name,
                                   &(struct auth_permission){(enum auth_right)p->right, slice_of(p->key.data, p->key.len),
                                                             slice_of(p->range_end.data, p->range_end.len)}));
    }
    return ST_OK;
}

static enum status decode_user(struct auth *a, const Raftfs__State__User *message)
{
    struct slice name = slice_of_text(message->name);

    RETURN_IF_ERROR(auth_add_user(a, name, slice_of_text(message->password)));
    for (size_t i = 0; i < message->n_roles; i++)
        RETURN_IF_ERROR(auth_grant_role(a, name, slice_of_text(message->roles[i])));
    auth_set_logins_from(a, name, message->logins_from);
    return ST_OK;
}

static enum status decode_table(struct auth *a, const Raftfs__State__AuthTable *table)
{
    if (table->auth_changes > CHANGES_MAX)
        return ST_CORRUPT;
    for (size_t i = 0; i < table->n_roles; i++)
        RETURN_IF_ERROR(decode_role(a, table->roles[i]));
    for (size_t i = 0; i < table->n_users; i++)
        RETURN_IF_ERROR(decode_user(a, table->users[i]));
    if (table->auth_is_on)
        RETURN_IF_ERROR(auth_enable(a));
    a->changes = table->auth_changes;
    return ST_OK;
}

enum status auth_decode(struct auth *a, struct slice bytes)
{
    Raftfs__State__AuthTable *table = raftfs__state__auth_table__unpack(NULL, bytes.len, bytes.data);
    CLEANUP(auth_fini) struct auth decoded = {0};
    enum status st;

    if (!table)
        return ST_CORRUPT;
    st = decode_table(&decoded, table);
    raftfs__state__auth_table__free_unpacked(table, NULL);
    if (st != ST_OK)
        return ST_CORRUPT;
    auth_fini(a);
    *a = TAKE(decoded);
    return ST_OK;
}
