/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Derives file operations (create, write, remove, rename) from the keys that one revision changed. A directory comes with its first
 * key and goes with its last one, whether or not that is its marker. A rename is recognized when one file, or one directory with its
 * contents, is deleted and the same number of keys is written under one new name. The contents may differ. Pure.
 */
#ifndef FSD_INOTIFY_ACTIONS_H
#define FSD_INOTIFY_ACTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

struct key_change {
    struct slice key;
    bool is_deleted;
    bool is_replaced;    /* with is_deleted: the revision also writes the key again */
    bool is_new;         /* the key was created */
    bool is_empty;       /* its value is empty */
    bool had_value;      /* its previous value was not empty; a marker with a value is also the file %empty */
    uint32_t digest;     /* of its value, or of the last one if it is deleted; 0: unknown */
    size_t existing_len; /* the directories of the key with a longer prefix have appeared or vanished in this revision */
};

enum file_action_kind { ACTION_CREATE, ACTION_WRITE, ACTION_REMOVE, ACTION_RENAME, ACTION_SETATTR };

struct file_action {
    enum file_action_kind kind;
    bool is_dir;      /* keys end with '/', as does that of a file named %empty */
    bool has_content; /* for a created file */
    bool is_moved;    /* the removal of a directory that is part of a rename, so that only its own watchers need an event */
    bool is_arrival;  /* the creation of a directory that a move has put in the place of an empty one */
    struct slice key, to;
    uint32_t digest, to_digest; /* for the rename of a file: as in struct key_change */
    int64_t rev;                /* for a creation, write or attribute change that a scan found (key_index.h); otherwise 0 */
    int64_t private_rev;        /* for an attribute change that adds a reader: since then only the owner could read; otherwise 0 */
};

/* Reports the operations in a valid order: removals, a directory after its contents; then new directories, parents first; then files. */
void actions_of_revision(const struct key_change *changes, size_t count, void (*report)(void *arg, const struct file_action *a), void *arg);

#endif
