/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the requests that a member serves and the commands that it applies, and exports them under etcd's names. */
#ifndef RAFTD_API_CORE_COUNTERS_H
#define RAFTD_API_CORE_COUNTERS_H

#include "common/metrics.h"

#define API_APPLY_OPS 32u /* above the command kinds that etcd also has */
#define API_CHECKS 4u     /* of /livez and /readyz */

struct api;

enum api_timing { TIMING_SNAPSHOT, TIMING_HASH, TIMING_HASH_KV, TIMING_LEASE_TTL, TIMING_COUNT };

struct check_counters {
    uint64_t results[2]; /* failed, passed */
    bool has_passed;     /* the last time */
};

struct api_counters {
    uint64_t ranges, txns, events, slow_applies;
    uint64_t leases_granted, leases_revoked, leases_renewed;
    int64_t compacted_ns;                                /* the wall time of the last compaction */
    struct check_counters health, checks[2][API_CHECKS]; /* /health; /livez and /readyz */
    struct histogram timings[TIMING_COUNT];
    int64_t apply_ns;                           /* of the current command so far */
    struct histogram applies[API_APPLY_OPS][2]; /* by command kind; failed, succeeded */
    struct histogram_scale apply_scale;
};

void api_counters_init(struct api_counters *c);
void api_counters_observe(struct api_counters *c, enum api_timing timing, int64_t duration_ns);
void api_counters_write(const struct api *a, struct metrics *m);

#endif
