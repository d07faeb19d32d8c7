/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out whether the version that a host is about to install is unproven: a candidate that its ticket admits it to
 * (ctl/rollout/plan/plan.h), or a publication that awaits confirmation (proto/pending.h). The calls block.
 */
#ifndef CTL_SYNC_STORE_UNPROVEN_H
#define CTL_SYNC_STORE_UNPROVEN_H

#include "common/clock.h"
#include "ctl/tree/listing.h"

#define UNPROVEN_GRACE_NS (3 * NS_PER_S) /* a publication that is still pending gets this long, because its rollback can be late */

struct watched_key {
    struct buf key; /* empty: none */
    int64_t rev;    /* its mod revision; 0: it is absent */
};

/* Initialize with zeros. */
struct unproven {
    struct watched_key ticket; /* none if the host has no name, or may not read plans */
    struct watched_key marker; /* the plan or the pending key, whose revision identifies the version; none if that is proven */
    struct watched_key keep;   /* the lease name that makes the host keep its files after a restore; the caller sets it */
    bool is_candidate;
    bool is_blind;         /* the user may not read the pending key, so the marker is a note, which outlasts the confirmation */
    int64_t lease;         /* of the candidate's plan */
    int64_t plan_to_check; /* the ID of the plan that the ticket tells the host to prepare; 0: none */
    int64_t period_ns;     /* how long the host may run it without word from the store */
    int64_t asked_ns;      /* monotonic time before the last read that showed these keys */
};

void unproven_fini(struct unproven *u);
/* Reads the keys at the revision of the listing. For a candidate, it changes the listing into that. `host` may be empty. */
enum status unproven_read(struct unproven *u, struct client *c, struct slice prefix, struct slice host, struct listing *l,
                          struct error *ret_error) MUST_CHECK;
/* Makes the version count as proven. */
void unproven_drop_marker(struct unproven *u);
/* Reads the keys again, linearizably. */
enum status unproven_recheck(struct unproven *u, struct client *c, bool *ret_is_unchanged, struct error *ret_error) MUST_CHECK;
/* Calls listing_has_write for the tree at the revision `at`. A compacted tree has no key. */
enum status unproven_was_kept(struct client *c, struct slice prefix, int64_t rev, int64_t at, bool *ret_was_kept,
                              struct error *ret_error) MUST_CHECK;
/*
 * Finds out whether an ordinary write has replaced the revision `rev`: the tree had it until its last write, and that is neither a rollback
 * nor a revert of it.
 */
enum status unproven_was_replaced(struct client *c, struct slice prefix, const struct listing *l, int64_t rev, bool *ret_was_replaced,
                                  struct error *ret_error) MUST_CHECK;
/* Finds out whether a record that the user may read says that the candidate of a plan was published, and was not undone. */
enum status unproven_was_promoted(struct client *c, struct slice prefix, int64_t plan_id, bool *ret_was_promoted,
                                  struct error *ret_error) MUST_CHECK;

#endif
