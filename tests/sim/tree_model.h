/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What staged commits must do. The model evaluates a plan (plan.h) on the recorded changes (notes.h), and shares no code with the state
 * machine.
 */
#ifndef TESTS_SIM_TREE_MODEL_H
#define TESTS_SIM_TREE_MODEL_H

#include "tests/sim/history.h"

/* The files, and after them the pending key, at one revision. Both numbers are 0 for a key that does not exist. */
struct tree {
    uint64_t plans[PLAN_FILES + 1]; /* that wrote the file; the rollback that the pending key names */
    mvcc_rev revs[PLAN_FILES + 1];
};

#define TREE_PENDING PLAN_FILES

struct tree tree_at(const struct history *h, mvcc_rev rev);

/* Checks the newest recorded revision: it holds all changes of one commit and no others, or it changes no file. */
void tree_check_revision(struct history *h, int64_t now_ns);
/* Checks that a commit had this reason to be rejected at `rev`. Returns false if `st` is not a rejection by the state machine. */
bool tree_check_rejection(const struct history *h, const struct op *op, mvcc_rev rev, enum status st);
/* Checks that a read of the directory shows exactly the member's current revision. */
void tree_check_read(const struct sim_member *m);
/* Checks that no chunk is left. All leases must have ended. */
void tree_check_no_chunks(const struct history *h);

#endif
