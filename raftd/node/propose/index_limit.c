/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/propose/index_limit.h"

#include "proto/reserved.h"
#include "proto/staging.h"
#include "raftd/node/core/memory_plan.h"
#include "raftd/node/internal.h"
#include "raftd/state/commands/command_table.h"

#define MOVE_BUDGET_BYTES_MIN 65536u /* a few hundred keys */
#define LEASE_MEMORY_FACTOR 4u       /* per accounted byte: the tables, and their copy during a flush */
#define RESERVE_DIVISOR 2u           /* the reserve is half of the limit, by which one staged commit can exceed it */

static uint64_t lease_bytes(const struct node *n)
{
    return LEASE_MEMORY_FACTOR * n->state.leases.bytes;
}

uint64_t node_index_bytes(const struct node *n)
{
    return mvcc_index_bytes(n->state.store) + lease_bytes(n);
}

/* A small learner or replica must not stop the cluster's writes. */
static uint64_t smallest_voter_memory(const struct node *n)
{
    const struct members *m = &n->state.members;
    uint64_t smallest = UINT64_MAX;

    for (unsigned i = 0; i < m->count; i++) {
        uint64_t bytes = m->list[i].id == n->options.member_id ? n->options.memory_bytes : m->list[i].memory_bytes;
        if (bytes && bytes < smallest && !m->list[i].is_replica && !members_is_learner(m, m->list[i].id))
            smallest = bytes;
    }
    return smallest;
}

static bool exceeds_limit(const struct node *n, uint64_t bytes)
{
    return bytes > memory_plan_compute(MEMORY_BYTES_MIN).index_bytes_max &&
           bytes > memory_plan_compute(smallest_voter_memory(n)).index_bytes_max;
}

struct key_search {
    const struct mvcc *store;
    bool has_new_file, has_new_chunk, has_lease, names_lock;
};

/* Locks, reports and certificates keep the fleet running, and have limits of their own. */
static void note_new_key(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct key_search *s = arg;
    struct slice directory;

    (void)lease;
    s->has_lease |= use == KEYS_OF_LEASE;
    s->names_lock |= use == KEYS_READ && staging_is_lock(span->from);
    if (use == KEYS_PUT && key_is_in_tree(span->from))
        s->has_new_file |= !span->point || !mvcc_count(s->store, span);
    else if (use == KEYS_PUT && staging_parse(span->from, &directory))
        s->has_new_chunk |= !mvcc_count(s->store, span);
}

/* The rollback of a rollout names its lock. Staged keys end with their lease; the probe before an ordinary upload has none. */
static bool may_use_reserve(const struct node *n, const struct key_search *s)
{
    return (s->names_lock || (s->has_lease && !s->has_new_file)) &&
           !exceeds_limit(n, node_index_bytes(n) / (RESERVE_DIVISOR + 1) * RESERVE_DIVISOR);
}

enum status index_limit_check(struct node *n, const struct proposal *p)
{
    const struct command_row *row = command_row_of(p->kind);
    struct key_search s = {.store = n->state.store};
    const ProtobufCMessage *request;

    if (p->kind == COMMAND_LEASE_GRANT) /* locks need leases, so other keys do not count against them */
        return exceeds_limit(n, lease_bytes(n)) ? ST_INDEX_FULL : ST_OK;
    if (!row->spans_fn || !exceeds_limit(n, node_index_bytes(n)))
        return ST_OK;
    request = proposal_decode(p, &n->arena);
    if (request)
        row->spans_fn(request, note_new_key, &s);
    arena_reset(&n->arena);
    return (s.has_new_file || s.has_new_chunk) && !may_use_reserve(n, &s) ? ST_INDEX_FULL : ST_OK;
}

/*
 * A move adds about half of its budget to the index. Pending moves can build on each other, and the index does not show them yet. Their
 * shares of 1, 1/4, 1/9 and so on add up to less than 2.
 */
uint64_t index_limit_move_budget(const struct node *n, unsigned pending)
{
    uint64_t limit = memory_plan_compute(smallest_voter_memory(n)).index_bytes_max, used = node_index_bytes(n);
    uint64_t share = (limit > used ? limit - used : 0) / pending / pending + MOVE_BUDGET_BYTES_MIN;

    return share < node_command_memory(n) ? share : node_command_memory(n);
}
