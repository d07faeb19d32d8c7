/* SPDX-License-Identifier: Apache-2.0 */
/* The corruption check: members compare hashes of their stores. A hash is computed in batches, while writes continue. */
#ifndef RAFTD_NODE_SERVICES_COMPARE_H
#define RAFTD_NODE_SERVICES_COMPARE_H

#include "raftd/node/services/divergence.h"
#include "raftd/node/core/read_ahead.h"
#include "raftd/node/node.h"

enum comparison_kind { COMPARISON_NONE, COMPARISON_AS_LEADER, COMPARISON_AT_START };

/* We want to know whether all hold the same. */
struct comparison {
    enum comparison_kind kind; /* COMPARISON_NONE: none is under way */
    uint64_t number;
    mvcc_rev rev;
    int64_t began_ns, until_ns, ask_again_ns;
    int64_t retry_ns;                  /* at the start: when to ask again because answers were not comparable; 0: not planned */
    bool is_due_again;                 /* the next one waits: who has not answered is not waited for, if a quorum agrees */
    struct hash_row rows[MEMBERS_MAX]; /* that answered */
    unsigned row_count;
};

/* Somebody wants the hash of what we hold at a revision. */
struct hash_question {
    uint64_t from, number; /* from 0: nobody */
    mvcc_rev rev;
    int64_t until_ns;
    bool done, known; /* the answer: */
    uint32_t hash;
    mvcc_rev compact_rev;
};

/* The hash that is being made, for all who ask for that revision. */
struct hashing {
    mvcc_rev rev; /* 0: none */
    mvcc_rev compact_rev;
    struct mvcc_hasher hasher;
    struct read_ahead ahead;
    struct task task;
    struct mvcc_hold hold; /* a compaction waits with what is hashed */
};

struct comparing {
    struct comparison comparison;
    int64_t next_ns;          /* the next one of a leader; 0: it was never set */
    int64_t retry_pause_ns;   /* before the last retry at the start; it doubles with each one */
    node_compared_fn done_fn; /* of node_compare_at_start */
    void *arg;
    struct hash_question questions[MEMBERS_MAX];
    struct hashing hashing;
};

/* RAFT_MSG_HASH, RAFT_MSG_HASH_RESPONSE */
void compare_on_message(struct node *n, const struct raft_message *m);
void compare_init(struct node *n);
void compare_on_tick(struct node *n);

#endif
