/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the member on this machine, and waits until it has the cluster's data. */
#ifndef CTL_SETUP_CLUSTER_CATCH_UP_H
#define CTL_SETUP_CLUSTER_CATCH_UP_H

#include "ctl/setup/cluster/cluster.h"

/*
 * Enables and starts raftd.service, and blocks until the member is ready and has applied goal->applied_index. `local` connects to it, and
 * goal->member_id is the ID that it must have. Shows the progress on standard error, and fails if there is none for timeout_ns.
 */
enum status catch_up(const struct client_conf *local, const struct member_progress *goal, int64_t timeout_ns,
                     struct error *ret_error) MUST_CHECK;

#endif
