/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Delta chains. A chain is a whole version of a key and the deltas that follow it (delta.h). It can span many segments, and its last
 * record needs the earlier ones. A chain therefore stays alive while any of its versions is readable, and dies as a whole. This lets a
 * rewrite look at one segment alone.
 *
 * The table is not stored; startup rebuilds it from the keys. It takes about 300 bytes per key with deltas and 3 bytes per delta. A
 * zeroed table is empty.
 */
#ifndef MVCC_INDEX_DELTA_CHAINS_H
#define MVCC_INDEX_DELTA_CHAINS_H

#include <sys/queue.h>

#include "common/buf.h"
#include "mvcc/mvcc.h"

struct chain {
    struct mvcc_position first, last;
    uint64_t bytes;   /* size of all records but the first */
    struct buf steps; /* per delta, two varints: the increase of main, and sub */
    bool is_dead;
};

struct delta_chains {
    void *tree; /* tsearch(3) */
    LIST_HEAD(, chained_key) keys;
    struct chained_key *next;    /* position of delta_chains_next */
    struct chained_key *to_reap; /* has dead chains; or NULL */
};

typedef void (*delta_chain_record_fn)(void *arg, int64_t main, int64_t sub);

void delta_chains_fini(struct delta_chains *c);
/* Adds the delta at `at`, whose record has `bytes` bytes. `before` is the key's previous version. */
void delta_chains_add(struct delta_chains *c, struct slice key, struct mvcc_position before, struct mvcc_position at, uint64_t bytes);
/* Returns the chain of a version, or NULL. The result is valid until the table changes. */
const struct chain *delta_chains_find(const struct delta_chains *c, struct slice key, struct mvcc_position at);
/* Returns the size of the deltas in the key's newest chain, or 0. */
uint64_t delta_chains_newest_bytes(const struct delta_chains *c, struct slice key);
/* Calls fn for each record of the chain, in order. */
void delta_chain_each(const struct chain *chain, delta_chain_record_fn fn, void *arg);

/*
 * Marks a version as unreadable. A key's versions may come in any order, but all older ones must be included. Returns false if the
 * version is in no chain, so its record is dead at once.
 */
bool delta_chains_forget(struct delta_chains *c, struct slice key, struct mvcc_position at);
/* Drops the chains whose last version is forgotten and calls fn for their records. Call it before forgetting versions of another key. */
void delta_chains_reap(struct delta_chains *c, delta_chain_record_fn fn, void *arg);

/* Starts an iteration over the keys that have a chain now. The table may change during it. */
void delta_chains_rewind(struct delta_chains *c);
/* Returns false after the last key. */
bool delta_chains_next(struct delta_chains *c, struct buf *ret_key);

#endif
