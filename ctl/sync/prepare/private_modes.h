/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a private file or directory private when --force replaces it. If the group or others could not read the foreign entry, the bits
 * that they lacked are denied to the entry of sync, in all its versions. A bit stops being denied when a rule of --chmod sets it, and the
 * group's bits do when --owner names a group.
 *
 * The manifest keeps the published mode, so versions compare as they do without this. The build withholds the denied bits.
 */
#ifndef CTL_SYNC_PREPARE_PRIVATE_MODES_H
#define CTL_SYNC_PREPARE_PRIVATE_MODES_H

#include "ctl/sync/state/mirror.h"

/* Sets `denied` in each entry. `plan` must have its modes after --chmod, and must have been scanned against DIR. */
void private_modes_plan(struct mirror *m, struct manifest *plan);
/* Call it if `e` cannot get the group or the ACL of the entry that it replaces. Another group then gets no more than others had. */
void private_modes_close_group(const struct mirror *m, struct manifest_entry *e);
/* Logs the first few entries that begin to stay private, or that take over a narrower mode than they get. */
void private_modes_log(struct mirror *m, const struct manifest *plan);

#endif
