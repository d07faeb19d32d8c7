/* SPDX-License-Identifier: Apache-2.0 */
/* Users, roles and permissions. etcd: server/auth/store.go */
#include "auth/auth.h"

#include <stdlib.h>
#include <string.h>

#include "auth/internal.h"
#include "common/cleanup.h"
#include "common/codec.h"
#include "common/limits.h"
#include "common/mem.h"

#define ENTRY_BYTES 64u /* approximate memory per user, role or permission, without its strings */

/* ---- arrays sorted by name ---- */

static const char *user_name(const void *list, size_t i)
{
    return ((struct auth_user *const *)list)[i]->name;
}

static const char *role_name(const void *list, size_t i)
{
    return ((struct auth_role *const *)list)[i]->name;
}

static const char *string_at(const void *list, size_t i)
{
    return ((char *const *)list)[i];
}

/* Returns the index of the name, or the index at which to insert it. */
static size_t lower_bound(const void *list, size_t count, const char *(*name_fn)(const void *list, size_t i), struct slice name,
                          bool *ret_found)
{
    size_t low = 0, high = count;

    *ret_found = false;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int c = slice_compare(slice_of_text(name_fn(list, middle)), name);
        if (c < 0)
            low = middle + 1;
        else
            high = middle;
        *ret_found |= c == 0;
    }
    return low;
}

/* Inserts a pointer into an array that has spare capacity. */
static void insert_at(void *list, size_t count, size_t at, void *item)
{
    void **items = list;

    memmove(&items[at + 1], &items[at], (count - at) * sizeof *items);
    items[at] = item;
}

static void remove_at(void *list, size_t count, size_t at)
{
    void **items = list;

    memmove(&items[at], &items[at + 1], (count - at - 1) * sizeof *items);
}

static struct auth_user *find_user(const struct auth *a, struct slice name)
{
    bool found;
    size_t at = lower_bound(a->users, a->user_count, user_name, name, &found);

    return found ? a->users[at] : NULL;
}

static struct auth_role *find_role(const struct auth *a, struct slice name)
{
    bool found;
    size_t at = lower_bound(a->roles, a->role_count, role_name, name, &found);

    return found ? a->roles[at] : NULL;
}

const struct auth_user *auth_find_user(const struct auth *a, struct slice name)
{
    return find_user(a, name);
}

const struct auth_role *auth_find_role(const struct auth *a, struct slice name)
{
    return find_role(a, name);
}

bool auth_user_has_role(const struct auth_user *u, struct slice role)
{
    bool found;

    lower_bound(u->roles, u->role_count, string_at, role, &found);
    return found;
}

uint64_t auth_password_fingerprint(const struct auth *a, struct slice user)
{
    const struct auth_user *u = auth_find_user(a, user);
    size_t len = u ? strlen(u->password) : 0;

    return len < 8 ? 0 : get_le64((const uint8_t *)u->password + len - 8); /* a bcrypt string ends with the hash */
}

void auth_keep_logins(struct auth *a)
{
    for (size_t i = 0; i < a->user_count; i++)
        if (!a->users[i]->logins_from)
            a->users[i]->logins_from = auth_revision(a);
}

void auth_set_logins_from(struct auth *a, struct slice user, uint64_t revision)
{
    find_user(a, user)->logins_from = revision;
}

bool auth_login_has_ended(const struct auth *a, struct slice user, uint64_t revision)
{
    const struct auth_user *u = revision < auth_revision(a) ? find_user(a, user) : NULL;

    return revision < (u && u->logins_from ? u->logins_from : auth_revision(a));
}

/* ---- helpers for all changes ---- */

static bool is_root(struct slice name)
{
    return slice_equal(name, slice_of_text(AUTH_ROOT));
}

static char *copy_text(struct slice s)
{
    char *copy = mem_alloc(s.len + 1);

    if (s.len)
        memcpy(copy, s.data, s.len);
    copy[s.len] = 0;
    return copy;
}

/* Charges bytes against AUTH_BYTES_MAX. Charges nothing if they do not fit. */
static enum status charge_bytes(struct auth *a, size_t bytes)
{
    if (bytes > AUTH_BYTES_MAX - a->bytes)
        return ST_LIMIT;
    a->bytes += bytes;
    return ST_OK;
}

static enum status check_name(struct slice name)
{
    if (name.len > PRINCIPAL_NAME_BYTES_MAX)
        return ST_NAME_TOO_LONG;
    return slice_is_utf8(name) && !memchr(name.data, 0, name.len) ? ST_OK : ST_BAD_ARGUMENT;
}

enum status auth_enable(struct auth *a)
{
    const struct auth_user *root = auth_find_user(a, slice_of_text(AUTH_ROOT));

