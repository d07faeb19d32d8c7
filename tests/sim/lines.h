/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Links with a bandwidth and a queue, which replace the world's lossy network while they are on. A line is one direction between two
 * members. Like raftd's transport, it has an ordered connection and a lane for urgent messages, and raftd/peer/flow.h measures it.
 * It loses frames only when its connection is replaced, and then notifies the sender.
 */
#ifndef TESTS_SIM_LINES_H
#define TESTS_SIM_LINES_H

#include "common/buf.h"
#include "raftd/peer/flow.h"
#include "tests/sim/world.h"

struct cluster;

struct lane {
    struct buf frames; /* each after a struct queued_frame */
    size_t sent_bytes; /* of the first one */
};

struct line {
    struct lane ordered, urgent;
    struct outflow out;
    struct inflow in;
    uint64_t received_bytes;
    uint64_t epochs;     /* of both members, when the connection was made */
    bool is_half_open;   /* the connection delivers nothing, and reports no error */
    uint64_t bulk_bytes; /* queued since lines_start */
};

struct lines {
    size_t step_bytes; /* the bandwidth, per tenth of an election timeout; 0: the lines are off */
    int64_t delay_ns;
    struct actor actor;
    size_t mtu_bytes[WORLD_NODES_MAX];                 /* a larger frame to or from that member blocks its connection; 0: no limit */
    struct line all[WORLD_NODES_MAX][WORLD_NODES_MAX]; /* from, to */
};

void lines_start(struct cluster *c, size_t step_bytes, int64_t delay_ns);
/* Loses what is queued, and returns to the world's network. */
void lines_stop(struct cluster *c);
void lines_send(struct cluster *c, unsigned from, unsigned to, enum flow_class class, struct slice frame);
struct raft_link lines_get_link(const struct cluster *c, unsigned from, unsigned to);

#endif
