/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and ends the rollout of a directory (plan.h). The calls block. */
#ifndef CTL_ROLLOUT_PLAN_STORE_H
#define CTL_ROLLOUT_PLAN_STORE_H

#include "ctl/rollout/plan.h"

struct stored_plan {
    struct key_set keys;
    struct plan plan;
    struct plan_progress progress;
    int64_t plan_rev, driver_rev; /* mod revisions; plan_rev is also set for a plan that is not valid */
};

/* Reads the plan at `rev`, or the current one if that is 0. Call stored_plan_fini even after a failure. */
enum status stored_plan_read(struct stored_plan *s, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error) MUST_CHECK;
void stored_plan_fini(struct stored_plan *s);
/* Fails with ST_BUSY, and says who is rolling out what. */
enum status stored_plan_refuse(const struct stored_plan *s, struct slice prefix, struct error *ret_error);

/* Calls stored_plan_refuse if a rollout of this tree is in effect. A user who may not read plans is not refused. */
enum status plan_check_none(struct client *c, struct slice prefix, const struct tree_version *tree, struct error *ret_error) MUST_CHECK;
/* Turns a listing into that of the candidate. It must have been read at a revision at which the plan is current. */
enum status plan_read_candidate(const struct plan *p, struct client *c, struct slice prefix, struct listing *l,
                                struct error *ret_error) MUST_CHECK;
/* Deletes the plan, unless the key `part` has another mod revision than `rev`; then *ret_rev is 0. */
enum status plan_delete(struct client *c, struct slice prefix, enum plan_part part, int64_t rev, int64_t *ret_rev,
                        struct error *ret_error) MUST_CHECK;
/* Removes the other keys of a plan that has been deleted. If that fails, they expire. */
void plan_discard(struct client *c, int64_t lease);

#endif
