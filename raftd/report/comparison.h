/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out whether the files that a host has last seen equal the current ones, in content and mode. The files of editors do not count.
 *
 * If the host's revision is compacted, the oldest revision stands in for it, provided that no file was written or deleted in between.
 * Files that cannot be compared count as different. The store may be written, compacted or replaced between two steps.
 */
#ifndef RAFTD_REPORT_COMPARISON_H
#define RAFTD_REPORT_COMPARISON_H

#include "mvcc/mvcc.h"
#include "proto/directory_ranges.h"
#include "proto/host_report.h"

enum comparison_result { COMPARISON_RUNNING, COMPARISON_SAME, COMPARISON_DIFFERENT };

/* Initialize with zeros. */
struct comparison {
    enum comparison_result result;
    struct buf path;                     /* the prefix of the directory, or the key of the one file that the host syncs */
    mvcc_rev seen_rev, old_rev, new_rev; /* old_rev is seen_rev, or stands in for it */
    int64_t unfound_count;               /* of the keys that the host has seen */
    struct directory_ranges ranges;
    unsigned walk;
    struct buf from, end; /* the keys that the walk has still to visit */
    struct buf key;       /* that the last step has found, or empty */
    mvcc_rev mod_rev;     /* of that key */
    uint64_t work;
};

/* Replaces any earlier comparison. It reads no record. */
void comparison_start(struct comparison *c, const struct mvcc *store, struct slice prefix, const struct report *r);
/* Compares at most one file of a running comparison. Returns the work, in visits of a key in the index. */
uint64_t comparison_step(struct comparison *c, struct mvcc *store);
void comparison_fini(struct comparison *c);

#endif
