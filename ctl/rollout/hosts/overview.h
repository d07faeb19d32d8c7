/* SPDX-License-Identifier: Apache-2.0 */
/* Formats the hosts of a directory and its rollout in waves, for raftctl rollout. */
#ifndef CTL_ROLLOUT_HOSTS_OVERVIEW_H
#define CTL_ROLLOUT_HOSTS_OVERVIEW_H

#include "ctl/rollout/hosts/fleet.h"
#include "ctl/rollout/plan/plan_store.h"

struct overview {
    struct slice prefix;
    const struct fleet *fleet; /* of exactly this directory */
    const struct tree_version *tree;
    const struct stored_plan *rollout; /* NULL: none is in progress */
    int64_t now_s;                     /* since 1970 */
};

/* The JSON is an array of hosts, so each of them repeats the progress of the rollout. */
void overview_table(const struct overview *o, bool is_json, struct buf *out);
void overview_metrics(const struct overview *o, struct buf *out);

#endif
