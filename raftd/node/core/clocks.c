/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the other members' clocks, and delays writes until the time is known. */
#include "raftd/node/core/clocks.h"

#include "common/clock.h"
#include "common/planted.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/internal.h"

#define POLL_NS (2 * NS_PER_S)
#define FAST_POLL_NS (50 * NS_PER_MS) /* while writes wait */
#define WAIT_MAX_NS (500 * NS_PER_MS) /* counted only while there is a leader; without one, writes wait anyway */

static int64_t wall_now(const struct node *n)
{
    return n->options.wall_ns_fn(n->options.arg);
}

int64_t clocks_now(const struct node *n)
{
    return wall_now(n) + (PLANTED(wrong_clock_counts) ? 0 : n->clocks->wall.correction_ns);
}

/* Returns whether this member samples the clock of `id`. Replicas are left out, because they could outvote the voters. */
static bool is_time_source(const struct node *n, uint64_t id)
{
    const struct member *m = members_look_up(&n->state.members, id);

    return m && !m->is_replica && id != n->options.member_id;
}

static bool can_compare(const struct node *n)
{
    const struct members *m = &n->state.members;

    return m->count - members_replica_count(m) + node_is_replica(n) >= WALL_CLOCKS_MIN;
}

void clocks_begin(struct node *n)
{
    n->clocks->is_settled = false;
    n->clocks->until_ns = n->now_ns + WAIT_MAX_NS;
    n->clocks->poll_ns = n->now_ns;
}

void clocks_hold(struct node *n, struct node_request *r)
{
    if (!n->clocks->is_settled && can_compare(n))
        request_move(&n->requests->untimed, r);
}

static void release_writes(struct node *n)
{
    struct node_request *r;

    while ((r = TAILQ_FIRST(&n->requests->untimed))) {
        command_set_time(r->entry, clocks_now(n));
        request_move(&n->requests->proposing, r);
    }
}

static void update_correction(struct node *n)
{
    struct wall_clock *w = &n->clocks->wall;
    int64_t before = w->correction_ns;

    n->clocks->is_settled |= wall_clock_has_enough_samples(w) || n->now_ns >= n->clocks->until_ns;
    if (!n->clocks->is_settled)
        return;
    wall_clock_update(w);
    if (!before && w->correction_ns)
        node_report_event(n, &(struct node_event){.kind = NODE_CLOCK_IS_WRONG, .ahead_ns = -w->correction_ns});
    if (before && !w->correction_ns)
        node_report_event(n, &(struct node_event){.kind = NODE_CLOCK_RECOVERED});
    release_writes(n);
}

static void poll_members(struct node *n)
{
    for (unsigned i = 0; i < n->state.members.count; i++) {
        struct raft_message m = {
            .type = RAFT_MSG_CLOCK, .from = n->options.member_id, .to = n->state.members.list[i].id, .context = (uint64_t)wall_now(n)};
        if (is_time_source(n, m.to))
            n->options.send_fn(n->options.arg, &m);
    }
    n->clocks->poll_ns = n->now_ns + (n->clocks->is_settled ? POLL_NS : FAST_POLL_NS);
}

void clocks_on_message(struct node *n, const struct raft_message *m)
{
    struct raft_message response = {.type = RAFT_MSG_CLOCK_RESPONSE,
                                    .from = n->options.member_id,
                                    .to = m->from,
                                    .index = (uint64_t)wall_now(n),
                                    .context = m->context};

    if (m->from == n->options.member_id || !members_look_up(&n->state.members, m->from))
        return;
    if (m->type == RAFT_MSG_CLOCK) {
        n->options.send_fn(n->options.arg, &response);
        return;
    }
    if (!is_time_source(n, m->from))
        return;
    wall_clock_add_sample(&n->clocks->wall, m->from, (int64_t)m->index, (int64_t)m->context, wall_now(n));
    update_correction(n);
}

int64_t clocks_on_tick(struct node *n)
{
    struct wall_clock *w = &n->clocks->wall;

    if (!wall_clock_check(w, n->now_ns, wall_now(n)))
        clocks_begin(n);
    for (unsigned i = w->count; i-- > 0;)
        if (!is_time_source(n, w->others[i].id))
            wall_clock_forget(w, i);
    if (!n->clocks->is_settled && !n->last_status.leader)
        n->clocks->until_ns = n->now_ns + WAIT_MAX_NS;
    update_correction(n);
    if (!can_compare(n))
        return INT64_MAX;
    if (n->now_ns >= n->clocks->poll_ns)
        poll_members(n);
    return n->clocks->poll_ns;
}
