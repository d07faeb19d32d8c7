/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the progress of one connection from byte counts and ticks, and says which messages may overtake bulk data. It does no I/O,
 * so the simulator uses it too. Offsets count from the start of the connection. Both structs start as zeros.
 */
#ifndef RAFTD_PEER_FLOW_H
#define RAFTD_PEER_FLOW_H

#include "raft/link.h"
#include "raft/raft.h"
#include "raft/snapshot.h"

#define FLOW_TICKS_PER_ELECTION 10u
#define FLOW_SLOW_TICKS 3u /* a link is slow if bulk data needs longer to be confirmed */

enum flow_class {
    FLOW_URGENT,  /* small, and may overtake the other classes */
    FLOW_ORDERED, /* small, but must stay behind earlier bulk data */
    FLOW_BULK,
};

enum flow_class flow_class_of_message(const struct raft_message *m);
enum flow_class flow_class_of_snapshot(const struct snapshot_message *m);

/* The sender's side. */
struct outflow {
    uint64_t queued, confirmed;
    uint64_t bulk_end;                   /* of the last bulk frame */
    uint64_t bulk_ends[FLOW_SLOW_TICKS]; /* at the last ticks, oldest first */
    uint64_t confirmed_at_tick;
    unsigned silent_ticks; /* since more bytes were confirmed */
    unsigned slow_ticks;   /* since the link became slow */
    uint64_t slow_bytes;   /* confirmed in that time */
};

void outflow_on_queued(struct outflow *f, size_t bytes, enum flow_class class);
/* The receiver has all bytes before `offset`. An impossible offset is ignored. */
void outflow_on_confirmed(struct outflow *f, uint64_t offset);
void outflow_tick(struct outflow *f);
/* Call these two after a tick. They return whether to request a receipt, and whether to replace the connection. */
bool outflow_needs_ping(const struct outflow *f);
bool outflow_is_dead(const struct outflow *f);
/* Returns the bytes per tick of a link that has had a large backlog for a while, or 0. */
uint64_t outflow_limiting_rate(const struct outflow *f);

/* The receiver's side. */
struct inflow {
    uint64_t received_at_tick;
    unsigned silent_ticks;  /* since bytes arrived */
    unsigned partial_ticks; /* consecutive ones that found an incomplete frame */
};

void inflow_tick(struct inflow *f, uint64_t received, bool has_partial_frame);
/* Returns whether a sender that pings has been silent for longer than it would keep the connection. */
bool inflow_is_dead(const struct inflow *f);

/* Describes an open connection to a member, together with the one from it. */
struct raft_link flow_describe(const struct outflow *out, const struct inflow *in, size_t unsent_bytes);

#endif
