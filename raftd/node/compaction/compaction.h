/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compaction. COMMAND_COMPACT (etcd: Compact) makes old revisions unavailable at once, on all members. Each member then reclaims their
 * space in the background: it trims the index in batches on the event loop, and rewrites segments on the storage thread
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
    struct retention recent; /* tracks the first revision of the recent history */
    bool is_proposed;        /* this member has proposed a compaction that is not applied yet */
    int64_t step_ns;         /* the earliest time for the next compaction under pressure */
    uint64_t looks;          /* wal_space.looks when space was last being reclaimed */
    bool is_reclaiming;      /* every scan since the last compaction has found work */
    bool is_writing;         /* a rewrite or measurement runs on the storage thread */
    unsigned removals;       /* jobs that delete replaced segments; rewrites do not wait for them */
    int64_t reported_ns;     /* the time of the last report of compaction under pressure */
    struct task task;        /* trims the index, then looks for segments to rewrite */
    /* Estimates the live size for the quota: the store's size after reclaiming, minus what was written since the compacted revision. */
    struct write_mark {
        mvcc_rev revision;
        uint64_t bytes;   /* apply_bytes */
    } marks[WRITE_MARKS]; /* a ring that covers the last few seconds */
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
/* Starts reclaiming space, for example after a hold on history was released. */
void compaction_start_reclaiming(struct node *n);
/* Resets the size estimate after a snapshot has replaced the store. */
void compaction_on_restored(struct node *n);
/* Returns whether the space of compacted history is free, and has been measured since. */
bool compaction_is_settled(const struct node *n);
/* Returns whether the space of compacted history is still being reclaimed. */
bool compaction_is_reclaiming(const struct node *n);
/* Proposes the automatic compactions that are due. Returns when to call it again. */
int64_t compaction_propose_due(struct node *n);
/* Tracks the reclaiming of space and the size estimate. Call it before compaction_propose_due. */
void compaction_on_tick(struct node *n);

#endif
