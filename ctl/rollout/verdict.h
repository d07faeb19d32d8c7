/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a publication has reached its hosts. Pure. doc/design/rollouts.md gives the reasons.
 *
 * A file of a publication is "live" while the store has it as it was published. A later revision proves nothing by itself, because it can
 * be the rollback. So a host counts only if it runs a tree from a period in which all files were live. web/static/host_state.js has a copy
 * of report_state, and tests/sync/host_states.json tests both.
 */
#ifndef CTL_ROLLOUT_VERDICT_H
#define CTL_ROLLOUT_VERDICT_H

#include "ctl/rollout/report.h"

enum verdict {
    VERDICT_OPEN,       /* wait */
    VERDICT_APPLIED,    /* every host runs the publication */
    VERDICT_REJECTED,   /* a host has rejected it; roll back the live files */
    VERDICT_REPLACED,   /* it was rolled back or overwritten, at least in part */
    VERDICT_CONTESTED,  /* what overwrote all of it is rejected too, and the rollback of that may bring it back */
    VERDICT_INCOMPLETE, /* only missing and modified hosts remain */
};

/* Returns how far a host is with the `wanted` state of the tree. Later states count as well, so the caller must watch the live files. */
enum host_state report_state(const struct report *r, bool is_alive, const struct tree_version *wanted);
/* Returns the state for display. A host that has a candidate is pending for the tree, and is shown by how it does with the candidate. */
const char *report_label(const struct report *r, enum host_state state);
/* state_counts has the number of hosts in each state. */
enum verdict verdict_of(const size_t state_counts[HOST_STATE_COUNT], size_t live_count, size_t file_count);

#endif
