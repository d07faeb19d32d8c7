/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Brings a listing to another revision without listing the tree again. It needs no watch, and no history between the two revisions.
 *
 * The store returns the keys that are newer than all of the listing, and counts the keys of each range. The listing and the newer keys
 * together include every key that exists. So a range with the same count is exact, and splitting any other finds the deleted keys.
 */
#ifndef CTL_TREE_LISTING_DELTA_H
#define CTL_TREE_LISTING_DELTA_H

#include "ctl/tree/listing.h"

/*
 * Works as listing_read followed by listing_read_marker_sizes, and blocks. `old` is such a result from the same history of the store. `l`
 * borrows the keys up to its changed_rev, and owns the newer ones. Fails with ST_STALE if the store contradicts `old`, or if too many
 * scattered keys were deleted. After a failure, `l` is fit only for listing_fini.
 */
enum status listing_read_delta(struct listing *l, const struct listing *old, struct client *c, struct slice prefix, int64_t rev,
                               struct error *ret_error) MUST_CHECK;

#endif