    if (a->is_on)
        return ST_OK;
    if (!root)
        return ST_NO_ROOT_USER;
    if (!auth_user_has_role(root, slice_of_text(AUTH_ROOT)))
        return ST_NO_ROOT_ROLE;
    a->is_on = true;
    return ST_OK;
}

void auth_disable(struct auth *a)
{
    for (size_t i = 0; a->is_on && i < a->user_count; i++)
        a->users[i]->logins_from = 0;
    a->changes += a->is_on;
    a->is_on = false;
}

/* ---- users ---- */

static size_t user_bytes(size_t name_len, size_t password_len)
{
    return ENTRY_BYTES + name_len + password_len;
}

static void user_free(struct auth *a, struct auth_user *u)
{
    a->bytes -= user_bytes(strlen(u->name), strlen(u->password));
    for (size_t i = 0; i < u->role_count; i++) {
        a->bytes -= ENTRY_BYTES + strlen(u->roles[i]);
        free(u->roles[i]);
    }
    free(u->roles);
    free(u->name);
    free(u->password);
    permission_cache_free(u->cache);
    free(u);
}

enum status auth_add_user(struct auth *a, struct slice name, struct slice password)
{
    bool found;
    size_t at = lower_bound(a->users, a->user_count, user_name, name, &found);
    struct auth_user *u;

    if (!name.len)
        return ST_USER_EMPTY;
    if (found)
        return ST_USER_EXISTS;
    RETURN_IF_ERROR(check_name(name));
    RETURN_IF_ERROR(charge_bytes(a, user_bytes(name.len, password.len)));
    u = mem_zero(sizeof *u);
    u->name = copy_text(name);
    u->password = copy_text(password);
    u->cache = mem_zero(sizeof *u->cache);
    a->users = mem_grow(a->users, &a->user_cap, a->user_count + 1, sizeof(struct auth_user *));
    insert_at(a->users, a->user_count++, at, u);
    a->changes++;
    return ST_OK;
}

enum status auth_delete_user(struct auth *a, struct slice name)
{
    bool found;
    size_t at = lower_bound(a->users, a->user_count, user_name, name, &found);

    if (a->is_on && is_root(name))
        return ST_BAD_AUTH_MANAGEMENT;
    if (!found)
        return ST_USER_NOT_FOUND;
    user_free(a, a->users[at]);
    remove_at(a->users, a->user_count--, at);
    a->changes++;
    return ST_OK;
}

enum status auth_set_password(struct auth *a, struct slice name, struct slice password)
{
    struct auth_user *u = find_user(a, name);
    size_t old = u ? strlen(u->password) : 0;

    if (!u)
        return ST_USER_NOT_FOUND;
    if (old) {
        RETURN_IF_ERROR(charge_bytes(a, password.len));
        a->bytes -= old;
        free(u->password);
        u->password = copy_text(password);
    }
    u->logins_from = 0;
    a->changes++;
    return ST_OK;
}

enum status auth_grant_role(struct auth *a, struct slice user, struct slice role)
{
    struct auth_user *u = find_user(a, user);
    bool found;
    size_t at;

    if (!u)
        return ST_USER_NOT_FOUND;
    if (!is_root(role) && !find_role(a, role))
        return ST_ROLE_NOT_FOUND;
    at = lower_bound(u->roles, u->role_count, string_at, role, &found);
    if (found)
        return ST_OK;
    RETURN_IF_ERROR(charge_bytes(a, ENTRY_BYTES + role.len));
    u->roles = mem_grow(u->roles, &u->role_cap, u->role_count + 1, sizeof(char *));
    insert_at(u->roles, u->role_count++, at, copy_text(role));
    a->changes++;
    return ST_OK;
}

static bool remove_role(struct auth *a, struct auth_user *u, struct slice role)
{
    bool found;
    size_t at = lower_bound(u->roles, u->role_count, string_at, role, &found);

    if (!found)
        return false;
    a->bytes -= ENTRY_BYTES + role.len;
    free(u->roles[at]);
    remove_at(u->roles, u->role_count--, at);
    return true;
}

enum status auth_revoke_role(struct auth *a, struct slice user, struct slice role)
{
    struct auth_user *u = find_user(a, user);

    if (a->is_on && is_root(user) && is_root(role))
        return ST_BAD_AUTH_MANAGEMENT;
    if (!u)
        return ST_USER_NOT_FOUND;
    if (!remove_role(a, u, role))
        return ST_ROLE_NOT_GRANTED;
    a->changes++;
    return ST_OK;
}

/* ---- roles ---- */

static size_t permission_bytes(const struct auth_permission *p)
{
    return ENTRY_BYTES + p->key.len + p->range_end.len;
}

static void permission_fini(struct auth *a, struct auth_permission *p)
{
    a->bytes -= permission_bytes(p);
    free((void *)(uintptr_t)p->key.data); /* range_end shares the allocation */
}

