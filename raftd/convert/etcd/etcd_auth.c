/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/convert/etcd/etcd_auth.h"

#include "auth/password.h"
#include "common/cleanup.h"
#include "common/limits.h"
#include "proto/arena.h"
#include "proto/etcd_backend.pb-c.h"
#include "proto/wire.h"
#include "raftd/convert/etcd/etcd_schema.h"

#define SHOWN_NAME_BYTES_MAX 64
#define HASH_VARIANT_AT 2 /* the letter in "$2a$" */

/* Field numbers of proto/etcd_backend.proto and proto/permission.proto. */
enum { USER_NAME = 1, USER_PASSWORD = 2, USER_ROLES = 3, USER_OPTIONS = 4, OPTIONS_NO_PASSWORD = 1 };
enum { ROLE_NAME = 1, ROLE_PERMISSIONS = 2, PERMISSION_TYPE = 1, PERMISSION_KEY = 2, PERMISSION_RANGE_END = 3 };

/* Copies a bcrypt hash as the variant "$2b$", with which raftd accepts every password that etcd accepts (auth/password.h). */
static bool copy_as_2b(struct slice hash, char ret_hash[PASSWORD_HASH_BYTES])
{
    if (hash.len != PASSWORD_HASH_BYTES - 1 || !slice_has_prefix(hash, slice_of_text("$2")))
        return false;
    if (memchr(hash.data, 0, hash.len) || !slice_is_utf8(hash))
        return false;
    *put_bytes((uint8_t *)ret_hash, hash.data, hash.len) = 0;
    ret_hash[HASH_VARIANT_AT] = 'b';
    return true;
}

/* ---- reading ---- */

struct auth_reader {
    struct auth *auth;
    struct arena arena;
    bool is_enabled;
    uint64_t revision, dropped;
};

static enum status explain(enum status st, const char *kind, struct slice name, struct error *ret_error)
{
    int len = name.len < SHOWN_NAME_BYTES_MAX ? (int)name.len : SHOWN_NAME_BYTES_MAX;

    if (st == ST_OK)
        return ST_OK;
    if (st == ST_LIMIT)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the users and roles exceed raftd's limit of %u bytes; delete some in etcd and save a new snapshot",
                         AUTH_BYTES_MAX);
    if (st == ST_NAME_TOO_LONG || st == ST_BAD_ARGUMENT)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "the name of %s \"%.*s\" is longer than %u bytes, is not UTF-8, or contains a NUL; replace the %s in etcd and "
                         "save a new snapshot",
                         kind, len, (const char *)name.data, PRINCIPAL_NAME_BYTES_MAX, kind);
    return error_set(ret_error, ST_CORRUPT, "%s \"%.*s\" is malformed", kind, len, (const char *)name.data);
}

/* etcd can list one range twice and then grants both rights, whereas auth_grant would keep only the last. */
static enum auth_right merge_rights(const struct auth_role *role, const struct auth_permission *p)
{
    for (size_t i = 0; i < role->count; i++)
        if (role->permissions[i].right != p->right && slice_equal(role->permissions[i].key, p->key) &&
            slice_equal(role->permissions[i].range_end, p->range_end))
            return AUTH_READ_WRITE;
    return p->right;
}

static enum status add_permission(struct auth_reader *r, struct slice role, const Authpb__Permission *message)
{
    struct auth_permission p = {(enum auth_right)message->permtype, slice_of(message->key.data, message->key.len),
                                slice_of(message->range_end.data, message->range_end.len)};
    enum status st;

    if ((unsigned)p.right > AUTH_READ_WRITE)
        return ST_CORRUPT;
    if (!p.key.len && p.range_end.len) /* etcd 3.4 accepts an empty start; no key is lower than one NUL */
        p.key = slice_of("", 1);
    p.right = merge_rights(auth_find_role(r->auth, role), &p);
    st = auth_grant(r->auth, role, &p);
    r->dropped += st == ST_BAD_AUTH_MANAGEMENT;
    return st == ST_BAD_AUTH_MANAGEMENT ? ST_OK : st;
}

static enum status on_role(void *arg, struct slice name, struct slice value, struct error *ret_error)
{
    struct auth_reader *r = arg;
    Raftfs__Etcd__Role *role = value.len <= AUTH_BYTES_MAX ? raftfs__etcd__role__unpack(&r->arena.allocator, value.len, value.data) : NULL;
    enum status st = value.len > AUTH_BYTES_MAX ? ST_LIMIT : ST_CORRUPT;

    if (role && slice_equal(name, slice_of(role->name.data, role->name.len)))
        st = auth_add_role(r->auth, name);
    for (size_t i = 0; st == ST_OK && i < role->n_permissions; i++)
        st = add_permission(r, name, role->permissions[i]);
    arena_reset(&r->arena);
    return explain(st, "role", name, ret_error);
}

static enum status add_user(struct auth_reader *r, struct slice name, const Raftfs__Etcd__User *user)
{
    char hash[PASSWORD_HASH_BYTES];
    const char *password = copy_as_2b(slice_of(user->password.data, user->password.len), hash) ? hash : PASSWORD_LOCKED;

    RETURN_IF_ERROR(auth_add_user(r->auth, name, slice_of_text(user->options && user->options->no_password ? "" : password)));
    for (size_t i = 0; i < user->n_roles; i++) {
        enum status st = auth_grant_role(r->auth, name, slice_of(user->roles[i].data, user->roles[i].len));

        if (st == ST_ROLE_NOT_FOUND)
            r->dropped++;
        else if (st != ST_OK)
            return st;
    }
    return ST_OK;
}

