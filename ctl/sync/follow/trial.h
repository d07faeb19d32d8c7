/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A trial is the time in which a host runs an unproven version (unproven.h). It keeps a copy of the proven version and a deadline in its
 * state directory, so that it can return without the store, also after a restart. The calls block.
 *
 * Both are on disk before the switch. The file is removed before the copy, so a crash can leave only a copy that is never used.
 */
#ifndef CTL_SYNC_FOLLOW_TRIAL_H
#define CTL_SYNC_FOLLOW_TRIAL_H

#include "ctl/sync/prepare/hook.h"
#include "ctl/sync/store/trust.h"
#include "ctl/sync/store/unproven.h"

/* Initialize with zeros. */
struct trial {
    int64_t id; /* the revision of the marker; 0: there is no trial */
    bool is_candidate;
    int64_t proven_rev;
    int64_t deadline_ns; /* monotonic */
    char proven_signer[SIGNER_BYTES_MAX];
    bool is_first; /* the host had no version, so there is no copy */
};

/* After a reboot, the clock says nothing about the deadline, which then counts as passed. */
void trial_load(struct trial *t, struct mirror *m);
/*
 * Begins a trial, or extends it because the store has just shown that the version is still wanted. A trial that is running keeps its
 * proven version. A host whose DIR has vanished gets no trial. The mirror's machine must be idle.
 */
enum status trial_extend(struct trial *t, struct mirror *m, const struct unproven *u, struct error *ret_error) MUST_CHECK;
/* Returns when to ask the store again, so that the answer arrives before the deadline; or INT64_MAX. */
int64_t trial_recheck_ns(const struct trial *t, const struct unproven *u);
/*
 * Installs the proven version without the check, and ends the trial. If the files cannot be installed, it sets the next deadline. If
 * trust_check_return refuses them, it fails with ST_PERMISSION_DENIED, and the trial ends with DIR as it is.
 */
enum status trial_return(struct trial *t, struct mirror *m, const struct trust *trust, const struct hook *reload,
                         struct error *ret_error) MUST_CHECK;
/* Call mirror_tidy afterwards. */
void trial_end(struct trial *t, struct mirror *m);

#endif
