/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds store users and their rights (users.h). The calls block, and need the root role if authentication is enabled. A call that exceeds a
 * limit of the store rolls back what it added.
 */
#ifndef CTL_ADMIN_GRANTS_H
#define CTL_ADMIN_GRANTS_H

#include "ctl/admin/users.h"

/* Fails with ST_NAME_TOO_LONG if the store would refuse the name of the user or of its own role. Only a long name costs a request. */
enum status user_check_length(struct client *c, const struct user_spec *spec, struct error *ret_error) MUST_CHECK;
/*
 * Creates the user if it is missing, and grants the rights. They replace the user's rights on the same prefix, and add to those on other
 * prefixes. They include the rollout reports of the prefix. Safe to repeat after an interruption.
 */
enum status user_ensure(struct client *c, const struct user_spec *spec, struct error *ret_error) MUST_CHECK;
/* Creates the role of a group, and adds the rights on a list of prefixes. user_ensure does not change that role. Ignores spec->name. */
enum status user_ensure_group(struct client *c, const struct user_spec *spec, struct error *ret_error) MUST_CHECK;
/*
 * Adds rights on spec->prefix to those of the user spec->name or, if it is set, to every role of spec->group. Takes no right away. Fails
 * with ST_USER_NOT_FOUND if there is no such user or group.
 */
enum status user_grant(struct client *c, const struct user_spec *spec, struct error *ret_error) MUST_CHECK;

#endif
