/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Old revisions go, and the space that they took comes back. A command says from which revision on there is history (etcd: Compact), at once
 * and on all members; each then clears up when there is time: its index in slices of the loop, its files on the storage thread
 * (mvcc/gc/gc.h).
 */
#ifndef RAFTD_NODE_COMPACTION_COMPACTION_H
#define RAFTD_NODE_COMPACTION_COMPACTION_H

#include "common/scheduler.h"
#include "raftd/node/core/retention.h"
#include "raftd/state/kv/kv.h"

#define WRITE_MARKS 64u

struct node;

struct compaction {
    struct retention retention;
    struct retention recent; /* what would be missed most: it knows how far that goes back */
    bool is_proposed;        /* by this member, and not applied */
    int64_t step_ns;         /* when history may give way again: */
    uint64_t looks;          /* after a look at the disk that tells what the last step has freed (struct wal_space) */
    bool is_clearing;        /* since the last compaction every look has found something to clear up */
    bool is_writing;         /* segments, on the storage thread */
    unsigned removals;       /* of those that were written anew, on their way: the next ones need not wait for it */
    int64_t told_ns;         /* that history gives way */
    struct task task;        /* trims the index, then looks for segments to rewrite */
    /* What is alive, for the quota. When all that a compaction let go has gone, the rest is that and what was written since its revision. */
    struct write_mark {
        mvcc_rev revision;
        uint64_t bytes;   /* apply_bytes */
    } marks[WRITE_MARKS]; /* of the last seconds, a ring */
    unsigned next_mark;
    int64_t next_mark_ns;
    bool is_unsettled;
    uint64_t bytes_at_compaction;
    uint64_t alive_bytes;
};

void compaction_init(struct node *n);
/* Starts freeing space after a COMMAND_COMPACT. */
void compaction_on_applied(struct node *n);
/* Continues a rewrite that waited for a checkpoint. */
void compaction_on_checkpoint(struct node *n);
/* There may be something to clear up: what was held is not any more. */
void compaction_start_reclaiming(struct node *n);
/* Another store took the place of the old one. */
void compaction_on_restored(struct node *n);
/* History up to that revision has given way, and what it took is free. */
bool compaction_is_complete(const struct node *n, mvcc_rev rev);
/* Is space being freed behind a compaction? */
bool compaction_is_reclaiming(const struct node *n);
/* Proposes the automatic compactions that are due. Returns when to call it again. */
int64_t compaction_on_tick(struct node *n);

#endif
