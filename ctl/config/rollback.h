/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Automatic rollback for raftctl publish --confirm. The publication stores a transaction that undoes it under a rollback key
 * (proto/pending.h). The cluster runs that transaction at the deadline, unless raftctl confirm has deleted the key.
 */
#ifndef CTL_CONFIG_ROLLBACK_H
#define CTL_CONFIG_ROLLBACK_H

#include "ctl/client/staged_commit.h"
#include "ctl/client/txn_batch.h"
#include "ctl/config/tree_diff.h"

/* Fails with ST_BAD_ARGUMENT unless all members support rollbacks. `current` is the result of any read from the store. */
enum status rollback_check_supported(struct client *c, const struct key_set *current, struct error *ret_error) MUST_CHECK;
/* Reads the rollback keys of this directory and those below it. */
enum status rollback_read_pending(struct client *c, struct slice prefix, struct key_set *k, struct error *ret_error) MUST_CHECK;
/*
 * Fails with ST_BUSY if a publication is unconfirmed in this directory, below it or above it. *ret_top points into prefix and is the
 * highest directory that the user may read. A publication that was completely reverted or overwritten does not count: its rollback is
 * deleted, unless is_dry_run.
 */
enum status rollback_check_none_pending(struct client *c, struct slice prefix, bool is_dry_run, struct slice *ret_top,
                                        struct error *ret_error) MUST_CHECK;

/* Adds conditions that repeat that check at commit time: one for prefix, and one for each parent up to top. */
void rollback_add_conditions(struct txn_batch *c, struct slice prefix, struct slice top);
/* Adds the rollback key, due after `seconds`. `current` is what d was computed from. ST_TOO_MANY_OPS: too large for a transaction. */
enum status rollback_add(struct txn_batch *c, struct slice prefix, int64_t seconds, const struct tree_diff *d,
                         const struct key_set *current, struct error *ret_error) MUST_CHECK;
/* Adds the same conditions to a staged commit, and the rollback unless `seconds` is 0. */
void rollback_stage(struct staged_commit *s, struct slice top, int64_t seconds, const struct tree_diff *d, const struct key_set *current);
/* Deletes the staged rollback of a rollback key that has been deleted, if it has one. */
void rollback_discard(struct client *c, const Mvccpb__KeyValue *pending);

#endif
