/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the records of a directory (records.h). They are one staging key, so they have the directory's permissions, and are no
 * part of its tree. A change goes through even if the store refuses its record; raftctl then prints a warning. The calls block.
 */
#ifndef CTL_ROLLOUT_RECORDS_RECORD_STORE_H
#define CTL_ROLLOUT_RECORDS_RECORD_STORE_H

#include "ctl/rollout/records/records.h"
#include "ctl/tree/changes.h"

/*
 * Reads the records at `rev`, or the current ones if that is 0. It adds what no command could record: the death of a publisher, the
 * deadline of --confirm, and the last change by a raftctl before 0.7.0. Call records_fini even after a failure.
 */
enum status records_read(struct records *rs, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error) MUST_CHECK;
/* Finds out whether the publisher of a record still had its lock when the records were read. */
enum status records_has_publisher(struct records *rs, const struct record *r, struct client *c, bool *ret_is_alive,
                                  struct error *ret_error) MUST_CHECK;

/*
 * Finds a directory at, above or below `prefix` whose live publication is later than `rev`, and appends its prefix to ret_directory. A
 * subdirectory counts only if concerns_fn, which may be NULL, accepts it. It skips the parents that the user may not read. For a
 * rollback, an undo or a revert to a whole earlier version counts too, because that version can share files with `rev`.
 */
struct successor_query {
    struct slice prefix;
    int64_t rev;
    bool (*concerns_fn)(const void *arg, struct slice subdirectory);
    const void *arg;
    struct changes *rollback;  /* of `rev`; it gets the conditions that the result still holds; may be NULL */
    bool skips_accepted_edits; /* a publication that has changed no file does not count */
};
enum status records_find_successor(const struct successor_query *q, struct client *c, int64_t *ret_rev, struct buf *ret_directory,
                                   struct error *ret_error) MUST_CHECK;
/* Makes the changes fail if the records of the directory were written after `rev`. */
void records_require_unchanged(struct slice prefix, int64_t rev, struct changes *ch);

/* A change to the current records. The function runs again after a conflict, and returns false if there is nothing to write. */
struct record_edit {
    struct slice prefix;
    bool (*edit_fn)(void *arg, struct records *rs);
    void *arg;
};
/* Works as changes_commit, and writes the records in the same revision. Those of a staged commit follow in the next one. */
enum status records_commit(const struct record_edit *e, struct changes *ch, struct client *c, int64_t *ret_rev,
                           struct error *ret_error) MUST_CHECK;
/* Writes only the records. Returns their revision, or 0 if it has not written them. */
int64_t records_update(const struct record_edit *e, struct client *c);

/* Makes this client the author of the records and the grantor of their lease, unless the directory no longer exists. */
enum status records_take_over(struct client *c, struct slice prefix, struct error *ret_error) MUST_CHECK;
/*
 * Reads the keys of the records at and below a directory into an empty set. Appends their deletion to the transaction that removes the
 * directory, unless the keys of a running command lie among them.
 */
enum status records_plan_removal(struct key_set *records, struct client *c, struct slice prefix, struct buf *txn,
                                 struct error *ret_error) MUST_CHECK;
/* Revokes their leases after the revision `rev` has removed the directory, which deletes any that are left. Warns if that fails. */
void records_finish_removal(const struct key_set *records, struct client *c, int64_t rev);

/* Returns a record that this process begins now. Its text `by` is in static memory. */
struct record record_begin(enum record_action action);

#endif
