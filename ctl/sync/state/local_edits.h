/* SPDX-License-Identifier: Apache-2.0 */
/* Notices changes that others make to the synced files, by scanning them: a small tree often, and a large one less often. */
#ifndef CTL_SYNC_STATE_LOCAL_EDITS_H
#define CTL_SYNC_STATE_LOCAL_EDITS_H

#include "ctl/sync/state/mirror.h"

/* Initialize with zeros. */
struct local_edits {
    struct buf paths; /* the first few that differ from the current version, as valid UTF-8; empty if none does */
    int64_t due_ns;   /* of the next poll */
};

/* Starts again after an update. */
void local_edits_reset(struct local_edits *w, const struct mirror *m);
/* Returns whether `paths` has changed. */
bool local_edits_poll(struct local_edits *w, struct mirror *m);

#endif
