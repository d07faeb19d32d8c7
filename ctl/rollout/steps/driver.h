/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the keys of a rollout in waves (plan.h): a plan for the published directory and for each subdirectory that has waiting hosts, and
 * the tickets. The calls block.
 *
 * Every ticket and the promotion depend on the driver key, which a publisher that resumes the rollout replaces. So only one process drives
 * at a time.
 */
#ifndef CTL_ROLLOUT_STEPS_DRIVER_H
#define CTL_ROLLOUT_STEPS_DRIVER_H

#include "ctl/client/lease_keeper.h"
#include "ctl/rollout/hosts/roster.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/rollout/records/recording.h"

/* Set the first three fields, and zero the others. */
struct driver {
    struct client *client;
    struct roster *roster;
    struct plan plan; /* its texts, hold_s and is_check_only */
    struct lease_keeper lease;
    int64_t driver_rev;            /* 0: this process does not drive */
    struct plan_progress progress; /* as stored */
};

/* Starts a rollout of the steps, which apply to the tree at base_rev. */
enum status driver_start(struct driver *d, const struct step_list *steps, int64_t base_rev, struct error *ret_error) MUST_CHECK;
/* Takes over a rollout of the same steps, and fills the empty roster with its hosts. Poll the roster and assign its roles next. */
enum status driver_take_over(struct driver *d, const struct plan *running, struct error *ret_error) MUST_CHECK;
/* Then gives the hosts the roles of their tickets, and completes the plans. */
enum status driver_resume(struct driver *d, const struct step_list *steps, int64_t base_rev, struct error *ret_error) MUST_CHECK;

/* Writes the tickets that are due, and the progress if it has changed. What fails stays due. */
enum status driver_write(struct driver *d, const struct plan_progress *progress, struct error *ret_error) MUST_CHECK;
/* Appends the reason if the plan is no longer in effect. Fails with ST_STALE if another process has taken over. */
enum status driver_check(struct driver *d, struct buf *ret_reason, struct error *ret_error) MUST_CHECK;
/* Works as recording_commit, but also deletes the plan, and requires that this process still drives it. Revoke the lease afterwards. */
enum status driver_promote(const struct driver *d, struct recording *g, struct changes *ch, int64_t *ret_rev,
                           struct error *ret_error) MUST_CHECK;
/* Ends the rollout, unless another process has taken over. */
enum status driver_stop(struct driver *d, struct error *ret_error) MUST_CHECK;

#endif
