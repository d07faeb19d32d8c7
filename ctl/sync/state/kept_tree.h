/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A kept tree is a tree in the state directory that outlasts an update: NAME/, with the manifest NAME.manifest. A missing or outdated manifest
 * only costs copies. Hiding renames the files of a tree as walk.h describes, unless --state-dir keeps them away from the service.
 *
 * A build can take the unchanged parts of a kept tree, which are on disk already and have one hard link each:
 *
 *     kept_tree_plan(m, name, old, plan);     create the other entries in build/     kept_tree_take(m, name, plan, build_fd);
 *
 * A directory moves only if everything below it is unchanged. So a program that still has it open never finds an unchecked file there.
 */
#ifndef CTL_SYNC_STATE_KEPT_TREE_H
#define CTL_SYNC_STATE_KEPT_TREE_H

#include "ctl/sync/state/mirror.h"

/* Loads the manifest, and scans the kept tree with `s`. Returns false, and an empty manifest, if either fails. */
bool kept_tree_load(struct mirror *m, const char *name, struct scan *s, struct manifest *ret_list);
/* Writes the manifest or, if `list` is NULL, removes it. */
enum status kept_tree_save(struct mirror *m, const char *name, const struct manifest *list, struct error *ret_error) MUST_CHECK;
/* Makes the current manifest that of previous/, without a flush. Call it during the commit that has moved the current version there. */
void kept_tree_save_previous(struct mirror *m);
/* Empties `list`. If it describes previous/, the next kept_tree_load gets it from memory. */
void kept_tree_remember(struct mirror *m, struct manifest *list);
/* Hides the trees that a crash or release 0.4.0 has left with their real names. */
void kept_tree_hide_all(struct mirror *m);
bool kept_tree_has_manifest(struct mirror *m, const char *name);

/* Hides the files of `list` in the tree `name`, as far as possible. Their identities stay valid. Returns whether it has renamed any. */
bool kept_tree_hide(struct mirror *m, const char *name, struct manifest *list);
/* Gives the hidden files of `list` their real names. Returns false after an error, which is in errno. */
bool kept_tree_reveal(struct mirror *m, const char *name, struct manifest *list, bool flushes);

/*
 * The caller has set is_reused for the entries that the scanned version `old` has unchanged. This clears it unless the kept tree has the same,
 * untouched. The entries that keep it get their digests and identities.
 */
void kept_tree_plan(struct mirror *m, const char *name, const struct manifest *old, struct manifest *plan);
/*
 * Call it last: the owner of a moved directory may have it open, and could redirect later writes in build/. Afterwards, the directories
 * without is_reused are those that need a flush.
 */
bool kept_tree_take(struct mirror *m, const char *name, struct manifest *plan, int build_fd);

#endif
