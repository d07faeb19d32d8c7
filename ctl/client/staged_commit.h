/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Commits changes that are too large for a transaction, in one revision (raftfs.Tree/Commit). The steps are uploaded in chunks under a
 * lease, with a progress line. A failure revokes the lease. If the process dies, the lease expires after STAGING_TTL_S. The calls block.
 */
#ifndef CTL_CLIENT_STAGED_COMMIT_H
#define CTL_CLIENT_STAGED_COMMIT_H

#include "ctl/client/client.h"
#include "ctl/client/step_list.h"

#define STAGING_TTL_S 60

struct staged_commit {
    struct slice directory;     /* ends with '/'; the user needs read and write permission on all of it */
    struct step_list *head;     /* one required step, already begun; its conditions may reach outside the directory */
    struct step_list *changes;  /* must not be empty */
    struct step_list *rollback; /* runs after confirm_seconds unless the commit is confirmed (proto/pending.h) */
    int64_t confirm_seconds;    /* 0: no rollback */
    bool is_dry_run;            /* check sizes, permissions and free space, and change nothing */
    bool is_rollback;           /* it undoes a failed publication, so an interrupt (interrupt.h) does not stop it */
    struct slice expiring;      /* the transaction of a raftfs.ExpiringRollback; may be empty */
};

/* Returns whether this value of staged_commit.expiring is too large for the members' --max-request-bytes. Sends one request. */
bool staged_commit_is_too_large(struct client *c, struct slice directory, struct slice expiring);
/* Returns whether the store is raftd, and has raised its cluster version. Returns false if its status cannot be read. */
bool staged_commit_is_supported(struct client *c);

/* Uploads and commits; call it once. *ret_rev is as for txn_batch_commit. The error message says if the outcome is unknown. */
enum status staged_commit_run(struct staged_commit *s, struct client *c, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Deletes the chunks of a rollback that is no longer pending. After a failure they stay until their lease expires. */
void staged_commit_discard(struct client *c, struct slice directory, Raftfs__Chunks *chunks);

#endif
