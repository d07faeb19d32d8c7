/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Role-based access control with etcd's rules and error codes. Users have roles, and roles have permissions on key ranges. The state
 * changes only through the Raft log, so it is identical on every member. This module does no I/O.
 *
 * Changes to users and roles increment the auth revision. A request carries the auth revision at which it was authenticated
 * (common/principal.h) and is authorized again when it is applied. If the revision has changed in between, the request is rejected and
 * the client retries.
 *
 * raftfs adds the access rules of proto/reserved.h: a permission on a file or directory also covers the reserved keys that are about it,
 * and every user may read lease names.
 *
 * A zeroed struct auth is valid: authentication is disabled and there are no users. Returned pointers are valid until the next change.
 */
#ifndef AUTH_AUTH_H
#define AUTH_AUTH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/principal.h"
#include "common/status.h"
#include "mvcc/mvcc.h"

#define AUTH_ROOT "root" /* the superuser, and the role that grants all permissions */

/* The values are etcd's and are stored on disk. */
enum auth_right { AUTH_READ = 0, AUTH_WRITE = 1, AUTH_READ_WRITE = 2 };

struct auth_permission {
    enum auth_right right;
    struct slice key, range_end; /* etcd's range convention (mvcc_span_of); a stored key is followed by a NUL */
};

struct auth_role {
    char *name;
    struct auth_permission *permissions; /* sorted by key */
    size_t count, cap;
};

struct auth_user {
    char *name;
    char *password; /* bcrypt hash; empty if the user can authenticate only with a certificate */
    char **roles;   /* sorted */
    size_t role_count, role_cap;
    uint64_t logins_from;           /* the oldest auth revision whose logins are valid; 0: only the current one */
    struct permission_cache *cache; /* the merged permissions of all roles, computed on demand */
};

struct auth {
    bool is_on;
    uint64_t changes;
    struct auth_user **users; /* sorted by name */
    struct auth_role **roles; /* sorted by name */
    size_t user_count, user_cap, role_count, role_cap;
    size_t bytes; /* approximate memory use, at most AUTH_BYTES_MAX */
};

static inline bool auth_is_on(const struct auth *a)
{
    return a->is_on;
}

/* Returns the auth revision, which is never 0. */
static inline uint64_t auth_revision(const struct auth *a)
{
    return a->changes + 1;
}

/* Look up a user or role by name. Return NULL if it does not exist. */
const struct auth_user *auth_find_user(const struct auth *a, struct slice name);
const struct auth_role *auth_find_role(const struct auth *a, struct slice name);
bool auth_user_has_role(const struct auth_user *u, struct slice role);
/* Returns a number that changes with the user's password, or 0 if the user has no password or does not exist. */
uint64_t auth_password_fingerprint(const struct auth *a, struct slice user);

/*
 * A login is a token, or a request that a member has admitted, with the auth revision of its time. As in etcd, every change ends all
 * logins, unless auth_keep_logins precedes it. Then a login ends only with its user, with a password change or with authentication.
 */
void auth_keep_logins(struct auth *a);
bool auth_login_has_ended(const struct auth *a, struct slice user, uint64_t revision);

/* ---- authorization: every check returns ST_OK while authentication is disabled ---- */

/*
 * Checks that the principal has the right on every key of the span. Fails with ST_USER_EMPTY (not authenticated), ST_AUTH_OLD_REVISION
 * or ST_PERMISSION_DENIED.
 */
enum status auth_authorize(const struct auth *a, const struct principal *principal, enum auth_right right,
                           const struct mvcc_span *span) MUST_CHECK;
/* Checks as auth_authorize does, but by the rules of a cluster version. The state machine must use this one. */
enum status auth_authorize_at(const struct auth *a, const struct principal *principal, enum auth_right right, const struct mvcc_span *span,
                              unsigned level) MUST_CHECK;
/* Returns whether the user's roles grant anything. */
bool auth_has_permissions(const struct auth *a, const struct auth_user *u);
/*
 * Checks one key, for callers that walk many keys in order. On success, all following keys below *ret_end are permitted too; an empty
 * *ret_end means all following keys. *ret_end is valid until the next change.
 */
