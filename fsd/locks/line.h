/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The line of those who have locks on one file, or wait for them: a key each, outside of every mount. The order in which the keys were made is the
 * order of the line. flock(2) and fcntl(2) have a line each, for they do not see each other.
 *
 *     NUL "lock:" FILE NUL ('f' or 'p') OWNER NUMBER = ["held "] RANGES
 *
 * A place is a lock if it goes together with all places of others before it. That never ends by itself, so nothing needs to be written when somebody's
 * turn comes: he reads the line.
 *
 * An owner who has a lock and wants other bytes, too, could wait so for somebody who waits for him. So he passes over those who wait: he puts the bytes
 * into the key that he has, and "held" before them, which counts for those before him in line as well. That is done only if the line is still as he has
 * read it. Who waits there might have got his lock by a deletion, which no comparison of revisions shows: so the place that kept him waiting has to be
 * there still.
 *
 * Pure.
 */
#ifndef FSD_LOCKS_LINE_H
#define FSD_LOCKS_LINE_H

#include "common/slice.h"
#include "fsd/locks/ranges.h"
#include "proto/attributes.h"
#include "proto/rpc.pb-c.h"

struct place {
    struct slice key, owner; /* in the answer that the line was read from */
    int64_t create_rev;
    struct ranges ranges;
    bool is_held;
    bool blocks_waiter; /* after wait_queue_find_holder: it keeps somebody waiting who was passed over */
};

struct wait_queue {
    struct place *list; /* the first comes first */
    size_t count;
    int64_t rev; /* that it was read at */
};

void wait_queue_prefix(struct slice file, bool is_of_process, struct buf *ret_prefix);
/* session, owner: numbers that nobody else has; number: one that this owner never had. */
void wait_queue_entry_key(struct slice prefix, uint64_t session, uint64_t owner, uint64_t number, struct buf *ret_key);

void wait_queue_entry_value(const struct ranges *r, bool is_held, struct buf *out);

void wait_queue_read(struct wait_queue *l, const Etcdserverpb__RangeResponse *r, struct slice prefix);
void wait_queue_fini(struct wait_queue *l);
struct place *wait_queue_find(const struct wait_queue *l, struct slice key); /* or NULL */

/* Whom it has to wait for: of those who came before, the last one. NULL: it is a lock. */
const struct place *wait_queue_blocker(const struct wait_queue *l, const struct place *p);
/*
 * Who has a lock that does not go together with this range? NULL: nobody. own: a key of whoever asks, which the line has as it is now; or empty.
 */
const struct place *wait_queue_find_holder(struct wait_queue *l, struct slice own, const struct range *wanted);
/* The same, or who waits for one. */
const struct place *wait_queue_find_conflict(const struct wait_queue *l, struct slice own, const struct range *wanted);

#endif
