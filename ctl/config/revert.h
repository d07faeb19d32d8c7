/* SPDX-License-Identifier: Apache-2.0 */
/* Undoes the changes of a revision with a new revision, for raftctl revert and raftctl publish --wait. */
#ifndef CTL_CONFIG_REVERT_H
#define CTL_CONFIG_REVERT_H

#include "ctl/rollout/publication.h"
#include "ctl/tree/note.h"

struct revert_request {
    struct slice key; /* a file, or a directory with or without its trailing '/' */
    int64_t rev;
    bool is_forced, is_dry_run;
    struct publication *publication; /* unless NULL: revert only its live files, and leave what others have written */
    struct note note;
};

/* Reverts, and prints the result on standard output. Unless forced, fails with ST_STALE if a file has changed again. */
enum status revert_run(const struct revert_request *r, struct client *client, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;

#endif
