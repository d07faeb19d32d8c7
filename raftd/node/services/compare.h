/* SPDX-License-Identifier: Apache-2.0 */
/* The corruption check: members compare hashes of their stores. A hash is computed in batches, while writes continue. */
#ifndef RAFTD_NODE_SERVICES_COMPARE_H
#define RAFTD_NODE_SERVICES_COMPARE_H

#include "raftd/node/services/divergence.h"
#include "raftd/node/core/read_ahead.h"
#include "raftd/node/node.h"

enum comparison_kind { COMPARISON_NONE, COMPARISON_AS_LEADER, COMPARISON_AT_START };

/* A corruption check that this member runs. */
struct comparison {
    enum comparison_kind kind; /* COMPARISON_NONE: none is under way */
    uint64_t number;
    mvcc_rev rev;
    int64_t began_ns, until_ns, ask_again_ns;
    int64_t retry_ns;                  /* at the start: when to ask again because answers were not comparable; 0: not planned */
    bool is_due_again;                 /* the next check is due: stop waiting for responses if a quorum agrees */
    struct hash_row rows[MEMBERS_MAX]; /* the responses */
    unsigned row_count;
};

/* A member's request for the hash at a revision. */
struct hash_question {
    uint64_t from, number; /* from is 0 if the slot is free */
    mvcc_rev rev;
    int64_t until_ns;
    bool done, known; /* the response, with the next two fields */
    uint32_t hash;
    mvcc_rev compact_rev;
};

/* The hash in progress. It serves all requests for its revision. */
struct hashing {
    mvcc_rev rev; /* 0: none */
    mvcc_rev compact_rev;
    struct mvcc_hasher hasher;
    struct read_ahead ahead;
    struct task task;
    struct mvcc_hold hold; /* keeps the hashed history from being reclaimed */
};

struct comparing {
    struct comparison comparison;
    int64_t next_ns;          /* the time of the leader's next check, or 0 if none was scheduled yet */
    int64_t retry_pause_ns;   /* before the last retry at the start; it doubles with each one */
    node_compared_fn done_fn; /* of node_compare_at_start */
    void *arg;
    struct hash_question questions[MEMBERS_MAX];
    struct hashing hashing;
};

/* Handles RAFT_MSG_HASH and RAFT_MSG_HASH_RESPONSE. */
void compare_on_message(struct node *n, const struct raft_message *m);
void compare_init(struct node *n);
void compare_on_tick(struct node *n);

#endif
