/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the health command of raftctl sync, and keeps its last result. The calls block. */
#ifndef CTL_SYNC_HEALTH_H
#define CTL_SYNC_HEALTH_H

#include "ctl/rollout/report.h"
#include "ctl/sync/hook.h"

/* Set the first two fields, and zero the others. */
struct health_check {
    struct hook hook;
    int64_t interval_ns;
    enum health result;
    struct error failure;
    int64_t failed_candidate; /* a failure with a candidate stands until the host leaves that, so that no poll can miss it */
    int64_t due_ns;
};

/* Returns when the command is due, or INT64_MAX. */
int64_t health_due_ns(const struct health_check *h, const struct mirror *m);
/* Runs the command, if there is one. `candidate` is the ID of the host's plan, or 0. Logs and returns whether the result has changed. */
bool health_run(struct health_check *h, struct mirror *m, int64_t candidate, bool is_after_reload);

#endif
