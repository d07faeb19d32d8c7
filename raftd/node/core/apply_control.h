/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pauses and resumes the apply loop (applier.c). Entries are applied in log order. While one waits, no later entry is applied and the
 * log is not truncated; the rest of the node keeps running.
 */
#ifndef RAFTD_NODE_CORE_APPLY_CONTROL_H
#define RAFTD_NODE_CORE_APPLY_CONTROL_H

#include "raftd/node/node.h"
#include "raftd/state/kv/kv_deferred.h"

struct applying {
    /* Set during apply_entry. A signal handler reads it. */
    const struct raft_entry *volatile entry;
    uint64_t bytes;                   /* of all entries applied since startup */
    uint64_t measured_bytes;          /* `bytes` when the free space was last measured */
    size_t turn_bytes;                /* of the entries applied in this run */
    struct task task;                 /* resumes after a run that used up its budget, or after one step of a long command */
    struct buf answer;                /* the response for the client that waits on this member */
    struct kv_deferred deferred;      /* the parts of that response that are read afterwards */
    bool awaits_voters;               /* the next entry waits for node_voters_kept */
    bool awaits_record;               /* the next entry depends on a record that cannot be read */
    bool awaits_flush;                /* the next entry waits until the full memtable is being flushed, or spilled */
    bool lacks_memory;                /* the keys do not fit into this member, which does not vote; it applies nothing until a restart */
    raft_index unspilled_index;       /* the last entry for which NODE_SPILL_FAILED was reported */
    raft_index holds[NODE_HOLDS_MAX]; /* of node_pause_applying; 0: unused */
    unsigned hold_count;
};

void apply_init(struct node *n);
/* Returns the size of all entries applied since startup. */
uint64_t apply_bytes(const struct node *n);
/* Returns whether node_pause_applying blocks that entry. */
bool apply_is_held(const struct node *n, raft_index index);
/* Returns whether this run has used up its budget. The scheduler then resumes applying. */
bool apply_budget_is_spent(struct node *n);
/* Sets lacks_memory, and reports that once. */
void apply_stop_for_memory(struct node *n);
/* Retries the entry that waits. */
void apply_again(struct node *n);
/* Resets what referred to the store that a snapshot has replaced. */
void apply_on_restored(struct node *n);

/*
 * Checks a proposal against the current store. Returns ST_CORRUPT or ST_IO if applying it would have to wait for a record. Also fails if
 * it exceeds a fixed limit of kv_budget.h.
 */
enum status apply_foresee(struct node *n, const struct proposal *p) MUST_CHECK;
/* Returns whether apply_foresee reads the store. */
bool apply_checks_proposal(const struct node *n);

#endif
