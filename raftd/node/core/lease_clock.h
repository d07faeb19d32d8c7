/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The clock by which leases expire on one member. It counts only the time in which a client could have renewed a lease: it stands while
 * the leader cannot serve keep-alives, and it skips the time in which the process did not run. It never runs faster than the
 * monotonic clock, so no lease expires early. This module reads no clock.
 */
#ifndef RAFTD_NODE_CORE_LEASE_CLOCK_H
#define RAFTD_NODE_CORE_LEASE_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

/* A member notices an outage after this many ticks. They still count against each lease. */
#define LEASE_CLOCK_GAP_TICKS 3u

/* One reading of both sources. raw_ns only measures how long the process did not run. */
struct lease_clock_sample {
    int64_t now_ns, raw_ns;
};

/* Initialize it with gap_ns, and the monotonic time as value_ns. It then stands. */
struct lease_clock {
    int64_t gap_ns;                    /* a longer time between two updates means that the process did not run */
    struct lease_clock_sample updated; /* the last update */
    int64_t value_ns;                  /* at that time */
    int64_t skipped_ns;                /* how far it is behind the monotonic clock */
    bool is_running;
};

int64_t lease_clock_read(const struct lease_clock *c, struct lease_clock_sample at);
/* Starts or stops the clock. While it runs, call this at every tick. */
void lease_clock_update(struct lease_clock *c, struct lease_clock_sample at, bool has_quorum);
/* Returns the monotonic time at which the clock will show value_ns, or INT64_MAX while it stands. */
int64_t lease_clock_when(const struct lease_clock *c, int64_t value_ns);

#endif
