/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A rewind reverts a switch after its commit. It moves the displaced entries themselves back, so they keep their local changes, owners and
 * ACLs, and no file is written. The commit leaves a record for it (doc/formats/sync.md), unless there is one: so a record outlasts the
 * repairs and renderings of one version. The first version gets none.
 */
#ifndef CTL_SYNC_STATE_REWIND_H
#define CTL_SYNC_STATE_REWIND_H

#include "ctl/sync/state/mirror.h"

bool rewind_exists(const struct mirror *m);
/* Returns whether the record needs the tree `name` of the state directory. */
bool rewind_needs(const struct mirror *m, const char *name);
enum status rewind_drop(struct mirror *m, struct error *ret_error) MUST_CHECK;

/* These two are part of a commit, and leave an existing record alone. `name` is where the displaced entries will be. */
void rewind_note_tree(struct mirror *m, const char *name);
void rewind_record(struct mirror *m);

/*
 * Loads the earlier version, and the manifest of the switch that replaced it. Returns false if there is no record, or if it no longer fits
 * DIR. The machine must be idle.
 */
bool rewind_load(struct mirror *m, struct manifest *ret_earlier, struct manifest *ret_switch);
/* The step of PHASE_REWINDING: puts the displaced entries at `to`, and makes the earlier version the current one. Can be repeated. */
enum status rewind_uncommit(struct mirror *m, const char *to, struct error *ret_error) MUST_CHECK;

#endif
