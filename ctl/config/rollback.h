/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Automatic rollback for raftctl publish --confirm. The publication stores a transaction that undoes it under a rollback key
 * (proto/pending.h). The cluster runs that transaction at the deadline, unless raftctl confirm has deleted the key.
 */
#ifndef CTL_CONFIG_ROLLBACK_H
#define CTL_CONFIG_ROLLBACK_H

#include "ctl/tree/changes.h"

/* Fails with ST_BAD_ARGUMENT unless all members support rollbacks. `current` is the result of any read from the store. */
enum status rollback_check_supported(struct client *c, const struct key_set *current, struct error *ret_error) MUST_CHECK;
/* Reads the rollback keys of this directory and those below it. */
enum status rollback_read_pending(struct client *c, struct slice prefix, struct key_set *k, struct error *ret_error) MUST_CHECK;
/* Also reads those of its parents. It leaves out those that the user may not read, which are all above *ret_top. */
enum status rollback_read_overlapping(struct client *c, struct slice prefix, struct key_set *k, struct slice *ret_top,
                                      struct error *ret_error) MUST_CHECK;
/*
 * Keeps the rollbacks in `k` from changing a directory that has been reverted to `rev`. It cancels those of later publications in the
 * directory, and warns of those of its parents, which also concern other files.
 */
enum status rollback_supersede(struct client *c, struct slice prefix, const struct key_set *k, int64_t rev,
                               struct error *ret_error) MUST_CHECK;

struct pending_check {
    struct slice top; /* the highest directory that the user may read; it points into the prefix */
    int64_t rev;      /* at which the rollback keys were read */
};

/*
 * Fails with ST_BUSY if a publication is unconfirmed in this directory, below it or above it. A publication that was completely reverted
 * or overwritten does not count: its rollback is deleted, unless is_dry_run.
 */
enum status rollback_check_none_pending(struct client *c, struct slice prefix, bool is_dry_run, struct pending_check *ret_check,
                                        struct error *ret_error) MUST_CHECK;

/* Adds conditions that repeat that check at commit time: one for the directory, and one for each parent up to check->top. */
void rollback_add_conditions(struct changes *ch, const struct pending_check *check);
/* Deletes rollback keys, unless one has changed; then *ret_rev is 0. `prefix` is at or above their directories. */
enum status rollback_cancel(struct client *c, struct slice prefix, Mvccpb__KeyValue *const *pending, size_t count, bool is_dry_run,
                            int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Deletes the staged rollback of a rollback key that has been deleted, if it has one. */
void rollback_discard(struct client *c, const Mvccpb__KeyValue *pending);

#endif
