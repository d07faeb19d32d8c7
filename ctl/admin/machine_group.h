/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A machine group as the store has it: its record, its roles and its machines. A group that release 0.5.0 or 0.6.0 created has no record
 * until its next invitation. The calls block, and need the root role.
 */
#ifndef CTL_ADMIN_MACHINE_GROUP_H
#define CTL_ADMIN_MACHINE_GROUP_H

#include "ctl/certs/registry.h"

struct machine_group {
    const char *name;
    struct registry registry;
    const Raftfs__GroupRecord *record; /* may be NULL */
    struct buf roles;                  /* each name is followed by a NUL */
    struct buf users;                  /* of its machines, including those that are joining; each name is followed by a NUL */
    bool exists;
};

/* Call machine_group_fini even after a failure. It also accepts a group of zeros. */
enum status machine_group_read(struct machine_group *g, struct client *c, const char *name, struct error *ret_error) MUST_CHECK;
void machine_group_fini(struct machine_group *g);
enum status machine_group_delete_roles(const struct machine_group *g, struct error *ret_error) MUST_CHECK;
/* Returns whether the machine has got its name by joining the group with this key. */
bool machine_group_has_named(const char *group, const char *machine, const char *key_id);

#endif
