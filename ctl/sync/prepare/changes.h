/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which operations turn a shared directory from one version into the next. Pure: it needs both manifests freshly scanned. */
#ifndef CTL_SYNC_PREPARE_CHANGES_H
#define CTL_SYNC_PREPARE_CHANGES_H

#include "ctl/tree/manifest.h"

/* Returns whether two entries have the same mode, and withhold the same part of it to stay private (private_modes.h). */
bool changes_have_same_mode(const struct manifest_entry *a, const struct manifest_entry *b);
/* Marks the directories of `next` that exist without sync having created them. */
void changes_mark_shared(const struct manifest *current, struct manifest *next);
/* Returns the entry of `current` that can stay for `e`, or NULL. */
const struct manifest_entry *changes_find_kept(const struct manifest *current, const struct manifest_entry *e);
/* Replaces next->changes: removals come first, deepest first. Returns the first change that displaces something foreign, or NULL. */
const struct local_change *changes_plan(const struct manifest *current, struct manifest *next, bool is_forced);

#endif
