/* SPDX-License-Identifier: Apache-2.0 */
/* Counters of the traffic with one member. They last as long as the member is known, over any number of connections. */
#ifndef RAFTD_PEER_TRAFFIC_H
#define RAFTD_PEER_TRAFFIC_H

#include <stddef.h>

#include "common/histogram.h"

struct peer_traffic {
    uint64_t sent_bytes, received_bytes; /* of Raft and snapshot messages */
    uint64_t dropped;                    /* messages, because there was no connection or its queue was full */
    uint64_t disconnects;                /* of established connections */
    struct histogram round_trip;
    int64_t next_sample_ns;
};

/* Counts a message that was queued on the socket `fd`. At most once a second, it also samples TCP's smoothed round-trip time. */
void peer_traffic_on_sent(struct peer_traffic *t, size_t bytes, int fd, int64_t now_ns);

#endif
