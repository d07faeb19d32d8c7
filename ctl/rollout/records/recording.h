/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the record (records.h) of one command up to date, from its first wave or its commit to its outcome. The calls block. */
#ifndef CTL_ROLLOUT_RECORDS_RECORDING_H
#define CTL_ROLLOUT_RECORDS_RECORDING_H

#include "ctl/rollout/records/record_store.h"

struct recording {
    struct client *client;
    struct slice prefix;  /* of the directory that has the records; empty: the command is not recorded */
    struct record record; /* from record_begin; its texts are borrowed. Its ID is THIS_REV until it is stored */
    /* Only for an undo or a revert: */
    bool sets_live;                /* it brings back a whole version; otherwise it is an edit of the live publication */
    const struct record *restored; /* the publication of that version; NULL: unknown */
};

/* Stores the record before the first wave. With is_resumed, it takes over that of the earlier publisher. */
void recording_begin_waves(struct recording *g, bool is_resumed);
/* Works as changes_commit, and records the changes. */
enum status recording_commit(struct recording *g, struct changes *ch, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Works as changes_commit for the rollback of the publication. Set the host and the error of the record first. */
enum status recording_commit_rollback(struct recording *g, struct changes *ch, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Stores the outcome with the host and the error of the record, unless the rollout was aborted or rolled back. */
void recording_end(struct recording *g, enum record_outcome outcome);
/* Appends who has aborted the rollout, if another command has. */
enum status recording_check_aborted(const struct recording *g, struct buf *ret_reason, struct error *ret_error) MUST_CHECK;

/* Marks a running or abandoned rollout as aborted by this process. Returns false for any other record. */
bool recording_abort(struct records *rs, struct record *r);

#endif
