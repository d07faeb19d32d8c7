/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that implement mirror.h share. A state directory is "apart" if it is below --state-dir. */
#ifndef CTL_SYNC_STATE_MIRROR_INTERNAL_H
#define CTL_SYNC_STATE_MIRROR_INTERNAL_H

#include "ctl/sync/state/mirror.h"

#define STATE_SUFFIX ".sync"

/* ---- mirror.c ---- */

/* Reads a manifest of any state directory. A missing or corrupt file is no error. Returns false with errno. */
bool mirror_read_manifest(int dir_fd, const char *name, struct manifest *ret_manifest);
/* Loads what mirror_store has stored, and sets m->machine to the state that recovers from it. */
enum status mirror_load_machine(struct mirror *m, struct error *ret_error) MUST_CHECK;

/* ---- mirror_paths.c ---- */

/* Sets m->path, m->parent and m->name from m->given. */
enum status mirror_locate(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Creates and resolves --state-dir, and calls mirror_locate. */
enum status mirror_locate_apart(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Sets m->state_path, and returns whether it exists. */
bool mirror_choose_state_path(struct mirror *m, bool is_apart);
/* Appends how the names of a target's state directories begin. Below --state-dir, targets with the same name must differ. */
void mirror_append_state_name(const char *target, bool is_apart, struct buf *out);
/* Returns whether `name` is the state directory that `m` has open. */
bool mirror_is_own_state(const struct mirror *m, int dir_fd, const char *name);
bool mirror_has_read_only_parent(struct mirror *m);

/* ---- mirror_upgrade.c ---- */

/* Converts what release 0.3.0 has left in the state directory. m->current must be loaded. */
enum status mirror_upgrade(struct mirror *m, struct error *ret_error) MUST_CHECK;

#endif
