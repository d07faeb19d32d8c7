/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Drives a rollout in waves for raftctl publish: stores the candidate, polls the reports, and writes what the rules (waves.h) decide.
 * The calls block, and show their progress on standard error.
 *
 *     driver_prove(&d, ...);           then, if that succeeds:
 *     driver_add_promotion(&d, &ch);   commit ch
 *     driver_end(&d, ...);             or driver_abandon(&d) if the store has refused the commit
 *
 * Every write depends on the driver key, which a publisher that resumes the rollout replaces. So only one process drives at a time.
 */
#ifndef CTL_ROLLOUT_DRIVER_H
#define CTL_ROLLOUT_DRIVER_H

#include "ctl/rollout/poll.h"
#include "ctl/rollout/waves.h"
#include "ctl/tree/changes.h"

/* Set the first six fields, and zero the others. */
struct driver {
    struct client *client;
    struct slice prefix;
    const struct wave_options *options;
    struct slice canaries; /* names, each followed by a NUL */
    struct slice what;     /* describes the change for people */
    int64_t hold_s;
    struct tree_version base;
    struct plan plan; /* without its texts */
    int64_t driver_rev, renewed_ns;
    uint32_t host_list_count;
    struct fleet first, fleet; /* the first one owns the names of the hosts */
    struct waves waves;
    enum wave_role *logged_roles;
    struct plan_progress progress; /* as stored */
    int64_t soak_end_s;
    struct status_line line;
    struct slice *ignored; /* after driver_prove: the sorted names of the hosts that failed, or were unfit before */
    size_t ignored_count;
};

void driver_fini(struct driver *d);
/*
 * Starts or resumes the rollout of `steps`, which apply to the tree `base`, and returns when the last wave has soaked. If the rollout
 * stops, it waits until the hosts have returned, and the error names the host and the reason. A dry run only checks the hosts.
 */
enum status driver_prove(struct driver *d, const struct tree_version *base, const struct step_list *steps, bool is_dry_run,
                         struct error *ret_error) MUST_CHECK;
/* Replaces driver_prove if there is nothing to change: it lists the missing hosts, and ignores them. It needs only the first two fields. */
enum status driver_skip_missing(struct driver *d, const struct tree_version *base, struct error *ret_error) MUST_CHECK;
/* Makes the changes delete the plan, and fail unless this process still drives it. */
void driver_add_promotion(const struct driver *d, struct changes *ch);
/* Ends the rollout after the store has refused the commit. If that fails too, the lease ends it. */
void driver_abandon(struct driver *d);
/* Cleans up after the commit. Without a promotion, it ends the rollout and fails. */
enum status driver_end(struct driver *d, bool is_promoted, struct error *ret_error) MUST_CHECK;

#endif
