/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the offline cache the mount's own transactions before their events arrive, so that an outage shows an acknowledged write. Pure. */
#ifndef FSD_OFFLINE_OFFLINE_WRITES_H
#define FSD_OFFLINE_OFFLINE_WRITES_H

#include "fsd/offline/offline_tree.h"
#include "fsd/offline/shown_names.h"

/*
 * Records the names that a transaction has written and the attributes of directories that it has read, and applies it to the tree, which
 * may be NULL. It is left to the watch if the tree would combine it with an outdated mode or outdated content.
 */
void offline_writes_take(struct offline_tree *t, struct shown_names *names, const struct directory_ranges *watched, struct slice request,
                         struct slice response);

#endif
