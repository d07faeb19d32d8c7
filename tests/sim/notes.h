/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every change of a run, as the first member that applied it held it then: stores let go of what was compacted. Who applies it later must hold
 * the same.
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
    struct note *changes; /* in order; not those of odd keys */
    size_t count, cap;
    uint32_t *digests; /* by revision: of all its changes */
    size_t digests_cap;
    mvcc_rev last;
};

void notes_fini(struct notes *n);
/* That member starts, or has another store: what it applies from now on is looked at. */
void notes_begin(struct sim_member *m);
/* It ran. */
void notes_take(struct sim_member *m);
void notes_drop_after(struct notes *n, mvcc_rev rev);

/* A digest of all changes from..to: as they were noted, as a store has them. */
uint32_t notes_changes(const struct notes *n, mvcc_rev from, mvcc_rev to);
enum status sim_changes(struct mvcc *store, mvcc_rev from, mvcc_rev to, uint32_t *ret_digest);

#endif
