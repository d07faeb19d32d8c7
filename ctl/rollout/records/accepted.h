/* SPDX-License-Identifier: Apache-2.0 */
/* A publication that only accepts edits writes no file, so no host reports its revision. This finds the one that they do report. */
#ifndef CTL_ROLLOUT_RECORDS_ACCEPTED_H
#define CTL_ROLLOUT_RECORDS_ACCEPTED_H

#include "ctl/rollout/records/records.h"

/*
 * Gets the live revision or, if the last recorded change has only accepted edits, that of the last edit. A deletion does not
 * count if it is compacted, or if an etcd client made it. Blocks.
 */
enum status accepted_find_live_rev(struct records *rs, struct client *c, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;

#endif
