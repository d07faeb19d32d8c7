/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The signatures of the versions that this host may return to after they have expired: the last two that it ran, and the last that it ran
 * outside a trial. Any other version must be valid at present, so a writer of the store cannot replay older ones. The calls block.
 */
#ifndef CTL_SYNC_STATE_PAST_SIGNATURES_H
#define CTL_SYNC_STATE_PAST_SIGNATURES_H

#include "ctl/sync/state/mirror.h"
#include "proto/sync.pb-c.h"

/* Reads the list from the state directory into the arena. A missing or corrupt file gives an empty list. */
Raftfs__SyncSignatures *past_signatures_load(struct mirror *m, struct arena *arena);
/* Puts a signature first in the stored list. One that is listed already keeps its time. Logs a failure. */
void past_signatures_add(struct mirror *m, struct slice file, int64_t verified_s, bool is_proven);

#endif
