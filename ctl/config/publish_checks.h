/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the work of others that a publication would discard: commits, publications without a commit, and edits. The checks run again
 * after each conflict and each wait for the lock, and print each warning once. The calls block.
 */
#ifndef CTL_CONFIG_PUBLISH_CHECKS_H
#define CTL_CONFIG_PUBLISH_CHECKS_H

#include "ctl/tree/changes.h"
#include "ctl/tree/listing.h"

/* Which commits are refused. */
enum commit_policy {
    REFUSE_NONE,
    REFUSE_OUTDATED, /* those that are older than the live one, in a clone that lacks it */
    REFUSE_UNMERGED, /* those that do not contain the live one: --ff-only */
};

/* Initialize the private fields with zeros. */
struct publish_checks {
    struct client *client;
    const char *source, *commit; /* the local directory, and the ID from --git */
    int64_t commit_time_s;
    enum commit_policy policy;
    /* Private: */
    int64_t compared_rev;   /* the live publication whose commit was checked last */
    struct buf named_edits; /* in the last warning */
};

void publish_checks_fini(struct publish_checks *k);
/* Warns if the commit lacks the live one, or fails as the policy says. `ch` was computed from `current`. */
enum status publish_check_commit(struct publish_checks *k, const struct listing *current, const struct changes *ch,
                                 struct error *ret_error) MUST_CHECK;
/* Warns of the edits that the changes overwrite. Returns whether the directory has any edits. */
bool publish_check_edits(struct publish_checks *k, const struct listing *current, const struct changes *ch);

#endif
