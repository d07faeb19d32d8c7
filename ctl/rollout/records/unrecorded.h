/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the publications that the records of a directory lack, as those of a raftctl before 0.7.0. records_read adopts only the note that
 * is still in the stamp, so a rollback or a new file hides them. This reads the stamp's history. It blocks.
 */
#ifndef CTL_ROLLOUT_RECORDS_UNRECORDED_H
#define CTL_ROLLOUT_RECORDS_UNRECORDED_H

#include "ctl/rollout/records/records.h"

#define UNRECORDED_MAX 8

struct unrecorded {
    int64_t revs[UNRECORDED_MAX]; /* the newest ones that were not rolled back, the oldest first */
    size_t count;
    int64_t rolled_back_rev; /* one that was rolled back after the last recorded change; 0: none */
};

/* Looks after base_rev, which has the files of the live publication. The list is empty if the directory has returned to those since. */
enum status unrecorded_find(struct unrecorded *u, struct records *rs, struct client *c, int64_t base_rev,
                            struct error *ret_error) MUST_CHECK;
/* Appends, for example: revisions 7, 9 were published without a record, as by a raftctl before 0.7.0 */
void unrecorded_describe(const struct unrecorded *u, struct buf *out);

#endif
