/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/slow_reads.h"

#include "mvcc/store/prefetch.h"
#include "tests/sim/member.h"

static void on_read(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];

    if (!member_is_for(m, life, on_read, life, bytes, len))
        return;
    node_resume_applying(m->node, *bytes);
    member_run(m);
}

void slow_reads_on_logged(void *arg, struct raft_entry *const *entries, size_t count)
{
    struct sim_member *m = arg;
    struct world *w = m->shared->world;
    uint8_t hold;

    if (!m->shared->has_slow_reads || world_chance(w, 700))
        return;
    mvcc_prefetch_free(node_prefetch_entries(m->node, entries, count, false));
    hold = (uint8_t)node_pause_applying(m->node, entries[0]->index);
    if (hold < NODE_HOLDS_MAX)
        world_at(w, w->now_ns + world_between(w, 0, 5 * m->shared->tick_ns), on_read, m->shared, m->number, m->life, &hold, 1);
}

void slow_reads_prolong(struct sim_member *m, int64_t ns)
{
    struct world *w = m->shared->world;
    uint8_t hold = (uint8_t)node_pause_applying(m->node, mvcc_applied_index(m->store) + 1);

    if (hold < NODE_HOLDS_MAX)
        world_at(w, w->now_ns + ns, on_read, m->shared, m->number, m->life, &hold, 1);
}
