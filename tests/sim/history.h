/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What clients did and saw, and whether it can be true. The store numbers every change, so linearizability needs no
 * search: the revisions are the order. What is left to check is that the order agrees with time (nothing that was done
 * or seen before an operation began is later than it), with every answer, and with what members applied (notes.h) and hold in the end.
 */
#ifndef TESTS_SIM_HISTORY_H
#define TESTS_SIM_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

#include "mvcc/mvcc.h"
#include "tests/sim/notes.h"
#include "tests/sim/plan.h"
#include "tests/sim/report.h"

#define SIM_ODD_KEY 'x' /* written by nobody's operation: operator.c */
#define SIM_KEYS 5
#define SIM_VALUE_BYTES_MAX 400

enum op_kind {
    OP_PUT,
    OP_DELETE,
    OP_DELETE_RANGE, /* from key to other, without it */
    OP_COMPARE_PUT,  /* put if the key was last changed at `expected` */
    OP_PUT_PAIR,     /* two keys in one transaction */
    OP_NESTED,       /* if compared so, put the key, and within: if other compares so, put other, else delete it; reads all keys */
    OP_COMMIT,       /* a staged commit whose head puts the key; tree_model.h checks its other changes */
    OP_READ,         /* linearizable, all keys */
    OP_READ_LOCAL,   /* serializable: true of some past */
    OP_READ_PAST,    /* serializable, at an old revision */
    OP_WATCH,        /* all changes between two revisions, as a watch has them */
};

enum commit_purpose {
    COMMIT_PUBLISHES,
    COMMIT_DISCARDS,
    COMMIT_CONFIRMS, /* discards a rollback and deletes the pending key, if that was written at `expected` */
};

enum op_user {
    USER_ROOT,
    USER_CHANGING, /* the operator grants and revokes its right to the clients' keys */
    USER_UNKNOWN,  /* it is never added */
};

enum op_state {
    OP_OPEN,
    OP_DONE,
    OP_UNKNOWN, /* timed out, cancelled, or its node died: done once, or never */
    OP_REFUSED, /* never done */
    OP_LOST,    /* done, and dropped by the operator with the history that it was part of */
};

struct op {
    enum op_kind kind;
    unsigned key, other;
    uint64_t id;       /* of its value; its place in the history + 1 */
    mvcc_rev expected; /* OP_READ_PAST: the revision; OP_WATCH: the first */
    mvcc_rev expected_other;
    bool patches;      /* what is compared is changed in part, if it is known what stands there */
    bool splits;       /* ... in several pieces */
    mvcc_rev floor;    /* the newest revision that anybody had heard of when it began */
    uint64_t plan;     /* OP_COMMIT */
    enum commit_purpose purpose;
    /* what justifies a rejection, recorded when the request is sent */
    enum op_user user;
    bool is_renewal; /* the leader may reject it */
    bool is_anonymous; /* it does not name its user */
    bool had_small_index;
    uint64_t auth_revision;
    uint64_t memory_bytes; /* its budget; 0: far above any plan */
    int64_t lease_end_ns;  /* OP_COMMIT: if it sets the TTL of the lease, that does not expire before */
    enum op_state state;
    /* the answer */
    mvcc_rev rev;
    bool succeeded;
    bool other_put; /* OP_NESTED */
    int64_t deleted;
    uint32_t changes;        /* OP_WATCH: a digest of what it saw */
    uint64_t seen[SIM_KEYS]; /* 0: not there. Of OP_PUT and deletes: what was there before */
    mvcc_rev seen_rev[SIM_KEYS];
};

struct history {
    struct op *ops;
    size_t count, cap;
    mvcc_rev heard; /* the newest revision that any finished operation told */
    unsigned lengths; /* that values have: where there are few, records of a log fit into the places of others */
    struct notes notes;
    struct plan *plans;
    size_t plan_count, plan_cap;
    mvcc_rev rejected_rollback; /* the last pending key whose rollback a leader has reported as rejected */
};

void history_fini(struct history *h);
/* The op's number; the caller fills in what it does. */
size_t history_begin(struct history *h, enum op_kind kind);
void history_end(struct history *h, size_t op, enum op_state state);
/* Forgets the results of the writes that were rejected, or done after `rev`. A log that has lost an election may apply them differently. */
void history_reopen_after(struct history *h, mvcc_rev rev);
/* What came after that revision is no more, by the operator's decision: what others saw of it counts for nothing. */
void history_drop_after(struct history *h, mvcc_rev rev);
/* Against everything that was changed. */
void history_check(const struct history *h);
/* A store has all of it that is not compacted. */
void history_check_store(const struct history *h, struct mvcc *store);
/* Checks that a lease which is gone now was not promised for longer. */
void history_check_expiry(int64_t lease, int64_t until_ns, int64_t now_ns);

/* Keys and values as bytes. */
size_t sim_key(unsigned key, char ret_key[8]);
struct slice sim_value(const struct history *h, uint64_t id, uint8_t ret_value[SIM_VALUE_BYTES_MAX]);
uint64_t sim_value_id(const struct history *h, struct slice value);
/* The value that a key got at that revision; 0: none, or nobody knows yet. */
uint64_t history_id_at(const struct history *h, unsigned key, mvcc_rev rev);

#endif