static void role_free(struct auth *a, struct auth_role *r)
{
    a->bytes -= ENTRY_BYTES + strlen(r->name);
    for (size_t i = 0; i < r->count; i++)
        permission_fini(a, &r->permissions[i]);
    free(r->permissions);
    free(r->name);
    free(r);
}

enum status auth_add_role(struct auth *a, struct slice name)
{
    bool found;
    size_t at = lower_bound(a->roles, a->role_count, role_name, name, &found);
    struct auth_role *r;

    if (!name.len)
        return ST_ROLE_EMPTY;
    if (found)
        return ST_ROLE_EXISTS;
    RETURN_IF_ERROR(check_name(name));
    RETURN_IF_ERROR(charge_bytes(a, ENTRY_BYTES + name.len));
    r = mem_zero(sizeof *r);
    r->name = copy_text(name);
    a->roles = mem_grow(a->roles, &a->role_cap, a->role_count + 1, sizeof(struct auth_role *));
    insert_at(a->roles, a->role_count++, at, r);
    a->changes++;
    return ST_OK;
}

enum status auth_delete_role(struct auth *a, struct slice name)
{
    bool found;
    size_t at = lower_bound(a->roles, a->role_count, role_name, name, &found);

    if (a->is_on && is_root(name))
        return ST_BAD_AUTH_MANAGEMENT;
    if (!found)
        return ST_ROLE_NOT_FOUND;
    for (size_t i = 0; i < a->user_count; i++)
        remove_role(a, a->users[i], name);
    role_free(a, a->roles[at]);
    remove_at(a->roles, a->role_count--, at);
    a->changes++;
    return ST_OK;
}

/* ---- permissions ---- */

static bool permission_is_valid(const struct auth_permission *p)
{
    struct mvcc_span span = mvcc_span_of(p->key, p->range_end);

    return p->key.len && !mvcc_span_is_empty(&span) && (unsigned)p->right <= AUTH_READ_WRITE;
}

/* Finds the permission for exactly this range. *ret_at is its index, or the insertion index after others with the same key. */
static bool find_permission(const struct auth_role *r, struct slice key, struct slice range_end, size_t *ret_at)
{
    size_t i = 0;

    for (; i < r->count && slice_compare(r->permissions[i].key, key) <= 0; i++)
        if (slice_equal(r->permissions[i].key, key) && slice_equal(r->permissions[i].range_end, range_end))
            break;
    *ret_at = i;
    return i < r->count && slice_equal(r->permissions[i].key, key) && slice_equal(r->permissions[i].range_end, range_end);
}

static struct auth_permission copy_permission(const struct auth_permission *p)
{
    uint8_t *bytes = mem_zero(p->key.len + 1 + p->range_end.len + 1);

    memcpy(bytes, p->key.data, p->key.len);
    if (p->range_end.len)
        memcpy(bytes + p->key.len + 1, p->range_end.data, p->range_end.len);
    return (struct auth_permission){p->right, slice_of(bytes, p->key.len), slice_of(bytes + p->key.len + 1, p->range_end.len)};
}

enum status auth_grant(struct auth *a, struct slice role, const struct auth_permission *permission)
{
    struct auth_role *r = find_role(a, role);
    size_t at;

    if (!permission_is_valid(permission))
        return ST_BAD_AUTH_MANAGEMENT;
    if (!r)
        return ST_ROLE_NOT_FOUND;
    if (find_permission(r, permission->key, permission->range_end, &at)) {
        r->permissions[at].right = permission->right;
    } else {
        RETURN_IF_ERROR(charge_bytes(a, permission_bytes(permission)));
        r->permissions = mem_grow(r->permissions, &r->cap, r->count + 1, sizeof *r->permissions);
        memmove(&r->permissions[at + 1], &r->permissions[at], (r->count - at) * sizeof *r->permissions);
        r->permissions[at] = copy_permission(permission);
        r->count++;
    }
    a->changes++;
    return ST_OK;
}

enum status auth_revoke(struct auth *a, struct slice role, struct slice key, struct slice range_end)
{
    struct auth_role *r = find_role(a, role);
    size_t at;

    if (!r)
        return ST_ROLE_NOT_FOUND;
    if (!find_permission(r, key, range_end, &at))
        return ST_PERMISSION_NOT_GRANTED;
    permission_fini(a, &r->permissions[at]);
    memmove(&r->permissions[at], &r->permissions[at + 1], (--r->count - at) * sizeof *r->permissions);
    a->changes++;
    return ST_OK;
}

void auth_fini(struct auth *a)
{
    for (size_t i = 0; i < a->user_count; i++)
        user_free(a, a->users[i]);
    for (size_t i = 0; i < a->role_count; i++)
        role_free(a, a->roles[i]);
    free(a->users);
    free(a->roles);
    *a = (struct auth){0};
}