enum status auth_authorize_from(const struct auth *a, const struct principal *principal, enum auth_right right, struct slice key,
                                unsigned level, struct slice *ret_end) MUST_CHECK;
/* Checks that the principal has the root role. Fails with ST_USER_EMPTY, ST_USER_NOT_FOUND or ST_PERMISSION_DENIED. */
enum status auth_authorize_admin(const struct auth *a, const struct principal *principal) MUST_CHECK;
/* Checks that the principal names a user, existing or not. Fails with ST_USER_EMPTY. */
enum status auth_require_identity(const struct auth *a, const struct principal *principal) MUST_CHECK;
/*
 * Checks that the user exists and that the auth revision has not changed since authentication. Fails like auth_authorize.
 * Use it only to admit requests. The two checks above ignore the auth revision, and applying a command must not add this check,
 * because members that run older releases have to reach the same result.
 */
enum status auth_require_current_user(const struct auth *a, const struct principal *principal) MUST_CHECK;

/* ---- changes: a failed call changes nothing; ST_LIMIT means that AUTH_BYTES_MAX would be exceeded ---- */

/* Fails with ST_NO_ROOT_USER or ST_NO_ROOT_ROLE. */
enum status auth_enable(struct auth *a) MUST_CHECK;
void auth_disable(struct auth *a);

/* Fails with ST_USER_EMPTY, ST_USER_EXISTS, ST_NAME_TOO_LONG or ST_BAD_ARGUMENT (the name is not UTF-8 or contains a NUL). */
enum status auth_add_user(struct auth *a, struct slice name, struct slice password) MUST_CHECK;
/* Fails with ST_USER_NOT_FOUND, or ST_BAD_AUTH_MANAGEMENT for root while authentication is enabled. */
enum status auth_delete_user(struct auth *a, struct slice name) MUST_CHECK;
/* Replaces the password hash. A user that was created without a password stays without one. Fails with ST_USER_NOT_FOUND. */
enum status auth_set_password(struct auth *a, struct slice name, struct slice password) MUST_CHECK;
/* Fails with ST_USER_NOT_FOUND or ST_ROLE_NOT_FOUND. */
enum status auth_grant_role(struct auth *a, struct slice user, struct slice role) MUST_CHECK;
/* Fails with ST_BAD_AUTH_MANAGEMENT, ST_USER_NOT_FOUND or ST_ROLE_NOT_GRANTED. */
enum status auth_revoke_role(struct auth *a, struct slice user, struct slice role) MUST_CHECK;

/* Fails with ST_ROLE_EMPTY or ST_ROLE_EXISTS. The name is validated like a user name. */
enum status auth_add_role(struct auth *a, struct slice name) MUST_CHECK;
/* Deletes the role and revokes it from all users. Fails with ST_BAD_AUTH_MANAGEMENT or ST_ROLE_NOT_FOUND. */
enum status auth_delete_role(struct auth *a, struct slice name) MUST_CHECK;
/* Adds a permission, or replaces the one for the same range. Fails with ST_BAD_AUTH_MANAGEMENT (empty range) or ST_ROLE_NOT_FOUND. */
enum status auth_grant(struct auth *a, struct slice role, const struct auth_permission *permission) MUST_CHECK;
/* Removes the permission for exactly this range, not those inside it. Fails with ST_ROLE_NOT_FOUND or ST_PERMISSION_NOT_GRANTED. */
enum status auth_revoke(struct auth *a, struct slice role, struct slice key, struct slice range_end) MUST_CHECK;

/* ---- serialization as raftfs.state.AuthTable; auth_encode appends to out ---- */

void auth_encode(const struct auth *a, struct buf *out);
/* Replaces the state with the decoded one. Fails with ST_CORRUPT and then changes nothing. */
enum status auth_decode(struct auth *a, struct slice bytes) MUST_CHECK;
void auth_fini(struct auth *a);

#endif
