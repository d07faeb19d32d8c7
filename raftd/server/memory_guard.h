/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Measures the member's memory, and closes the client connections that hold the most when it nears --memory-bytes. The pools of
 * memory_plan.h are counted and normally act first; the guard catches what they miss (doc/design/limits.md).
 *
 * The guard measures on a timer, and whenever the event loop has allocated half of the memory that was left at the last measurement. It
 * does nothing if the allocator has no figures (allocator.h).
 */
#ifndef RAFTD_SERVER_MEMORY_GUARD_H
#define RAFTD_SERVER_MEMORY_GUARD_H

#include "common/metrics.h"
#include "net/grpc/grpc_server.h"
#include "raftd/metrics/process_metrics.h"

/* ---- the decision, which is pure ---- */

struct memory_guard_limits {
    uint64_t memory_bytes;  /* --memory-bytes */
    uint64_t message_bytes; /* of the largest request */
};

struct memory_verdict {
    bool is_near_limit;
    uint64_t kept_bytes; /* what remains of grpc_holdings.open_bytes; the rest is shed */
    uint64_t wait_bytes; /* measure again when the event loop has allocated this much, */
    int64_t wait_ns;     /* or after this time */
};

struct memory_verdict memory_guard_decide(const struct memory_guard_limits *limits, uint64_t used_bytes, struct grpc_holdings clients);

/* ---- the guard ---- */

struct memory_guard {
    struct loop *loop;
    struct grpc_server *server;
    const struct process_metrics *process;
    struct memory_guard_limits limits;
    struct heap_counters heap; /* from allocator_get_counters; zeros: there are no figures */
    /* private */
    uint64_t due_bytes; /* the value of heap.allocated_bytes at which the next measurement is due */
    uint64_t used_bytes, shed_count, logged_count;
    int64_t logged_ns;
    struct loop_timer timer;
};

/* Starts measuring. The caller sets the public fields, and zeroes the rest. */
void memory_guard_start(struct memory_guard *g);
/* Measures and acts if that is due; otherwise it costs one comparison. Call it whenever clients may have taken more memory. */
void memory_guard_poll(struct memory_guard *g);
void memory_guard_write_metrics(const struct memory_guard *g, struct metrics *m);
/* Stops the timer. Does nothing if the guard was never started. */
void memory_guard_stop(struct memory_guard *g);

#endif
