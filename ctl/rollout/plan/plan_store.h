/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and ends the rollout of a directory (plan.h). The calls block. */
#ifndef CTL_ROLLOUT_PLAN_PLAN_STORE_H
#define CTL_ROLLOUT_PLAN_PLAN_STORE_H

#include "ctl/rollout/plan/plan.h"
#include "ctl/tree/changes.h"

struct stored_plan {
    struct key_set keys;
    struct plan plan;
    struct plan_progress progress;
    int64_t plan_rev, driver_rev; /* mod revisions; plan_rev is also set for a plan that is not valid */
    int64_t lease;                /* of the plan, or of a deleted one whose subdirectories may still have their plans; else 0 */
    bool is_current;              /* see plan_is_current */
    bool is_abandoned;            /* its publisher is gone; set by stored_plan_check_publisher */
};

/* Call stored_plan_fini even after a failure. */
enum status stored_plan_read(struct stored_plan *s, struct client *c, struct slice prefix, struct error *ret_error) MUST_CHECK;
void stored_plan_fini(struct stored_plan *s);
/* Sets s->is_abandoned if the publisher of a current plan has lost its lock. It stays false if the user cannot find that out. */
void stored_plan_check_publisher(struct stored_plan *s, struct client *c, struct slice prefix);
/* Appends who is rolling out what, and how far the rollout is. */
void stored_plan_describe(const struct stored_plan *s, struct slice prefix, struct buf *out);
/* Appends how to end an abandoned rollout, as a sentence without its full stop. */
void stored_plan_advise_abort(const struct stored_plan *s, struct slice prefix, struct buf *out);
/* Fails with ST_BUSY, and gives that description. */
enum status stored_plan_refuse(const struct stored_plan *s, struct slice prefix, struct error *ret_error);
/* Calls stored_plan_refuse if hosts may be running a candidate of this tree. A user who may not read plans is not refused. */
enum status plan_check_none(struct client *c, struct slice prefix, struct error *ret_error) MUST_CHECK;

/* Lists the staging keys at and below the directory, without their values. */
enum status plan_list_staged(struct key_set *k, struct client *c, struct slice prefix, struct error *ret_error) MUST_CHECK;
/* Also lists the key `part` of each parent. It leaves out what the user may not read. */
enum status plan_list_overlapping(struct key_set *k, struct client *c, struct slice prefix, enum plan_part part,
                                  struct error *ret_error) MUST_CHECK;

/* A change of the published directory stops its waves at once. Those of an unchanged subdirectory run until the publisher notices. */
struct running_waves {
    struct buf directory; /* the highest one whose waves are running; empty if there is none */
    struct buf path;      /* of the published directory, as a word of a command */
    struct buf text;      /* describes the rollout */
    bool is_stopped;      /* only the waves of subdirectories are left */
};

/* Finds the waves at, above or below `prefix`. `w` must be zeroed. Call running_waves_fini even after a failure. */
enum status running_waves_find(struct running_waves *w, struct client *c, struct slice prefix, struct error *ret_error) MUST_CHECK;
void running_waves_fini(struct running_waves *w);

/* Appends the values of up to `count` consecutive staging keys of a lease, at `rev` or, if that is 0, as they are now. */
enum status plan_read_chunks(struct client *c, struct slice prefix, int64_t lease, uint32_t first, uint32_t count, int64_t rev,
                             struct buf *out, struct error *ret_error) MUST_CHECK;
/* If the plan `id` is in effect for the listing, turns that into the listing of the candidate, and gives the plan without its texts. */
enum status plan_read_candidate(struct client *c, struct slice prefix, int64_t id, struct listing *l, struct plan *ret_plan,
                                struct error *ret_error) MUST_CHECK;
/* Makes the changes delete the plan of their directory, and fail unless the key `part` has the mod revision `rev`. Then revoke its lease. */
void plan_add_deletion(enum plan_part part, int64_t rev, struct changes *ch);

#endif
