/* SPDX-License-Identifier: Apache-2.0 */
/* Relates store users to the hosts that raftctl rollout shows. The calls block. */
#ifndef CTL_ADMIN_USER_HOSTS_H
#define CTL_ADMIN_USER_HOSTS_H

#include "ctl/client/client.h"

/*
 * Deletes the reports that the users, or the voter `member`, have written at or below a prefix: they would fail every publish --wait.
 * NULs separate the users, and `member` may be NULL. A failure is only a warning, so that the caller goes on to withdraw access.
 */
void user_hosts_forget(struct client *c, struct slice prefix, struct slice users, const char *member);
/*
 * Puts the user of the machine or host `name` into the empty `user`, if there is one. Fails unless the name means exactly one machine that
 * only mounts.
 */
enum status user_hosts_find_machine(struct client *c, const char *name, struct buf *user, struct error *ret_error) MUST_CHECK;

#endif
