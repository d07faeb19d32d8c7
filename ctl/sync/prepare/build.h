/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds one version of the tree in the mirror's build/ directory. A file that the old version has is taken from a kept tree (kept_tree.h) or copied,
 * because programs such as cron distrust a file with two hard links. Every entry is created exclusively, in a directory that the build has
 * just created, so no path can lead through a symbolic link.
 *
 * An entry gets the owner and the rights (rights.h) of the one that it replaces, and so does the stand-in for a shared directory. A new entry
 * therefore inherits from the kernel what it would inherit in DIR.
 */
#ifndef CTL_SYNC_PREPARE_BUILD_H
#define CTL_SYNC_PREPARE_BUILD_H

#include "ctl/sync/state/mirror.h"

struct build {
    struct mirror *mirror;
    struct client *client;
    struct manifest *plan;      /* gets the digests and identities of the files */
    const struct manifest *old; /* freshly scanned */
    int old_fd;                 /* its directory, or -1 */
    int rendered_fd;            /* the directory that the plan lists, with its digests; -1: fetch from the store */
    int64_t read_rev;           /* of the listing that the plan was made from */
    bool is_old_intact;
    bool is_continuous;    /* see struct updater */
    bool is_on_trial;      /* DIR has an unproven version */
    bool keeps_changes;    /* DIR stays as it is if it has this version. deploy_run clears this if it has another */
    bool is_source;        /* the tree stays in the state directory, and gets no --owner */
    bool is_sparse;        /* leave out the entries that stay in place */
    const char *kept;      /* from which to take unchanged entries, or NULL */
    const char *copy_name; /* NULL, or the name to build instead of build/, with hidden files */
    /* Results. */
    size_t fetched_count;
    bool is_changed;     /* false: the old version has these contents, and build/ does not exist */
    bool is_repair;      /* after DEPLOY_CHECK_ONLY: only local changes distinguish DIR from the plan */
    bool is_store_error; /* the failure was not a local one, and not caused by the tree */
};

/* Builds the plan, and flushes it to disk. */
enum status build_run(struct build *b, struct error *ret_error) MUST_CHECK;
/*
 * Copies the current version as it is in DIR now to `name` in the state directory. A spare is a kept tree with the owners and rights of DIR; any
 * other copy has the published modes. *ret_has_copy is false if DIR does not exist.
 */
enum status build_copy(struct mirror *m, const char *name, bool is_spare, bool *ret_has_copy, struct error *ret_error) MUST_CHECK;
/* Fills previous/ if the next exchange could take nothing from it. Call it when there is time; a failure only costs a later copy. */
void build_spare(struct mirror *m);

/* Sets b->is_store_error from the result of a request to the store, and returns that result. */
static inline enum status build_note_store_status(struct build *b, enum status st)
{
    b->is_store_error = st != ST_OK;
    return st;
}

#endif