static enum status on_user(void *arg, struct slice name, struct slice value, struct error *ret_error)
{
    struct auth_reader *r = arg;
    Raftfs__Etcd__User *user = value.len <= AUTH_BYTES_MAX ? raftfs__etcd__user__unpack(&r->arena.allocator, value.len, value.data) : NULL;
    enum status st = value.len > AUTH_BYTES_MAX ? ST_LIMIT : ST_CORRUPT;

    if (user && slice_equal(name, slice_of(user->name.data, user->name.len)))
        st = add_user(r, name, user);
    arena_reset(&r->arena);
    return explain(st, "user", name, ret_error);
}

/* etcd takes anything but 1 for "disabled". A corrupt flag must not turn authentication off, so this is stricter. */
static enum status on_setting(void *arg, struct slice name, struct slice value, struct error *ret_error)
{
    struct auth_reader *r = arg;

    if (slice_is(name, ETCD_AUTH_ENABLED) && value.len == 1 && value.data[0] <= 1)
        r->is_enabled = value.data[0];
    else if (slice_is(name, ETCD_AUTH_REVISION) && value.len == 8 && get_be64(value.data) <= ETCD_REVISION_MAX)
        r->revision = get_be64(value.data);
    else
        return explain(ST_CORRUPT, "authentication setting", name, ret_error);
    return ST_OK;
}

static void auth_reader_fini(struct auth_reader *r)
{
    arena_fini(&r->arena);
}

enum status etcd_auth_read(struct bolt_reader *bolt, struct auth *auth, uint64_t *ret_dropped, struct error *ret_error)
{
    CLEANUP(auth_reader_fini) struct auth_reader r = {.auth = auth};

    arena_init(&r.arena);
    RETURN_IF_ERROR(bolt_reader_walk(bolt, ETCD_BUCKET_AUTH, on_setting, &r, ret_error));
    RETURN_IF_ERROR(bolt_reader_walk(bolt, ETCD_BUCKET_ROLES, on_role, &r, ret_error));
    RETURN_IF_ERROR(bolt_reader_walk(bolt, ETCD_BUCKET_USERS, on_user, &r, ret_error));
    if (r.is_enabled && auth_enable(auth) != ST_OK)
        return error_set(ret_error, ST_CORRUPT, "authentication is enabled, but there is no user root with the role root");
    auth->changes = r.revision ? r.revision - 1 : 0; /* JSON web tokens carry the auth revision */
    *ret_dropped = r.dropped;
    return ST_OK;
}

/* ---- writing ---- */

/* Returns whether the hash matches no password in raftd. A "$2a$" hash of the empty password is such a lock, but would open in etcd. */
static bool is_locked(const char *password)
{
    char hash[PASSWORD_HASH_BYTES];

    if (!copy_as_2b(slice_of_text(password), hash))
        return true;
    return password[HASH_VARIANT_AT] == 'a' && password_matches(slice_of_text(""), slice_of_text(hash), BCRYPT_COST_MIN);
}

static void encode_user(const struct auth_user *u, struct buf *out)
{
    wire_text(out, USER_NAME, u->name);
    wire_text(out, USER_PASSWORD, is_locked(u->password) ? "" : u->password);
    for (size_t i = 0; i < u->role_count; i++)
        wire_text(out, USER_ROLES, u->roles[i]);
    wire_message(out, USER_OPTIONS, wire_uint_len(OPTIONS_NO_PASSWORD, !*u->password));
    wire_bool(out, OPTIONS_NO_PASSWORD, !*u->password);
}

static void encode_role(const struct auth_role *r, struct buf *out)
{
    wire_text(out, ROLE_NAME, r->name);
    for (size_t i = 0; i < r->count; i++) {
        size_t opened = wire_open(out, ROLE_PERMISSIONS);

        wire_uint(out, PERMISSION_TYPE, r->permissions[i].right);
        wire_bytes(out, PERMISSION_KEY, r->permissions[i].key);
        wire_bytes(out, PERMISSION_RANGE_END, r->permissions[i].range_end);
        wire_close(out, opened);
    }
}

void etcd_auth_write(struct bolt_writer *w, const struct auth *auth)
{
    uint8_t is_enabled = auth_is_on(auth), revision[8];
    CLEANUP(buf_fini) struct buf value = {0};

    put_be64(revision, auth_revision(auth));
    bolt_writer_begin_bucket(w, ETCD_BUCKET_AUTH);
    bolt_writer_put(w, slice_of_text(ETCD_AUTH_ENABLED), slice_of(&is_enabled, 1));
    bolt_writer_put(w, slice_of_text(ETCD_AUTH_REVISION), slice_of(revision, sizeof revision));
    bolt_writer_begin_bucket(w, ETCD_BUCKET_ROLES);
    for (size_t i = 0; i < auth->role_count; i++) {
        buf_clear(&value);
        encode_role(auth->roles[i], &value);
        bolt_writer_put(w, slice_of_text(auth->roles[i]->name), buf_slice(&value));
    }
    bolt_writer_begin_bucket(w, ETCD_BUCKET_USERS);
    for (size_t i = 0; i < auth->user_count; i++) {
        buf_clear(&value);
        encode_user(auth->users[i], &value);
        bolt_writer_put(w, slice_of_text(auth->users[i]->name), buf_slice(&value));
    }
}
