/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the health command of raftctl sync, and keeps its last result. The calls block. */
#ifndef CTL_SYNC_FOLLOW_HEALTH_H
#define CTL_SYNC_FOLLOW_HEALTH_H

#include "ctl/rollout/hosts/report.h"
#include "ctl/sync/prepare/hook.h"

/* Set the first two fields, and zero the others. */
struct health_check {
    struct hook hook;
    int64_t interval_ns;
    enum health result;
    struct error failure;
    int64_t harmful_rev; /* see struct report */
    int64_t due_ns;
    int64_t settled_ns;  /* from this time on, a run shows the effect of the last reload */
    bool is_provisional; /* the last run began earlier */
};

/* Returns when the command is due, or INT64_MAX. */
int64_t health_due_ns(const struct health_check *h, const struct mirror *m);
/* Runs the command, if there is one. Logs a new result. Returns whether the result or is_provisional has changed. */
bool health_run(struct health_check *h, struct mirror *m, bool is_after_reload);

#endif
