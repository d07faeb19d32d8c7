/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a revision has changed, and what undoes it. Files, and the markers of directories, are put back together with the attributes that were theirs
 * (proto/attributes.h): these belong to one life of a file, and a file that was removed begins another one.
 */
#ifndef CTL_CONFIG_UNDO_H
#define CTL_CONFIG_UNDO_H

#include "ctl/client/txn_batch.h"
#include "ctl/client/key_set.h"
#include "ctl/config/change_list.h"

struct undo_file {
    struct slice key;        /* of a file, or a directory's prefix */
    struct slice attributes; /* their key */
    /* By this revision: */
    bool is_changed, is_removed;
    bool are_attributes_changed, are_attributes_removed;
};

struct undo {
    struct arena arena;
    int64_t rev;
    struct slice top;       /* the directory at the path that it is about */
    bool is_confined;       /* to it: who may write there may not write above */
    struct undo_file *list; /* sorted */
    size_t count, cap;
    /* All of their keys, before that revision and at present: in memory of its own, or somebody else's. */
    const struct keys *before, *now;
    struct keys own_before, own_now;
};

/* Makes a change of one of its keys known, by the event of a watch or in the same way; then undo_merge. */
void undo_add_file(struct undo *u, struct slice key, bool is_removed);
void undo_add_attributes(struct undo *u, struct slice key, bool are_removed);
void undo_merge(struct undo *u);

/* What brings back one file, if the keys are as they are now. */
struct undo_step {
    struct slice key;
    int64_t rev; /* of what is there now; 0: nothing is */
    enum { UNDO_NOTHING, UNDO_PUT, UNDO_DELETE } act;
    struct slice value;
};
struct undo_steps {
    struct undo_step file, attributes;
    const char *what; /* in a word */
};
void undo_find_steps(struct undo *u, const struct undo_file *f, struct undo_steps *ret_steps);
/*
 * What it does to the stamps of directories: those in which files come or go get new ones, and those that came with the revision lose theirs. Each once,
 * and none above u->top, as where it is published, but for a single file's own directory. *ret_list is the caller's to free.
 */
struct undo_stamp {
    struct slice key, directory;
    bool is_stamped; /* if it stays */
    bool may_go;     /* nothing was there before: it goes unless others have written there since */
};
size_t undo_list_stamps(struct undo *u, struct undo_stamp **ret_list);
/* Appends an operation to a transaction. */
void undo_write_stamp(const struct undo *u, const struct undo_stamp *s, struct buf *txn);

/* path: its key, with or without a '/' at its end. */
void undo_init(struct undo *u, struct slice path, int64_t rev);
/* key: of a path: what the revision has changed there and below. It may be nothing. ST_COMPACTED. In place of undo_init; undo_fini in any case. */
enum status undo_read(struct undo *u, struct client *c, struct slice key, int64_t rev, struct error *ret_error) MUST_CHECK;
void undo_fini(struct undo *u);

/* What is at present, anew. */
enum status undo_read_now(struct undo *u, struct client *c, struct error *ret_error) MUST_CHECK;
/* Has anybody changed it since? *ret_rev: when; 0: it was removed. */
bool undo_is_outdated(const struct undo *u, const struct undo_file *f, int64_t *ret_rev);
/* What undoes it, if all is still as it is in u->now; there is something. In place of changes_init. */
void undo_make(struct undo *u, bool is_dry, struct changes *ret_changes, struct told *told);

#endif
