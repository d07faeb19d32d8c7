/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applying what the log says: one entry after the other, each wholly or not yet. A large one takes several turns. What makes one wait is kept here, for nothing behind it is
 * applied then, and so nothing is forgotten; all else goes on.
 */
#ifndef RAFTD_NODE_CORE_APPLY_CONTROL_H
#define RAFTD_NODE_CORE_APPLY_CONTROL_H

#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/kv_deferred.h"
#include "raftd/node/node.h"

struct applying {
    raft_index index;                 /* of the entry that is, or was last */
    int64_t time_ns;                  /* when it was proposed */
    uint64_t bytes;                   /* of all entries that were, since the start */
    size_t turn_bytes;                /* of those in this turn */
    bool rests;                       /* what is left has its turn later */
    struct buf answer;                /* for who waits for it here */
    struct kv_deferred later;         /* the gaps in that answer, which are filled afterwards */
    struct buf author;                /* of what it changes */
    bool awaits_voters;               /* the next one waits for node_voters_kept; also for a level */
    bool awaits_record;               /* it depends on one that cannot be read */
    raft_index holds[NODE_HOLDS_MAX]; /* from there on: node_hold_applying; 0: none */
    unsigned hold_count;
    /* It is under way, and others have their turn; or NULL: */
    struct kv_move *move;
    struct lease_ending *ending;
};

/* Of all entries that were applied, since the start. */
uint64_t apply_bytes(const struct node *n);

/* These are applied next, so many at most: the keys of puts are looked up together (mvcc_expect). */
#define APPLY_EXPECT_MAX 16u
void apply_expect(const struct node *n, struct raft_entry *const *entries, size_t count);
/* False: not now, and nothing has changed; after node_voters_kept, or when a record can be read again. */
bool apply_entry(struct node *n, const struct raft_entry *e) MUST_CHECK;
/* Is there a hold on that one? */
bool apply_is_held(const struct node *n, raft_index index);
/* Has this turn of the loop done enough? Then the next apply_begin_turn goes on. */
bool apply_has_done_enough(struct node *n);
void apply_begin_turn(struct node *n);
/* Nothing is applied before node_voters_kept. */
bool apply_awaits_voters(const struct node *n);
/* Nor before what the next entry depends on can be read. */
bool apply_awaits_record(const struct node *n);
/* Is one under way that takes several turns? Then node_tick goes on with it. */
bool apply_is_under_way(const struct node *n);
/* That may be over. */
void apply_again(struct node *n);
void apply_on_voters_kept(struct node *n);
/* A snapshot took the place of the store. */
void apply_on_restored(struct node *n);
void apply_fini(struct node *n);

/* ---- before it is proposed ---- */

/* May a write be proposed that would be applied to what is there now? ST_CORRUPT, ST_IO: it would have to wait for a record. */
enum status apply_foresee(struct node *n, const struct proposal *p) MUST_CHECK;
/* Does that read anything? */
bool apply_looks_ahead(const struct node *n);
/* Is such a command refused, as an alarm is on? Then it changes nothing. */
bool apply_refuses(const struct node *n, const struct command_row *row);

#endif
