/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any number of changes as one transaction, and so one revision: all of it is done, or nothing.
 *
 * A member allows some operations a transaction, and nearly as many again in each transaction inside (etcd's rule): so they are spread over three
 * levels. Where a condition does not hold, a key that is not there is to be written with the value it has: for that the whole transaction is
 * refused.
 */
#ifndef CTL_CLIENT_TXN_BATCH_H
#define CTL_CLIENT_TXN_BATCH_H

#include "ctl/client/client.h"

struct changes {
    unsigned fan;                  /* operations a transaction, on each level */
    struct buf txn;                /* the outermost: what is finished */
    struct buf middle;             /* the one inside that is being filled */
    struct buf conditions, writes; /* the ones inside of that */
    unsigned middle_count, condition_count, write_count, group_count;
    struct buf nowhere; /* a key that is not there */
    size_t nowhere_len;
    size_t count; /* of writes */
    bool is_dry;
};

/* count: of writes and conditions that will come, at most. key: one that the user may write, or a directory's prefix. */
void changes_init(struct changes *c, size_t count, struct slice key);
void changes_fini(struct changes *c);

/*
 * Makes it a dry run; call it before adding anything. The operations go into the branch that is never taken, so the request has the size of
 * the real one. The store checks its limits and the user's permissions as usual, but changes nothing.
 */
void changes_make_dry(struct changes *c);

void changes_put(struct changes *c, struct slice key, struct slice value);
void changes_delete(struct changes *c, struct slice from, struct slice end);
/* Any other operation, as txn_put and its like write one. */
void changes_add(struct changes *c, struct slice op);
/* If nothing is in [from, end). */
void changes_if_none(struct changes *c, struct slice from, struct slice end);
/* If it is there; if nothing in [from, end) was written after rev; if its newest revision is this one (0: there is no such key). */
void changes_if_there(struct changes *c, struct slice key);
void changes_if_none_newer(struct changes *c, struct slice from, struct slice end, int64_t rev);
void changes_if_rev(struct changes *c, struct slice key, int64_t rev);

/*
 * *ret_rev: in which it was done; 0: a condition did not hold, and nothing was. Any failure but a refusal leaves open whether it was done; the error
 * says so. Once. After a dry run that the store has accepted, *ret_rev is the current revision.
 */
enum status changes_commit(struct changes *c, struct client *client, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;

#endif
