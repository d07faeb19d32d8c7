/* SPDX-License-Identifier: Apache-2.0 */
/* What a run reports: alarms, a trace, and how often the important events occurred. */
#ifndef TESTS_SIM_REPORT_H
#define TESTS_SIM_REPORT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/invariant.h"

/*
 * A check observes: it changes nothing in the run, and draws only from world_audits. Its message starts with its name and a colon. Every
 * name needs a planted bug in tests/sim/hunt. A failed check ends the process, unless test_sim -c has selected another one.
 */
#define SIM_CHECK(condition, ...) ((condition) ? (void)0 : sim_alarm(__VA_ARGS__))
void sim_alarm(const char *format, ...) PRINTF_LIKE(1, 2);

/* A condition without which the simulator cannot continue. */
#define SIM_ASSERT(condition, ...) ((condition) ? (void)0 : sim_fail(__VA_ARGS__))
void sim_fail(const char *format, ...) PRINTF_LIKE(1, 2) __attribute__((noreturn));

/* From now on, an alarm calls fn with the format of its message, and fn must not return. NULL: an alarm ends the process. */
void sim_catch_alarms(void (*fn)(void *arg, const char *format), void *arg);

#define NUMBER(x) ((unsigned long long)(x)) /* for %llu */

/* The quick tier fails if one of these never occurs. */
#define SIM_EVENTS(X)                                                                                                                      \
    X(ACKNOWLEDGED, "acknowledged operations")                                                                                             \
    X(UNKNOWN, "operations with an unknown outcome")                                                                                       \
    X(DENIED, "writes without permission")                                                                                                 \
    X(DENIED_CHANGES, "membership changes without permission")                                                                             \
    X(NO_SPACE, "writes rejected for lack of space")                                                                                       \
    X(INDEX_FULL, "writes rejected for the index limit")                                                                                   \
    X(CRASHES, "crashes")                                                                                                                  \
    X(ELECTIONS, "elections")                                                                                                              \
    X(CHANGE_COMMITS, "commits during a membership change")                                                                                \
    X(JOINT_COMMITS, "commits in a joint configuration")                                                                                   \
    X(DIRECT_COMMITS, "commits that a follower knew first")                                                                                \
    X(CHECKPOINTS, "checkpoints")                                                                                                          \
    X(SNAPSHOTS, "installed snapshots")                                                                                                    \
    X(SLOW_SNAPSHOTS, "snapshots on a slow line")                                                                                          \
    X(STUCK_LEADERS, "leaders that made way for lack of progress")                                                                         \
    X(STUCK_VERDICTS, "reports of a cluster that could not commit")                                                                        \
    X(REVERTED_VOTERS, "reverted voters that stopped")                                                                                     \
    X(COMPACTIONS, "compactions")                                                                                                          \
    X(REWRITES, "segment rewrites")                                                                                                        \
    X(CORRUPTIONS, "corruptions")                                                                                                          \
    X(DEAD_CORRUPTIONS, "corruptions of compacted records")                                                                                \
    X(LATENT_LOG_CORRUPTIONS, "corruptions of the WAL that a scrub has to remove")                                                         \
    X(LOST_LOGS, "corrupt WALs that were replaced")                                                                                        \
    X(LOST_STORES, "corrupt stores that were replaced")                                                                                    \
    X(REFUSED_STARTS, "starts refused for corruption")                                                                                     \
    X(EXITS, "exits after a write error")                                                                                                  \
    X(DISMISSALS, "members rejected for an emptied data directory")                                                                        \
    X(REMOVED_EXITS, "removed members that exited")                                                                                        \
    X(FORCED_CLUSTERS, "starts with --force-new-cluster")                                                                                  \
    X(FORCED_FORKS, "forced starts with entries that a later leader had replaced")                                                         \
    X(BACKUPS, "confirmed backups")                                                                                                        \
    X(UNCONFIRMED_BACKUPS, "backups without a quorum")                                                                                     \
    X(RESTORES, "restored clusters")                                                                                                       \
    X(BUMPED_RESTORES, "restores with a revision bump")                                                                                    \
    X(DIVERGENCES, "diverged members")                                                                                                     \
    X(COMMITS, "staged commits")                                                                                                           \
    X(DISCARDS, "discards and confirmations")                                                                                              \
    X(ROLLBACKS, "rollbacks")                                                                                                              \
    X(STALE_COMMITS, "commits rejected for a condition")                                                                                   \
    X(MISSING_CHUNKS, "commits rejected for a missing chunk")                                                                              \
    X(INVALID_COMMITS, "commits rejected for an invalid step")                                                                             \
    X(LARGE_COMMITS, "commits rejected for their memory budget")                                                                           \
    X(DROPPED_COMMITS, "forwarded commits that a leader did not admit")                                                                    \
    X(BATCH_CRASHES, "crashes between two batches of a commit")                                                                            \
    X(BATCH_SNAPSHOTS, "snapshots installed between two batches")                                                                          \
    X(BATCH_REWRITES, "segment rewrites begun or ended between two batches")                                                               \
    X(LEASE_OUTAGES, "outages that a lease had to survive")                                                                                \
    X(GENERATED, "generated commands that succeeded")                                                                                      \
    X(GENERATED_MOVES, "generated moves that succeeded")                                                                                   \
    X(REPLICA_OPERATIONS, "writes and linearizable reads through a replica")                                                               \
    X(REPLICA_SNAPSHOTS, "snapshots installed by a replica")

#define SIM_EVENT_NAME(name, text) COUNT_##name,
enum sim_event { SIM_EVENTS(SIM_EVENT_NAME) SIM_EVENT_COUNT };

struct sim_totals {
    uint64_t counts[SIM_EVENT_COUNT];
    uint64_t simulated_ms;
    uint64_t digest; /* of all events, so that two runs can be compared */
};

/* The totals of this process, and its options. */
extern struct sim_totals sim_totals;
extern bool sim_traces;
extern uint64_t sim_audit_salt; /* changes what world_audits draws, which must change no run */

#define SIM_COUNT(name, times) (sim_totals.counts[COUNT_##name] += (times))

#endif
