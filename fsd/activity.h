/* SPDX-License-Identifier: Apache-2.0 */
/* The counters and the pending background work of a mount, as the text of .status/counters and .status/pending. */
#ifndef FSD_ACTIVITY_H
#define FSD_ACTIVITY_H

#include "fsd/fs.h"

/* Appends one line "name value" for each counter. */
void activity_append_counters(const struct fs *fs, struct buf *out);
/*
 * Appends one line for each kind of pending work, and nothing if the mount is idle. The caller must be an op, which is not counted.
 * cluster_rev is the revision that the watch has to reach, or 0 if that is unknown. If the watch is behind, a progress report is requested.
 */
void activity_append_pending(struct fs *fs, int64_t cluster_rev, struct buf *out);

#endif
