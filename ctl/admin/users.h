/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Store users with rights on prefixes. The rights of user NAME are the permissions of its own role, "user:NAME". The calls block, and need
 * the root role if authentication is enabled. grants.h adds users and rights.
 */
#ifndef CTL_ADMIN_USERS_H
#define CTL_ADMIN_USERS_H

#include "ctl/client/client.h"
#include "proto/auth.pb-c.h"

#define USER_ADMIN_ROLE "root"
#define USER_OWN_ROLE_PREFIX "user:"
#define USER_MISSING_FORMAT "there is no user \"%s\"; see raftctl user list"
#define GROUP_MISSING_FORMAT "there is no machine group \"%s\"; raftctl invite --uses creates one"

struct user_spec {
    const char *name;
    const char *password; /* of a new user; NULL: it authenticates by certificate only. An existing user keeps its password */
    struct slice prefix;  /* a key prefix that ends with '/' (path_to_prefix); empty: grant none */
    bool has_commas;      /* `prefix` is a list of prefixes with commas between them, as in an invitation */
    bool is_read_only;    /* on the prefix */
    bool is_admin;        /* grant the root role, instead of other rights */
    const char *group;    /* not NULL: the rights are those of the role "group:GROUP:r:PREFIX" or "group:GROUP:rw:PREFIX" */
};

/* A full store accepts no key that denies a name, but it accepts roles. An empty role then replaces that key. Safe to repeat. */
enum status user_defer_denial(struct client *c, const char *name, struct error *ret_error) MUST_CHECK;
/* Replaces those roles by the keys, which a rotation of the CA frees. Safe to repeat. */
enum status users_finish_denials(struct client *c, struct error *ret_error) MUST_CHECK;
/* Fails with ST_USER_EXISTS if a new user must not have this name, because the certificates of a removed one would work again. */
enum status user_check_name(struct client *c, const char *name, struct error *ret_error) MUST_CHECK;
/* `role` is NULL for a user without a role, and `permission` for a role without one, such as the root role. */
typedef void (*user_right_fn)(void *arg, const char *role, const Authpb__Permission *permission);
/* Calls fn for each right of the user, who may ask for its own. Fails with ST_USER_NOT_FOUND. */
enum status user_list_rights(struct client *c, const char *name, user_right_fn fn, void *arg, struct error *ret_error) MUST_CHECK;
/* Works as user_list_rights for all users. During each call of fn, *current_user is the user's name. */
enum status users_list_rights(struct client *c, const char **current_user, user_right_fn fn, void *arg, struct error *ret_error) MUST_CHECK;
enum status user_is_in_group(struct client *c, const struct user_spec *spec, bool *ret_is, struct error *ret_error) MUST_CHECK;
/* Returns st. If that is ST_USER_NOT_FOUND, the error names the user. */
enum status user_explain_missing(enum status st, const char *name, struct error *ret_error) MUST_CHECK;
enum status user_exists(struct client *c, const char *name, bool *ret_exists, struct error *ret_error) MUST_CHECK;
enum status user_set_password(struct client *c, const char *name, const char *password, struct error *ret_error) MUST_CHECK;
/* Deletes the user and its own role. Fails with ST_USER_NOT_FOUND. */
enum status user_remove(struct client *c, const char *name, struct error *ret_error) MUST_CHECK;

/* A missing role has no rights, and deleting it succeeds. */
enum status role_list_rights(struct client *c, const char *role, user_right_fn fn, void *arg, struct error *ret_error) MUST_CHECK;
enum status role_delete(struct client *c, const char *role, struct error *ret_error) MUST_CHECK;
/* Replaces the role's right on the same range. */
enum status role_grant_range(struct client *c, const char *role, struct slice key, struct slice end, bool is_read_only,
                             struct error *ret_error) MUST_CHECK;
enum status role_revoke_range(struct client *c, const char *role, struct slice key, struct slice end, struct error *ret_error) MUST_CHECK;
/* A group has one role for each set of rights that it was invited with. */
void role_name_for_group(const struct user_spec *spec, struct buf *role);
/* Fails with ST_NAME_TOO_LONG if raftd would refuse that name. */
enum status role_check_group_length(const struct user_spec *spec, struct error *ret_error) MUST_CHECK;
/* Appends the roles of a group, each followed by a NUL. */
enum status role_list_for_group(struct client *c, const char *group, struct buf *roles, struct error *ret_error) MUST_CHECK;

enum status users_are_enforced(struct client *c, bool *ret_enforced, struct error *ret_error) MUST_CHECK;
/* Enables authentication, which needs the user root with the root role. Succeeds if it is already enabled. */
enum status users_enforce(struct client *c, struct error *ret_error) MUST_CHECK;

#endif
