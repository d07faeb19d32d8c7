/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the edits that sync replaces. An edit is a file or link in DIR whose contents sync has not written. The last one of each path is kept
 * for 30 days as edits/PATH.sync~ in the state directory, and the modification time of that copy is the time at which it was kept.
 * The first switch after a restore keeps all files that it replaces, those of sync below edits/before-restore.sync~/.
 *
 *     struct edit_keeper k = {.mirror = m};     kept_edits_add(&k, root_fd, path); ...     kept_edits_end(&k);     replace the files
 *
 * A copy appears complete, and is on disk before the edit leaves DIR. The calls can be repeated, so the recovery from a crash needs no record
 * of them. Without room for a copy, a hard link keeps the file. A failure is only logged, because it must not stop an update.
 */
#ifndef CTL_SYNC_STATE_KEPT_EDITS_H
#define CTL_SYNC_STATE_KEPT_EDITS_H

#include "ctl/sync/state/mirror.h"

/* Set the first field, and zero the others. */
struct edit_keeper {
    struct mirror *mirror;
    size_t kept_count, failed_count;
};

/* Keeps the file at `path` below DIR, which is root_fd, unless m->current or m->next has those contents. An untouched file costs one stat. */
void kept_edits_add(struct edit_keeper *k, int root_fd, const char *path);
void kept_edits_end(struct edit_keeper *k);
/* Makes those calls for all of a DIR that is about to be exchanged. With --force, that includes the files that others have added. */
void kept_edits_add_dir(struct mirror *m);
/*
 * Keeps the edits that an exchange has just moved to build/, because they came after the last scan of DIR. Call it after kept_tree_hide.
 * Files that are not hidden are left to the next call, unless the commit will discard them.
 */
void kept_edits_add_exchanged(struct mirror *m, bool is_discarded);
/* Keeps the edits that reached previous/ unnoticed, because they came after the last scan of DIR. `list` must be freshly scanned. */
void kept_edits_add_previous(struct mirror *m, const struct manifest *list);

/* Removes the copies that have expired. It makes no system call until one is due. */
void kept_edits_expire(struct mirror *m);
/* Takes the result of an update, and removes the large copies if it has failed on a full disk. Returns whether a retry may succeed. */
bool kept_edits_make_room(struct mirror *m, enum status result);

#endif
