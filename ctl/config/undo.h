/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds what a revision changed and builds the operations that undo it. Files and directory markers are restored together with their
 * attributes (proto/attributes.h). Attributes are bound to a key's create revision, so they are encoded again for a file that is
 * recreated.
 */
#ifndef CTL_CONFIG_UNDO_H
#define CTL_CONFIG_UNDO_H

#include "ctl/client/txn_batch.h"
#include "ctl/client/key_set.h"
#include "ctl/client/step_list.h"
#include "ctl/config/change_list.h"

struct undo_file {
    struct slice key;        /* a file's key or a directory's prefix */
    struct slice attributes; /* its attribute key */
    /* What the revision did: */
    bool is_changed, is_removed;
    bool are_attributes_changed, are_attributes_removed;
};

struct undo {
    struct arena arena;
    int64_t rev;
    struct slice top;       /* the path being undone, as a directory prefix */
    bool is_confined;       /* write nothing above top, where the user may lack permission */
    struct undo_file *list; /* sorted */
    size_t count, cap;
    /* The keys of all listed files, before the revision and now. They point to the own_ fields or to the caller's sets. */
    const struct key_set *before, *now;
    struct key_set own_before, own_now;
};

/* Record that the revision changed a file's key or an attribute key. undo_merge then sorts the list and leaves one entry per file. */
void undo_add_file(struct undo *u, struct slice key, bool is_removed);
void undo_add_attributes(struct undo *u, struct slice key, bool are_removed);
void undo_merge(struct undo *u);

/* The operation that restores one key, given the state in undo.now. */
struct undo_step {
    struct slice key;
    int64_t rev; /* current mod revision; 0: the key is absent */
    enum { UNDO_NOTHING, UNDO_PUT, UNDO_DELETE } act;
    struct slice value;
};
struct undo_steps {
    struct undo_step file, attributes;
    const char *what; /* one word for the change list */
};
void undo_find_steps(struct undo *u, const struct undo_file *f, struct undo_steps *ret_steps);
/*
 * A change to a directory's stamp. A directory that gains or loses an entry is stamped, and one that the revision created loses its
 * stamp. As in a publication, nothing above undo.top is stamped, except the parent of a single file.
 */
struct undo_stamp {
    struct slice key, directory;
    bool is_stamped; /* write the stamp if the directory remains */
    bool may_vanish; /* the revision created the directory: delete the stamp unless others have written there since */
};
/* Lists each stamp once and returns their number. The caller frees *ret_list. */
size_t undo_list_stamps(struct undo *u, struct undo_stamp **ret_list);
/* Appends the operation for a stamp to a transaction. */
void undo_write_stamp(const struct undo *u, const struct undo_stamp *s, struct buf *txn);

/* `path` is a key, with or without a trailing '/'. */
void undo_init(struct undo *u, struct slice path, int64_t rev);
/*
 * Initializes u with what the revision changed at `key` and below, which may be nothing. Fails with ST_COMPACTED if the history is
 * gone. Call undo_fini even after a failure.
 */
enum status undo_read(struct undo *u, struct client *c, struct slice key, int64_t rev, struct error *ret_error) MUST_CHECK;
void undo_fini(struct undo *u);

/* Reads the current keys again. */
enum status undo_read_now(struct undo *u, struct client *c, struct error *ret_error) MUST_CHECK;
/* Returns whether the file has changed since the revision. *ret_rev is the revision of that change, or 0 for a removal. */
bool undo_is_outdated(const struct undo *u, const struct undo_file *f, int64_t *ret_rev);
/* Initializes ret_batch with the undo operations, conditional on the state in u->now. The list of files must not be empty. */
void undo_build_batch(struct undo *u, bool is_dry_run, struct txn_batch *ret_batch);
/* Appends the same operations as steps. If is_required, a file that differs from u->now fails the commit; otherwise it is skipped. */
void undo_build_steps(struct undo *u, bool is_required, struct step_list *steps);
/* Returns the prefix of the lowest directory that holds everything that undo_build_steps touches. */
struct slice undo_directory(struct undo *u);
/* Returns the size of the values to restore. */
size_t undo_bytes(const struct undo *u);
void undo_summarize(struct undo *u, struct change_list *summary);

#endif
