/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notices changes that others make to the synced files. A small tree is simply scanned. A large one is scanned only after an inotify event,
 * after its path has come to name another directory, and at long intervals for the changes that inotify misses.
 */
#ifndef CTL_SYNC_MONITOR_H
#define CTL_SYNC_MONITOR_H

#include "ctl/sync/mirror.h"

struct monitor {
    struct buf paths; /* the first few that differ from the current version, as valid UTF-8; empty if none does */
    int64_t due_ns;   /* of the next poll */
    int inotify_fd;
    int64_t trusted_until_ns; /* before this time, no event means no change */
    size_t entry_count;
    struct stat target;
};

void monitor_init(struct monitor *w);
/* Starts again after an update. */
void monitor_reset(struct monitor *w, const struct mirror *m);
/* Returns whether `paths` has changed. */
bool monitor_poll(struct monitor *w, struct mirror *m);

#endif
