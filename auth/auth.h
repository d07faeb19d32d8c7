/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who may do what: users have roles, and roles have permissions on keys. All of it comes from the log and is the same on every member; rules and results
 * are etcd's. While it is off everybody may do everything. Pure.
 *
 * Each change counts up the revision. A request carries the one by which it was let in (common/principal.h), and is judged again where it is applied:
 * what was let in before a change is refused there, and its client asks anew.
 *
 * Beside what is granted, rights on a file's key hold for what raftfs keeps of it elsewhere, and every user may see the names of leases (proto/attributes.h).
 *
 * A zeroed struct is valid: off, and nobody is known. Texts and users are valid until the next change.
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

#define AUTH_ROOT "root" /* the user who may everything, and the role that makes one */

/* etcd's numbers; stored. */
enum auth_right { AUTH_READ = 0, AUTH_WRITE = 1, AUTH_READ_WRITE = 2 };

struct auth_permission {
    enum auth_right right;
    struct slice key, range_end; /* as etcd has them (mvcc_span_of). Behind the key's bytes stands a NUL */
};

struct auth_role {
    char *name;
    struct auth_permission *permissions; /* in the order of their keys */
    size_t count, cap;
};

struct auth_user {
    char *name;
    char *password; /* bcrypt's text; empty: none is good, only a certificate proves this user */
    char **roles;   /* in order */
    size_t role_count, role_cap;
    struct auth_reach *reach; /* what the roles come to; made when it is asked for */
};

struct auth {
    bool is_on;
    uint64_t changes;
    struct auth_user **users; /* by name */
    struct auth_role **roles; /* likewise */
    size_t user_count, user_cap, role_count, role_cap;
    size_t bytes; /* of all that, about; AUTH_BYTES_MAX */
};

static inline bool auth_is_on(const struct auth *a)
{
    return a->is_on;
}

/* Never 0. */
static inline uint64_t auth_revision(const struct auth *a)
{
    return a->changes + 1;
}

/* NULL: there is none. */
const struct auth_user *auth_find_user(const struct auth *a, struct slice name);
const struct auth_role *auth_find_role(const struct auth *a, struct slice name);
bool auth_user_has_role(const struct auth_user *u, struct slice role);
/* Another number with each password that he gets. 0: he has none, or there is no such user. */
uint64_t auth_password_fingerprint(const struct auth *a, struct slice user);

/* ---- may he? All ST_OK while it is off ---- */

/* All of the span's keys? ST_USER_EMPTY: nobody has proved who he is; ST_AUTH_OLD_REVISION, ST_PERMISSION_DENIED. */
enum status auth_authorize(const struct auth *a, const struct principal *who, enum auth_right right, const struct mvcc_span *span) MUST_CHECK;
/*
 * For who has many keys in order: may he with this one? Then also with all behind it that are below *ret_end; empty: with all there are. Valid until the
 * next change.
 */
enum status auth_authorize_from(const struct auth *a, const struct principal *who, enum auth_right right, struct slice key,
                          struct slice *ret_end) MUST_CHECK;
/* Everything: does he have the role root? ST_USER_EMPTY, ST_USER_NOT_FOUND, ST_PERMISSION_DENIED. */
enum status auth_authorize_admin(const struct auth *a, const struct principal *who) MUST_CHECK;
/* Is he anybody at all? ST_USER_EMPTY. */
enum status auth_require_identity(const struct auth *a, const struct principal *who) MUST_CHECK;
/*
 * Is there such a user, and has nothing changed since he proved to be him? As auth_authorize. It is for who lets requests in: the two above say nothing of it,
 * and where commands are applied they must not, for members of older versions come to the same.
 */
enum status auth_require_current_user(const struct auth *a, const struct principal *who) MUST_CHECK;

/* ---- changes. What is refused changes nothing. ST_LIMIT: AUTH_BYTES_MAX ---- */

/* ST_NO_ROOT_USER, ST_NO_ROOT_ROLE */
enum status auth_enable(struct auth *a) MUST_CHECK;
void auth_disable(struct auth *a);

/* ST_USER_EMPTY, ST_USER_EXISTS; ST_BAD_ARGUMENT: the name is no text, ST_NAME_TOO_LONG */
enum status auth_add_user(struct auth *a, struct slice name, struct slice password) MUST_CHECK;
/* ST_BAD_AUTH_MANAGEMENT: it would leave nobody who may everything; ST_USER_NOT_FOUND */
enum status auth_delete_user(struct auth *a, struct slice name) MUST_CHECK;
/* A user without a password gets none. ST_USER_NOT_FOUND */
enum status auth_set_password(struct auth *a, struct slice name, struct slice password) MUST_CHECK;
/* ST_USER_NOT_FOUND, ST_ROLE_NOT_FOUND */
enum status auth_grant_role(struct auth *a, struct slice user, struct slice role) MUST_CHECK;
/* ST_BAD_AUTH_MANAGEMENT, ST_USER_NOT_FOUND, ST_ROLE_NOT_GRANTED */
enum status auth_revoke_role(struct auth *a, struct slice user, struct slice role) MUST_CHECK;

/* ST_ROLE_EMPTY, ST_ROLE_EXISTS; names as of users */
enum status auth_add_role(struct auth *a, struct slice name) MUST_CHECK;
/* Its users lose it, too. ST_BAD_AUTH_MANAGEMENT, ST_ROLE_NOT_FOUND */
enum status auth_delete_role(struct auth *a, struct slice name) MUST_CHECK;
/* In place of the one that the role has for the same keys. ST_BAD_AUTH_MANAGEMENT: it names no keys; ST_ROLE_NOT_FOUND */
enum status auth_grant(struct auth *a, struct slice role, const struct auth_permission *permission) MUST_CHECK;
/* Just this range, not what is inside. ST_ROLE_NOT_FOUND, ST_PERMISSION_NOT_GRANTED */
enum status auth_revoke(struct auth *a, struct slice role, struct slice key, struct slice range_end) MUST_CHECK;

/* ---- as raftfs.state.AuthTable, behind what stands in out ---- */

void auth_encode(const struct auth *a, struct buf *out);
/* In place of what is there. ST_CORRUPT: nothing has changed. */
enum status auth_decode(struct auth *a, struct slice bytes) MUST_CHECK;
void auth_fini(struct auth *a);

#endif
