/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes a member or a user together with the certificates of its machine (proto/certificates.h). The calls block.
 *
 * The first step revokes the name's open invitation. The last one denies the machine's keys, and then deletes its record. So an
 * interrupted removal shows in raftctl status, and can be repeated. The reports of its syncs go with the user.
 * If no record has the user's keys, its name is denied instead. A cluster without such records loses only the member or the user.
 *
 * An administrator always remains: the last voter with the CA's key is not removed, and keys that another voter uses are not denied.
 */
#ifndef CTL_ADMIN_REMOVAL_H
#define CTL_ADMIN_REMOVAL_H

#include "ctl/admin/members.h"
#include "proto/certificates.pb-c.h"

enum status removal_remove_member(struct client *c, const char *name_or_id, struct error *ret_error) MUST_CHECK;
enum status removal_remove_user(struct client *c, const char *user, struct error *ret_error) MUST_CHECK;
/* Finishes an interrupted removal that has left a host's record without its user. A new user would make the host's keys work again. */
enum status removal_finish(struct client *c, const char *user, struct error *ret_error) MUST_CHECK;
/* Removes the user of that name or, if there is none, the user of that machine or host. Puts the user's name into the empty `user`. */
enum status removal_remove_named(struct client *c, const char *name, struct buf *user, struct error *ret_error) MUST_CHECK;
/* Removes the invitation, the roles, the machines and the record of a machine group, in that order. */
enum status removal_remove_group(struct client *c, const char *name, struct error *ret_error) MUST_CHECK;

/* Appends the name of the member's machine, if that has a record. */
enum status removal_find_machine(struct client *c, const struct member_set *m, const Etcdserverpb__Member *member, struct buf *out,
                                 struct error *ret_error) MUST_CHECK;
/* Gets the role of a machine, which is UNKNOWN without a record. */
enum status removal_get_role(struct client *c, const char *machine, Raftfs__MachineRecord__Role *ret_role,
                             struct error *ret_error) MUST_CHECK;
/* Denies the keys in a machine's record, if it has one, and says so on standard error. The record stays, with the role for a successor. */
enum status removal_deny_keys(struct client *c, const char *machine, struct error *ret_error) MUST_CHECK;
/* Says on standard error that a machine without a record keeps valid certificates. */
void removal_warn_of_unknown_keys(const char *machine);

#endif
