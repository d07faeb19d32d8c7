/* SPDX-License-Identifier: Apache-2.0 */
/* The conditions that pause the apply loop. */
#include "raftd/node/core/apply_control.h"

#include "raftd/node/internal.h"
#include "raftd/state/commands/command_table.h"

uint64_t apply_bytes(const struct node *n)
{
    return n->applying->bytes;
}

static void resume(void *arg)
{
    apply_again(arg);
}

void apply_init(struct node *n)
{
    task_init(&n->applying->task, &n->scheduler, TASK_APPLY, resume, n);
}

/* The replay at startup has no budget: no client is served before it is complete. */
bool apply_budget_is_spent(struct node *n)
{
    if (!n->was_run || !n->options.apply_turn_bytes || n->applying->turn_bytes < n->options.apply_turn_bytes)
        return false;
    task_queue(&n->applying->task);
    return true;
}

void apply_stop_for_memory(struct node *n)
{
    if (!n->applying->lacks_memory)
        node_report_event(n, &(struct node_event){.kind = NODE_MEMORY_TOO_SMALL, .index = n->state.index});
    n->applying->lacks_memory = true;
}

void apply_again(struct node *n)
{
    raft_put_off_applying(n->raft, false);
    n->options.work_fn(n->options.arg);
}

bool apply_is_held(const struct node *n, raft_index index)
{
    const struct applying *a = n->applying;

    for (unsigned i = 0; a->hold_count && i < NODE_HOLDS_MAX; i++)
        if (a->holds[i] && a->holds[i] <= index)
            return true;
    return false;
}

unsigned node_pause_applying(struct node *n, raft_index from)
{
    unsigned hold = 0;

    while (hold < NODE_HOLDS_MAX && n->applying->holds[hold])
        hold++;
    if (hold == NODE_HOLDS_MAX)
        return hold;
    n->applying->holds[hold] = from;
    n->applying->hold_count++;
    return hold;
}

void node_resume_applying(struct node *n, unsigned hold)
{
    n->applying->holds[hold] = 0;
    n->applying->hold_count--;
    apply_again(n);
}

void apply_on_restored(struct node *n)
{
    raft_put_off_applying(n->raft, n->applying->awaits_voters);
    task_cancel(&n->applying->task);
    n->applying->awaits_record = false;
}

bool node_has_pending_work(const struct node *n)
{
    return state_is_applying(&n->state) || n->applying->task.is_queued;
}

/*
 * Without another copy of a corrupt record, a logged write that depends on it would stop the apply loop for good. So small clusters
 * reject such a write before it is proposed. So does a member that knows of corruption and may be about to repair itself.
 */
bool apply_checks_proposal(const struct node *n)
{
    return n->state.members.conf.voter_count < HEALING_MEMBERS_MIN || mvcc_is_damaged(n->state.store);
}

enum status apply_foresee(struct node *n, const struct proposal *p)
{
    const struct command_row *row = command_row_of(p->kind);
    const ProtobufCMessage *request;
    enum status st = ST_OK;

    if (n->applying->awaits_record && !row->is_vital)
        return ST_CORRUPT;
    if (!row->foresee_fn || !apply_checks_proposal(n))
        return ST_OK;
    request = proposal_decode(p, &n->arena);
    if (request)
        st = command_foresee(&n->state, row, request);
    arena_reset(&n->arena);
    return st;
}
