/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The named lease with which init --from tells the hosts to keep their files after a restore. It is a lease name because every
 * user may read those. Its ID derives from the cluster's, so it means nothing in a later backup. The calls block.
 */
#ifndef CTL_ROLLOUT_PLAN_KEEP_LEASE_H
#define CTL_ROLLOUT_PLAN_KEEP_LEASE_H

#include "ctl/client/client.h"
#include "proto/attributes.h"

#define KEEP_LEASE_NAME "keep-host-files"
#define KEEP_LEASE_KEY slice_of(LEASE_NAME_BEGIN KEEP_LEASE_NAME, sizeof LEASE_NAME_BEGIN KEEP_LEASE_NAME - 1)

/* Creates the lease, or else only removes one from the backup. Only the user root can create a valid one. Safe to repeat. */
enum status keep_lease_set(struct client *c, bool keeps, struct error *ret_error) MUST_CHECK;
/* Gets the revision that created the lease's name, or 0 if the store has no valid one at `rev`. */
enum status keep_lease_read(struct client *c, int64_t rev, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;

#endif
