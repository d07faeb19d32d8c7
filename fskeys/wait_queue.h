/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Wait queue for the locks on one file. Each holder or waiter has one entry, a key outside every mount, and entries are ordered by
 * create revision. flock(2) and fcntl(2) locks do not interact, so they have separate queues. Pure.
 *
 *     NUL "lock:" FILE NUL ('f' or 'p') OWNER NUMBER = ["held "] RANGES
 *
 * An entry holds its lock if it conflicts with no earlier entry of another owner. Once true, that stays true, so granting a lock needs
 * no write: the waiter just reads the queue.
 *
 * An owner that holds a lock and wants more bytes could deadlock by queueing after its own waiters. It overtakes them instead: it adds
 * the bytes to its existing key and prefixes "held", which makes the entry block earlier ones too. That write requires the queue to be
 * unchanged since it was read. A deletion could have granted a waiter its lock, and comparing revisions does not reveal deletions, so
 * the write also requires the entries that block those waiters to still exist.
 *
 * An exclusive lock on all bytes conflicts with every entry of another owner, so its waiter needs only an excerpt: its own entry and the
 * few before it. A blocker in an excerpt is a blocker in the queue. An excerpt without one proves a grant only if it omits no earlier entry
 * (`more` is not set) and no later entry is "held".
 */
#ifndef FSKEYS_WAIT_QUEUE_H
#define FSKEYS_WAIT_QUEUE_H

#include "common/slice.h"
#include "fskeys/ranges.h"
#include "fskeys/request.h"
#include "proto/attributes.h"
#include "proto/rpc.pb-c.h"

struct wait_queue_entry {
    struct slice key, owner; /* point into the response that the queue was read from */
    int64_t create_rev;
    struct ranges ranges;
    bool is_held;
    bool blocks_waiter; /* set by wait_queue_find_holder: this entry blocks a waiter that would be overtaken */
};

struct wait_queue {
    struct wait_queue_entry *list; /* oldest first */
    size_t count;
    int64_t rev; /* revision of the read */
};

void wait_queue_prefix(struct slice file, bool is_fcntl, struct buf *ret_prefix);
/* Builds the key of an entry. session and owner must be unique, and the owner must never have used `number` before. */
void wait_queue_entry_key(struct slice prefix, uint64_t session, uint64_t owner, uint64_t number, struct buf *ret_key);

void wait_queue_entry_value(const struct ranges *r, bool is_held, struct buf *out);

/* Adds a read of the whole queue to a transaction. */
void wait_queue_txn_read(struct buf *txn, enum txn_branch b, struct slice prefix);
/* Adds a read of the excerpt that ends with the entry of this create revision, or with the newest entry if that is 0. */
void wait_queue_txn_read_excerpt(struct buf *txn, enum txn_branch b, struct slice prefix, int64_t create_rev);
/* Adds a condition that fails if an entry is "held". An empty queue or a malformed value can also fail it. */
void wait_queue_txn_if_none_held(struct buf *txn, struct slice prefix);

void wait_queue_read(struct wait_queue *l, const Etcdserverpb__RangeResponse *r, struct slice prefix);
void wait_queue_fini(struct wait_queue *l);
struct wait_queue_entry *wait_queue_find(const struct wait_queue *l, struct slice key); /* or NULL */

/* Returns the last entry that blocks p, or NULL if p holds its lock. */
struct wait_queue_entry *wait_queue_blocker(const struct wait_queue *l, const struct wait_queue_entry *p);
/*
 * Returns a holder that conflicts with the range, or NULL. `own` is a key of the caller that is current in the queue, or empty;
 * entries of that owner are ignored.
 */
const struct wait_queue_entry *wait_queue_find_holder(struct wait_queue *l, struct slice own, const struct range *wanted);
/* Returns a holder or waiter that conflicts with the range, or NULL. `own` is as for wait_queue_find_holder. */
const struct wait_queue_entry *wait_queue_find_conflict(const struct wait_queue *l, struct slice own, const struct range *wanted);

#endif
