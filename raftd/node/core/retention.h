/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The schedule of automatic compaction. It keeps a period of history (etcd's mode "periodic") or a number of revisions ("revision").
 * The caller passes the time. Every member takes samples, so that a new leader knows the age of revisions.
 */
#ifndef RAFTD_NODE_CORE_RETENTION_H
#define RAFTD_NODE_CORE_RETENTION_H

#include "mvcc/mvcc.h"

#define RETENTION_SAMPLES 10 /* per period */

struct retention {
    int64_t time_ns;    /* the period to keep, or 0 */
    mvcc_rev revisions; /* the number of revisions to keep, or 0 */
    /* Private. Initialize to zero. */
    mvcc_rev samples[RETENTION_SAMPLES + 1]; /* the revision at each tenth of the period, oldest first */
    unsigned count;
    unsigned since;  /* samples since the last compaction */
    int64_t next_ns; /* the time of the next sample or check */
};

/* Returns the revision to compact, or 0. *ret_next_ns is when to call it again. */
mvcc_rev retention_due(struct retention *r, int64_t now_ns, mvcc_rev revision, int64_t *ret_next_ns);

#endif
