/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One virtual clock, one queue of events, and a network that loses, repeats, delays, reorders and partitions. All randomness comes from
 * one seed. Disks are tests/unit/memory_disk.
 */
#ifndef TESTS_SIM_WORLD_H
#define TESTS_SIM_WORLD_H

#include "common/rng.h"
#include "common/slice.h"
#include "tests/sim/report.h"

#define WORLD_NODES_MAX 8

/* The owner of events: a process, or a phase of the run. Its events wait while it is paused, and are dropped when its epoch ends. */
struct actor {
    uint64_t epoch;
    bool is_up;
    int64_t paused_until_ns;
};

typedef void (*world_event_fn)(void *arg, uint64_t number);

struct world_event;

struct world {
    struct rng rng;
    struct rng audit_rng;
    int64_t now_ns, tick_ns;
    uint64_t digest;   /* of all events so far */
    uint64_t sequence; /* orders the events that are due at the same time */
    struct world_event *heap;
    size_t count, cap;
    struct actor nodes[WORLD_NODES_MAX], phase;
    /* The network. All probabilities are in 1/1000. */
    unsigned loss, repeat, late;
    int64_t delay_ns, delay_tail_ns;            /* the longest delay of most messages, and of a few */
    uint64_t generation; /* messages of an earlier one are lost */
    int64_t late_ns;                            /* the longest delay of a late copy */
    bool cut[WORLD_NODES_MAX][WORLD_NODES_MAX]; /* from, to */
    /* Called for a node that is up. An empty frame means that its connection to `from` has failed. */
    void (*deliver_fn)(void *arg, unsigned to, unsigned from, struct slice frame);
    void *deliver_arg;
};

void world_init(struct world *w, uint64_t seed);
/* Adds the run to sim_totals. */
void world_fini(struct world *w);
#define world_trace(w, ...) (sim_traces ? world_print(w, __VA_ARGS__) : (void)0)
void world_print(const struct world *w, const char *format, ...) PRINTF_LIKE(2, 3);

bool world_chance(struct world *w, unsigned of_thousand);
/* Like world_chance, for a check that is too costly to run every time. It has its own random stream, so checks cannot change a run. */
bool world_audits(struct world *w, unsigned of_thousand);
/* Both limits are included. */
int64_t world_between(struct world *w, int64_t low, int64_t high);
#define world_pick(w, array) ((array)[rng_below(&(w)->rng, sizeof(array) / sizeof *(array))])
/* Draws a row of a table. Each row begins with its weight, an unsigned. */
#define world_pick_row(w, rows) world_draw_row(w, rows, sizeof(rows) / sizeof *(rows), sizeof *(rows))
const void *world_draw_row(struct world *w, const void *rows, size_t count, size_t row_bytes);

/* Calls fn after a delay, or after a random delay up to a limit. */
void world_after(struct world *w, int64_t delay_ns, const struct actor *owner, world_event_fn fn, void *arg, uint64_t number);
void world_within(struct world *w, int64_t limit_ns, const struct actor *owner, world_event_fn fn, void *arg, uint64_t number);
/* Runs all events of that period. */
void world_run(struct world *w, int64_t period_ns);
/* Starts a new epoch of a node. */
void world_set_up(struct world *w, unsigned node, bool is_up);
/* Returns whether a node is up and not paused. */
bool world_is_awake(const struct world *w, unsigned node);

void world_send(struct world *w, unsigned from, unsigned to, struct slice frame);
/* Delivers a frame after exactly that delay. */
void world_post(struct world *w, int64_t delay_ns, unsigned from, unsigned to, struct slice frame);
/* Loses all messages that are in transit. */
void world_drop_messages(struct world *w);
/* A process has ended, and its machine has not: the connections of all nodes that reach it fail. */
void world_refuse(struct world *w, unsigned node, unsigned nodes);
bool world_connects(const struct world *w, unsigned a, unsigned b);
/* Replaces the current partition by a random one, usually around one node. */
void world_separate(struct world *w, unsigned one, unsigned nodes);
void world_heal(struct world *w);
/* Makes the network fast and reliable. */
void world_end_faults(struct world *w);

#endif
