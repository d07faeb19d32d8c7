/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the work of others that a publication would discard: commits, publications without a commit, edits, and access to the top
 * directory. The checks run again after each conflict and each wait for the lock, and print each warning once. The calls block.
 */
#ifndef CTL_CONFIG_PUBLISH_CHECKS_H
#define CTL_CONFIG_PUBLISH_CHECKS_H

#include "ctl/tree/changes.h"
#include "ctl/tree/chmod.h"
#include "ctl/tree/listing.h"

/* Initialize the private fields with zeros. */
struct publish_checks {
    struct client *client;
    const char *source, *commit; /* the local directory, and the ID from --git */
    bool is_ff_only;
    /* Private: */
    int64_t compared_rev;   /* the live publication whose commit was checked last */
    struct buf named_edits; /* in the last warning */
    bool has_named_mode;
};

void publish_checks_fini(struct publish_checks *k);
/* Warns if the commit lacks the live one, or fails with is_ff_only. `ch` was computed from `current`. */
enum status publish_check_commit(struct publish_checks *k, const struct listing *current, const struct changes *ch,
                                 struct error *ret_error) MUST_CHECK;
/* Warns of the edits that the changes overwrite. Returns whether the directory has any edits. */
bool publish_check_edits(struct publish_checks *k, const struct listing *current, const struct changes *ch);
/* Warns if the group or others can no longer read or enter the top directory, unless the rules of --chmod take that away. */
void publish_check_top_mode(struct publish_checks *k, const struct listing *current, const struct tree *t, const struct chmod_rules *rules);

#endif
