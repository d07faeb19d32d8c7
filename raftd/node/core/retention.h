/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which revisions stay when nobody compacts by hand: those of a time (etcd's mode "periodic") or the newest so many ("revision"). Pure: told
 * the time and the revision, it says when to compact, and up to where. Each member keeps this, so that a new leader knows what was when.
 */
#ifndef RAFTD_NODE_CORE_RETENTION_H
#define RAFTD_NODE_CORE_RETENTION_H

#include "mvcc/mvcc.h"

#define RETENTION_SAMPLES 10 /* in the time that stays */

struct retention {
    int64_t time_ns;    /* what stays; 0: not by time */
    mvcc_rev revisions; /* the same, by number; 0: not by that */
    /* ---- */
    mvcc_rev samples[RETENTION_SAMPLES + 1]; /* the revision at every tenth of the time, the oldest first */
    unsigned count;
    unsigned since;  /* the last compaction, in samples */
    int64_t next_ns; /* of the next sample, or look */
};

/* The revision to compact, or 0. *ret_next_ns: when to ask again. */
mvcc_rev retention_due(struct retention *r, int64_t now_ns, mvcc_rev revision, int64_t *ret_next_ns);

#endif
