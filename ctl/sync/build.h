/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds one version of the tree in the mirror's build/ directory. A file that DIR already has is hard-linked, and only the others are
 * fetched. Every entry is created exclusively, in a directory that the build has just created, so no path can lead through a symbolic link.
 */
#ifndef CTL_SYNC_BUILD_H
#define CTL_SYNC_BUILD_H

#include "ctl/sync/mirror.h"

struct build {
    struct mirror *mirror; /* freshly scanned */
    struct client *client;
    struct manifest *plan; /* gets the digests and identities of the files */
    int64_t read_rev;      /* of the listing that the plan was made from */
    bool is_continuous;    /* see struct updater */
    /* Results. */
    size_t fetched_count;
    bool is_changed;     /* false: DIR already has these contents, and build/ does not exist */
    bool is_store_error; /* the failure was not a local one, and not caused by the tree */
};

/* Builds the plan, and flushes it to disk. */
enum status build_run(struct build *b, struct error *ret_error) MUST_CHECK;

#endif
