/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out what matters to a change in the parent directories that the user may not read. raftd lets a writer below a directory count
 * some of its keys (doc/formats/reserved-keys.md). etcd does not. The calls block.
 */
#ifndef CTL_ROLLOUT_HOSTS_HIDDEN_PARENTS_H
#define CTL_ROLLOUT_HOSTS_HIDDEN_PARENTS_H

#include "ctl/client/client.h"

/* Finds out whether any key starts with the prefix. raftd logs no denial of this request for a parent directory. */
enum status hidden_has_prefix(struct client *c, struct slice prefix, bool *ret_exists, struct error *ret_error) MUST_CHECK;
/* Warns of each directory above `top` that has a signature or an unconfirmed publication, which this user cannot examine. */
enum status hidden_warn(struct client *c, struct slice top, struct error *ret_error) MUST_CHECK;

#endif
