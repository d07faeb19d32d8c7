/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The schedule of automatic compaction. It keeps a period of history (etcd's mode "periodic") or a number of revisions ("revision").
 * The caller passes the time.
 *
 * Every member samples the revision by its monotonic clock, so that a new leader knows the age of revisions. Revisions from before the
 * first sample are judged by the times that are stored with them. That starts at the second sample, when the wall clock has had time to
 * be set. A compaction cannot be undone, so an age far beyond the period is blamed on a wrong clock, and expires nothing.
 */
#ifndef RAFTD_NODE_CORE_RETENTION_H
#define RAFTD_NODE_CORE_RETENTION_H

#include "mvcc/mvcc.h"

#define RETENTION_SAMPLES_MAX 256 /* per period; there is one per hour, but at least 10 */

struct retention {
    int64_t time_ns;    /* the period to keep, or 0 */
    mvcc_rev revisions; /* the number of revisions to keep, or 0 */
    /* Private. Initialize to zero. */
    mvcc_rev samples[RETENTION_SAMPLES_MAX + 1]; /* oldest first */
    unsigned count;
    unsigned since;         /* samples since the last compaction */
    int64_t next_ns;        /* the time of the next sample or check */
    int64_t wall_offset_ns; /* of the wall clock against the monotonic one, when it was first used */
};

struct retention_history {
    int64_t wall_ns;
    mvcc_rev compact_rev;
    bool (*time_fn)(void *arg, mvcc_rev rev, int64_t *ret_time_ns); /* returns false if the revision cannot be read */
    void *arg;
};

/* Returns the revision to compact, or 0. With history NULL, only the samples count. *ret_next_ns is when to call it again. */
mvcc_rev retention_due(struct retention *r, int64_t now_ns, mvcc_rev revision, const struct retention_history *history,
                       int64_t *ret_next_ns);

#endif
