/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The records of a directory: one for each publication, rollout, undo and revert (doc/formats/rollouts.md). Pure.
 *
 * A publication is identified by its revision. The "live" one is the publication that the directory was last set to; files may have been
 * edited since. Any writer of the directory can write its records, so decoding accepts any bytes, and all texts are safe to print.
 */
#ifndef CTL_ROLLOUT_RECORDS_RECORDS_H
#define CTL_ROLLOUT_RECORDS_RECORDS_H

#include "ctl/client/key_set.h"

#define RECORDS_MAX 32
#define RECORD_TEXT_BYTES_MAX 256
#define RECORD_ERROR_BYTES_MAX 768
#define THIS_REV INT64_MAX /* stands for the revision that will write the records */

enum record_action { ACTION_PUBLISH, ACTION_UNDO, ACTION_REVERT, ACTION_COUNT };

enum record_outcome {
    RECORD_PUBLISHED, /* no command has waited for the hosts */
    RECORD_RUNNING,
    RECORD_APPLIED,
    RECORD_FAILED,      /* and was not rolled back */
    RECORD_STOPPED,     /* the waves failed, so nothing was published */
    RECORD_ABORTED,     /* by undo or rollout --abort */
    RECORD_ROLLED_BACK, /* by the publisher, or at the deadline of --confirm */
    RECORD_SUPERSEDED,  /* a later change has replaced it before its verdict or its rollback */
    RECORD_ABANDONED,   /* the publisher has died */
    RECORD_OUTCOME_COUNT,
};

struct record {
    int64_t id;            /* the revision that first wrote the record */
    int64_t rev;           /* that changed the files; 0: none has */
    int64_t before_rev;    /* the publication that was live before; 0: none, or unknown */
    int64_t undone_rev;    /* of the rollback, undo or revert that left this publication; 0: none */
    int64_t time_s;        /* since 1970; 0: unknown */
    int64_t commit_time_s; /* the committer's date of `commit`; 0: unknown */
    int64_t lease;         /* of the publisher's lock */
    int64_t confirm_s;     /* the value of --confirm, until the confirmation or the deadline */
    bool is_new;           /* it has not been stored yet */
    bool accepts_edits;    /* the publication has changed no file; before_rev is then the last one that has */
    enum record_action action;
    enum record_outcome outcome;
    struct slice by, user; /* the local account and machine, and the store user */
    struct slice message, commit;
    struct slice host, error; /* the first host that failed, and the reason */
};

struct records {
    struct key_set keys;             /* owns the texts; keys.rev is the revision at which the records were read */
    struct slice prefix;             /* borrowed */
    struct record list[RECORDS_MAX]; /* sorted by ID */
    size_t count;
    int64_t live_rev;       /* 0: none, or unknown */
    int64_t last_rev;       /* the last recorded revision that changed the files */
    int64_t key_rev, lease; /* of the key; 0: it does not exist */
    bool is_denied;         /* the user may not read the key */
};

void records_init(struct records *rs, struct slice prefix);
void records_fini(struct records *rs);
/* Fills empty records from their key. */
void records_decode(struct records *rs, const Mvccpb__KeyValue *kv);
void records_encode(const struct records *rs, struct buf *out);
/* Replaces THIS_REV with a revision. */
void records_resolve(struct records *rs, int64_t rev);

/* Each returns NULL if there is no such record. A result is valid until the next records_add. */
struct record *records_find(struct records *rs, int64_t id);
struct record *records_find_rev(struct records *rs, int64_t rev);
/* Returns the live publication or, if that has only accepted edits, the one that was edited. */
struct record *records_live_change(struct records *rs);
/* Returns the newest record of a publish command that follows or followed the hosts. */
struct record *records_last_rollout(struct records *rs);

/* Adds a copy, with its texts escaped and shortened. A full list loses its oldest record that is neither live nor running. */
struct record *records_add(struct records *rs, const struct record *r);
/* Sets how a record has ended. Copies the texts. */
void records_end(struct records *rs, struct record *r, enum record_outcome outcome, struct slice host, struct slice error);
/* Notes that the revision `rev` publishes the files of a record. */
void records_publish(struct records *rs, struct record *r, int64_t rev);
/* Notes that the revision `rev` leaves the live publication for the publication live_rev. */
void records_return(struct records *rs, int64_t live_rev, int64_t rev);

const char *record_action_name(enum record_action action);
const char *record_outcome_name(enum record_outcome outcome);

#endif
