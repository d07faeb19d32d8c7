/* SPDX-License-Identifier: Apache-2.0 */
/* Undoes a revision, or all since one, with a new revision. raftctl revert and raftctl undo share it. */
#ifndef CTL_CONFIG_REVERT_H
#define CTL_CONFIG_REVERT_H

#include "ctl/rollout/records/edits.h"

struct revert_request {
    struct slice key; /* a file, or a directory with or without its trailing '/' */
    int64_t rev;
    bool is_to; /* undo all revisions after `rev`, and not that one */
    const char *message;
    int64_t wait_timeout_ns;
    bool is_forced, is_dry_run, waits;
    /* Only for undo, whose key is the prefix of a directory: */
    int64_t undone_rev;      /* the publication that must still be live; 0: this is a revert */
    const char *explanation; /* lines to print after the one with the revision */
    const char *warnings;    /* lines for standard error after those; may be NULL */
    /* Only for undo --edits, which leaves the live publication as it is, and fails with ST_BUSY if the files have changed again: */
    const struct edits *edits;
    const struct edit_base *base; /* only its files are reverted */
    const char *redo;             /* the line to print after the list of the discarded edits; NULL: print neither */
};

/* Commits the revert, prints its revision and, if requested, waits for the hosts. Blocks. */
enum status revert_run(const struct revert_request *q, struct client *c, struct error *ret_error) MUST_CHECK;

#endif
