/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which records belong together: one version of a key, and all behind it that hold only what has changed (delta.h). They may be in many segments,
 * and the last one needs those before it. So a chain stays as a whole while anybody may read one of its versions, and goes as a whole: whoever
 * writes a segment anew need not know what is in the others.
 *
 * Nothing of this is on disk; a start learns it with the keys. It takes some 300 bytes a key and 3 a record, and nothing for keys that
 * are written whole. A zeroed table is empty.
 */
#ifndef MVCC_INDEX_DELTA_CHAINS_H
#define MVCC_INDEX_DELTA_CHAINS_H

#include <sys/queue.h>

#include "common/buf.h"
#include "mvcc/mvcc.h"

struct chain {
    struct mvcc_position first, last;
    uint64_t bytes;   /* of its records but the first */
    struct buf steps; /* from each to the next: two varints, the difference of main and the sub */
    bool is_dead;
};

struct chains {
    void *tree; /* tsearch(3) */
    LIST_HEAD(, chained_key) keys;
    struct chained_key *next;    /* of a walk */
    struct chained_key *to_reap; /* has dead chains; or NULL */
};

typedef void (*chain_record_fn)(void *arg, int64_t main, int64_t sub);

void chains_fini(struct chains *c);
/* The record at `at`, of so many bytes, holds what has changed since `before`, the key's newest version until then. */
void chains_add(struct chains *c, struct slice key, struct mvcc_position before, struct mvcc_position at, uint64_t bytes);
/* Of a version of that key; NULL: it is in none. Valid until the table changes. */
const struct chain *chains_find(const struct chains *c, struct slice key, struct mvcc_position at);
/* Its records, in order. */
void chain_each(const struct chain *chain, chain_record_fn fn, void *arg);

/* Nobody reads that version any more; those of a key are told in any order, but none without all before it. False: it is in no chain, and may go. */
bool chains_forget(struct chains *c, struct slice key, struct mvcc_position at);
/* Before those of another key: drops the chains that are forgotten to their end, and tells each of their records. */
void chains_reap(struct chains *c, chain_record_fn fn, void *arg);

/* A walk over all keys that have a chain when it begins; the table may change meanwhile. */
void chains_rewind(struct chains *c);
/* False: there is no more. */
bool chains_next(struct chains *c, struct buf *ret_key);

#endif
