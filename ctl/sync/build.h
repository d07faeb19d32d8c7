/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds one version of the tree in the mirror's build/ directory. A file that the old version has is taken from previous/ (reuse.h) or
 * copied, because programs such as cron distrust a file with two hard links. Every entry is created exclusively, in a directory that the
 * build has just created, so no path can lead through a symbolic link.
 */
#ifndef CTL_SYNC_BUILD_H
#define CTL_SYNC_BUILD_H

#include "ctl/sync/mirror.h"

struct build {
    struct mirror *mirror;
    struct client *client;
    struct manifest *plan;      /* gets the digests and identities of the files */
    const struct manifest *old; /* freshly scanned */
    int old_fd;                 /* its directory, or -1 */
    int rendered_fd;            /* the directory that the plan lists, with its digests; -1: fetch from the store */
    int64_t read_rev;           /* of the listing that the plan was made from */
    bool is_old_intact;
    bool is_continuous; /* see struct updater */
    bool is_source;     /* the tree is for the render command, and gets no --owner */
    bool is_sparse;     /* leave out the entries that stay in place */
    bool uses_previous; /* `old` is the current version, and the build will be exchanged with it */
    /* Results. */
    size_t fetched_count;
    bool is_changed;     /* false: the old version has these contents, and build/ does not exist */
    bool is_store_error; /* the failure was not a local one, and not caused by the tree */
};

/* Builds the plan, and flushes it to disk. */
enum status build_run(struct build *b, struct error *ret_error) MUST_CHECK;

#endif
