/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/memory.h"

#include "tests/sim/history.h"

#define MIB (UINT64_C(1) << 20)
#define COMMAND_PART 4 /* of the smallest member's memory */

void memory_draw(struct member_world *s)
{
    struct world *w = s->world;

    s->history->rollback_budget = UINT64_MAX;
    for (unsigned i = 0; i < s->count; i++) {
        struct sim_member *m = &s->members[i];

        m->memory_bytes = (uint64_t)world_between(w, 64, 4096) * MIB;
        m->command_memory_bytes = world_chance(w, 400) ? 1024u << rng_below(&w->rng, 3) : 0;
        if (m->command_memory_bytes && m->command_memory_bytes < s->history->rollback_budget)
            s->history->rollback_budget = m->command_memory_bytes;
    }
    if (world_chance(w, 300))
        s->bounds.memtable_bytes_max = s->memtable_bytes * (uint64_t)world_between(w, 1, 3);
}

uint64_t memory_budget(const struct sim_member *m)
{
    return node_members(m->node)->level >= LEVEL_0_4 ? node_command_memory(m->node) : UINT64_MAX;
}

void memory_check_budget(const struct sim_member *m)
{
    const struct members *members = node_members(m->node);
    uint64_t smallest = UINT64_MAX;

    if (!m->memory_bytes || m->command_memory_bytes || members->level < LEVEL_0_4)
        return;
    for (unsigned i = 0; i < members->count; i++)
        if (m->shared->members[members->list[i].id - 1].memory_bytes < smallest)
            smallest = m->shared->members[members->list[i].id - 1].memory_bytes;
    SIM_CHECK(memory_budget(m) == smallest / COMMAND_PART,
              "budgets: member %u allows a command %llu bytes, but the smallest member has %llu", m->number,
              (unsigned long long)memory_budget(m), (unsigned long long)smallest);
}
