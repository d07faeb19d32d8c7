/* SPDX-License-Identifier: Apache-2.0 */
/* Walks over a local directory tree. No walk follows a symbolic link. Each function returns false after an error, which is in errno. */
#ifndef CTL_SYNC_WALK_H
#define CTL_SYNC_WALK_H

#include "ctl/sync/manifest.h"
#include "ctl/sync/pulse.h"

struct scan {
    bool removes_foreign;     /* input: remove the entries that the manifest lacks */
    size_t found_count;       /* entries on disk, including the root; the contents of a foreign directory do not count */
    size_t intact_count;      /* entries of the manifest that are unchanged */
    size_t foreign_count;     /* entries on disk that the manifest lacks; never the root */
    struct buf first_foreign; /* its path; the caller frees it */
};

/* Compares the directory `name` with a manifest, and sets is_intact of each entry. A missing directory has no entries. */
bool walk_scan(int parent_fd, const char *name, struct manifest *m, const struct pulse *pulse, struct scan *s);
/* Removes `name` with everything below it, if it exists. Fails at a mount point, without entering it. */
bool walk_remove(int parent_fd, const char *name, const struct pulse *pulse);

/* Opens a directory, but not through a symbolic link. Returns -1 after an error. */
int walk_open_dir(int parent_fd, const char *name);

#endif
