/* SPDX-License-Identifier: Apache-2.0 */
/* The rights that an invitation gives to a machine group. The calls block. */
#ifndef CTL_SETUP_CLUSTER_GROUP_RIGHTS_H
#define CTL_SETUP_CLUSTER_GROUP_RIGHTS_H

#include "ctl/admin/machine_group.h"
#include "ctl/admin/users.h"

/* Fails if the group exists and is restricted to prefixes. For an invitation that names no prefix, and so would give all keys. */
enum status group_rights_check_unrestricted(const struct machine_group *g, struct error *ret_error) MUST_CHECK;
/*
 * Prepares the role for an invitation, and writes the group's record. Names on standard error each right that is new to an existing group,
 * and each that new machines get besides those of `spec`. A group without machines and without an open invitation loses its earlier rights.
 */
enum status group_rights_set(struct machine_group *g, const struct user_spec *spec, bool has_open_invitation,
                             struct error *ret_error) MUST_CHECK;

#endif
