/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Builds one atomic transaction, and so one revision, from any number of writes and conditions.
 *
 * etcd limits the operations per transaction, but allows nearly as many again in each nested transaction. The batch therefore spreads
 * its operations over three levels. A failed comparison in a nested transaction would not stop the others, so its failure branch puts
 * an absent key with ignore_value. That error rejects the whole transaction.
 */
#ifndef CTL_CLIENT_TXN_BATCH_H
#define CTL_CLIENT_TXN_BATCH_H

#include "ctl/client/client.h"

/* Initialize with zeros and `key`. */
struct txn_batch {
    struct slice key; /* a key or directory prefix that the user may write */
    /*
     * In a dry run the operations go into the branch that is never taken, so the request has the size of the real one. The store checks its
     * limits and the user's permissions as usual, but changes nothing.
     */
    bool is_dry_run;
    struct buf conditions, writes; /* append to them with fskeys/request.h, in the branch TXN_THEN */
    struct buf written;            /* for error messages: the only written file's key, or the prefix that all of them share */
    struct slice largest;          /* for error messages: the key with the largest value; borrowed */
    size_t largest_bytes;
};

void txn_batch_fini(struct txn_batch *c);
/* Append a write, and record its key for error messages. The lease is as for txn_put. */
void txn_batch_put(struct txn_batch *c, struct slice key, struct slice value, int64_t lease);
void txn_batch_delete(struct txn_batch *c, struct slice from, struct slice end);

/*
 * Sends the transaction; call it once. *ret_rev is the new revision, the current one after an accepted dry run, or 0 if a condition
 * failed and nothing changed. After any failure other than a rejection the outcome is unknown, and the error message says so.
 */
enum status txn_batch_commit(struct txn_batch *c, struct client *client, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Sends the writes in a transaction that fails after them. Returns ST_OK if the store has accepted them all. Call it once. */
enum status txn_batch_probe(struct txn_batch *c, struct client *client, struct error *ret_error) MUST_CHECK;

#define OUTCOME_UNKNOWN "The outcome is unknown: all changes were committed, or none; check with raftctl log"
/* Sets the message for a value that does not fit into a request. */
void txn_batch_explain_large_value(struct slice key, size_t bytes, struct error *ret_error);
/* Sets the message for a transaction that is too large, and returns st. */
enum status txn_batch_explain_large_txn(size_t bytes, enum status st, struct error *ret_error);

#endif
