/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The local side of raftctl sync: the directory DIR, and the state directory .NAME.sync beside it, which holds:
 *
 *     build/      the version that is being built, or that was rejected
 *     previous/   the version before the last switch, for programs that still have it open
 *     original/   what --force replaced when sync took DIR over
 *     manifest    lists DIR
 *     next        lists the version that is being switched to
 *     reload      exists from before a switch until the reload command has succeeded
 *     output      of the last command
 *
 * A switch exchanges build/ and DIR with one rename, so DIR is always one complete version. If a crash leaves `next` behind, the manifest
 * that matches DIR better is the valid one. A lock on the state directory excludes other processes.
 */
#ifndef CTL_SYNC_MIRROR_H
#define CTL_SYNC_MIRROR_H

#include "ctl/sync/walk.h"

#define MIRROR_BUILD "build"
#define MIRROR_OUTPUT "output"

struct mirror {
    struct buf path, state_path; /* absolute */
    struct buf name;             /* of DIR in its parent */
    int parent_fd, state_fd;
    bool may_replace_foreign;
    struct pulse pulse;
    struct manifest current; /* empty before the first switch */
    bool needs_reload;
    bool is_intact, is_empty; /* as of the last scan: DIR equals the manifest; DIR is missing or has no entries */
    const char *retired_name; /* what mirror_tidy renames build/ to; NULL: it does not hold an earlier version */
};

/* Locks the state directory and recovers from a crash. Fails if DIR has foreign content. Call mirror_close even after a failure. */
enum status mirror_open(struct mirror *m, const char *dir, bool may_replace_foreign, struct error *ret_error) MUST_CHECK;
void mirror_close(struct mirror *m);

/* Compares DIR with the manifest. Fails if DIR has entries that sync did not create, unless they may be replaced. */
enum status mirror_scan(struct mirror *m, struct error *ret_error) MUST_CHECK;
/* Makes build/, which `other` lists, the new DIR. Afterwards build/ and `other` are the earlier version, so a second call switches back. */
enum status mirror_switch(struct mirror *m, struct manifest *other, struct error *ret_error) MUST_CHECK;
/* Exchanges the manifest with `other`, which lists the same files at another revision. */
enum status mirror_relabel(struct mirror *m, struct manifest *other, struct error *ret_error) MUST_CHECK;
void mirror_set_reloaded(struct mirror *m);
/* Moves the earlier version out of build/ after a switch, and removes the one before it. */
enum status mirror_tidy(struct mirror *m, struct error *ret_error) MUST_CHECK;

/* Sets the message for errno after an operation on `name` in the state directory. Returns ST_IO. */
enum status mirror_fail(struct mirror *m, const char *what, const char *name, struct error *ret_error);

#endif
