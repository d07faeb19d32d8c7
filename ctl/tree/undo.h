/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds what a revision changed and builds the operations that undo it. Files and directory markers are restored together with their
 * attributes (proto/attributes.h). Attributes are bound to a key's create revision, so they are encoded again for a file that is
 * recreated. A file whose attributes the revision did not change keeps its current ones.
 */
#ifndef CTL_TREE_UNDO_H
#define CTL_TREE_UNDO_H

#include "ctl/tree/tree_diff.h"

/* What leases mean for the undo of a file (undo_leases.h). */
enum undo_fate {
    FATE_UNDONE,      /* it returns with its old lease, if it had one */
    FATE_KEEPS_LEASE, /* it still has that lease, and keeping it needs no permission */
    FATE_EXPIRED,     /* that lease is not usable, so the file is deleted */
    FATE_ABSENT,      /* it is gone and stays so; it leaves the list */
    FATE_SPARED,      /* it stays as it is, and leaves the list */
};

struct undo_file {
    struct slice key;        /* a file's key or a directory's prefix; must be first, for order_slices */
    struct slice attributes; /* its attribute key */
    /* What the revision did: */
    bool is_changed, is_removed;
    bool are_attributes_changed, are_attributes_removed;
    mode_t written_mode; /* in those attributes, or 0; known only after undo_save */
    bool is_restricted;  /* the undo takes readers from a directory above it; known only once the steps are built */
    enum undo_fate fate;
};

struct undo {
    struct arena arena;
    int64_t rev;            /* the last revision that is undone */
    struct slice top;       /* the path being undone, as a directory prefix */
    bool is_confined;       /* write nothing above top, where the user may lack permission */
    bool is_saved;          /* by undo_save: the undo keeps the attributes that others have set since the revision */
    bool is_since;          /* by undo_read_since */
    struct undo_file *list; /* sorted */
    size_t count, cap;
    size_t same_count;      /* undo_read_since: the files that have changed, but are as they were, and so are not listed */
    struct undo_note *left; /* the expiring files that are not undone, sorted (undo_leases.h) */
    size_t left_count, left_cap;
    /* The keys of all listed files, before the revision and now. They point to the own_ fields or to the caller's sets. */
    const struct key_set *before, *now;
    struct key_set own_before, own_now;
};

/*
 * Initializes u with what the revision changed at `key` and below, which may be nothing. Fails with ST_COMPACTED if the history is
 * gone. Call undo_fini even after a failure.
 */
enum status undo_read(struct undo *u, struct client *c, struct slice key, int64_t rev, struct error *ret_error) MUST_CHECK;
/* Initializes u with what has changed at `key` and below between two revisions, and is not as it was. Works as undo_read otherwise. */
enum status undo_read_since(struct undo *u, struct client *c, struct slice key, int64_t old_rev, int64_t current_rev,
                            struct error *ret_error) MUST_CHECK;
/* Initializes u with what the changes are about to replace, so that their undo needs no history. Set u->rev after the commit. */
enum status undo_save(struct undo *u, struct client *c, const struct changes *ch, struct error *ret_error) MUST_CHECK;
void undo_fini(struct undo *u);

/* Reads the current keys again. */
enum status undo_read_now(struct undo *u, struct client *c, struct error *ret_error) MUST_CHECK;
/* Sets u->now to what the changes of undo_save will leave, without their values, so that their undo can be built as a dry run. */
void undo_predict_now(struct undo *u);
/* Returns whether the file has changed since the revision. *ret_rev is the revision of that change, or 0 for a removal. */
bool undo_is_outdated(const struct undo *u, const struct undo_file *f, int64_t *ret_rev);
/* Initializes *ret_changes with the undo, on the condition that the files are as in u->now. The list of files must not be empty. */
void undo_build(struct undo *u, bool is_dry_run, struct changes *ret_changes);
/* Blocks, to find out which directories exist without their markers. */
void undo_summarize(struct undo *u, struct client *c, struct summary *summary);

/*
 * Fills the rollback of a publication that is not committed yet. `ch` and `d` were computed from `current`. The rollback skips the files
 * that change again. Reads the values that it restores into `current`.
 */
enum status undo_build_rollback(const struct tree_diff *d, struct key_set *current, struct client *c, struct changes *ch,
                                struct error *ret_error) MUST_CHECK;

#endif
