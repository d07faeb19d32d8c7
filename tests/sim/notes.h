/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The notes record every change of a run, because the stores drop compacted history. The first member that applies a revision supplies
 * its notes, and every other member must make the same changes.
 * Taking notes is part of the workload: like a watch, it can find corruption in a store, and clients build their deltas from the notes.
 */
#ifndef TESTS_SIM_NOTES_H
#define TESTS_SIM_NOTES_H

#include "mvcc/mvcc.h"

struct history;
struct sim_member;

struct note {
    mvcc_rev rev;
    int64_t time_ns;
    uint64_t id;  /* of its value; 0: the key was deleted */
    unsigned key; /* below SIM_KEYS, or one of plan.h */
};

struct notes {
    struct note *changes; /* in order, without those of SIM_ODD_KEY, of generated keys and of a revision bump */
    size_t count, cap;
    uint32_t *digests; /* by revision: of all its changes */
    size_t digests_cap;
    int64_t *times_ns; /* by revision: the time of its first change */
    size_t times_cap;
    mvcc_rev last;
};

void notes_fini(struct notes *n);
/* Call it when the member has started or installed a snapshot. Only its later revisions are checked. */
void notes_begin(struct sim_member *m);
/* Records or checks the member's new revisions. */
void notes_take(struct sim_member *m);
/* Returns the revision up to which the changes of the member equal the recorded ones. */
mvcc_rev notes_last_equal(const struct sim_member *m);
void notes_drop_after(struct notes *n, mvcc_rev rev);
/* The next revision is `rev`. Those before it change nothing. */
void notes_skip_to(struct notes *n, mvcc_rev rev);

/* These compute a digest of the changes of revisions from..to: from the notes, and from a store. */
uint32_t notes_changes(const struct notes *n, mvcc_rev from, mvcc_rev to);
enum status sim_changes(struct mvcc *store, mvcc_rev from, mvcc_rev to, uint32_t *ret_digest);

#endif
