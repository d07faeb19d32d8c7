/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects the cluster report. A round asks each connected peer for its summary, and ends when all have responded or the wait is over.
 * Rounds run only on request, one at a time. A round reads all machine records and pending keys, so
 * the next one is delayed like a heavy write (node_pause_ns), but by at most REPORT_WAIT_NS_MAX.
 * It also waits for the census of the hosts. A "voter round" runs independently, asks only the voters, and reads nothing from the store.
 */
#ifndef RAFTD_REPORT_COLLECTOR_H
#define RAFTD_REPORT_COLLECTOR_H

#include "raftd/node/node.h"
#include "raftd/peer/peers.h"
#include "raftd/report/census.h"
#include "raftd/report/diagnosis.h"

#define SUMMARY_BYTES_MAX 16384u /* a larger one is ignored */
#define STRAYS_MAX 5u

/* A raftd that has connected to the peer port without being a member, such as a replica of the cluster before a restore. */
struct stray_peer {
    uint64_t id; /* 0: unused */
    char url[MEMBER_URL_BYTES_MAX + 1];
    int64_t seen_ns;
};

/* Receives the result of a round, which is valid during the call. */
typedef void report_fn(void *arg, Raftfs__ClusterReport *report);

struct report_round {
    struct collector *collector;
    report_fn *done_fn;
    void *arg;
    struct arena arena;
    struct loop_timer timer;
    Raftfs__ClusterReport *report; /* NULL: it is not in progress */
    uint64_t number;
    unsigned awaited_count;
    int64_t start_ns;
    int64_t work_ns;         /* the CPU time that starting it took */
    int64_t paused_until_ns; /* it does not end earlier */
};

struct collector {
    /* Set by the caller. */
    struct loop *loop;
    struct node *node;
    struct peers *peers;
    /* Adds what the node does not know to this member's summary. */
    void (*summarize_fn)(void *arg, struct arena *a, Raftfs__MemberSummary *s);
    void *arg;

    /* private */
    struct report_round full, voters;
    uint64_t round_count;
    struct census *census;
    uint32_t removed_digest; /* of the removed members' keys */
    struct stray_peer strays[STRAYS_MAX];
};

void collector_init(struct collector *c);
/* Does nothing for a zeroed collector. */
void collector_fini(struct collector *c);
/* Starts a round, unless one is in progress. done_fn is called later, from the loop. */
void collector_request(struct collector *c, report_fn *done_fn, void *arg);
/* Starts a voter round, unless one is in progress. Its report has only the voters. */
void collector_request_voters(struct collector *c, report_fn *done_fn, void *arg);
/* Takes note of a peer's handshake, whether it is accepted or not. */
void collector_on_handshake(struct collector *c, const struct greeting *g);
/* Handles RAFT_MSG_SUMMARY and RAFT_MSG_SUMMARY_RESPONSE. Returns false for any other message. */
bool collector_on_message(struct collector *c, const struct raft_message *m);

#endif
