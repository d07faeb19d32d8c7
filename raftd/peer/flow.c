/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/peer/flow.h"

#include <string.h>

#include "common/planted.h"

#define PING_TICKS (FLOW_TICKS_PER_ELECTION / 2)
#define DEAD_TICKS (PING_TICKS + 2 * FLOW_TICKS_PER_ELECTION)
#define STALL_TICKS (RAFT_LINK_STALL_ELECTIONS * FLOW_TICKS_PER_ELECTION)
#define SLOW_BYTES_MIN (8u * 1024u) /* a smaller backlog shows a long round trip, not a lack of bandwidth */
#define LIMITING_BYTES_MIN (256u * 1024u)
#define LIMITING_TICKS (2 * FLOW_TICKS_PER_ELECTION)

enum flow_class flow_class_of_message(const struct raft_message *m)
{
    switch (m->type) {
    case RAFT_MSG_PROPOSE:
    case RAFT_MSG_APPEND:
    case RAFT_MSG_PULL_RESPONSE:
    case RAFT_MSG_TIMEOUT_NOW: /* the transferee needs the commit index of the appends before it */
        return m->entry_count ? FLOW_BULK : FLOW_ORDERED;
    case RAFT_MSG_LEASES:
    case RAFT_MSG_LEASES_RESPONSE:
        return PLANTED(keep_alive_behind_bulk) ? FLOW_ORDERED : FLOW_URGENT;
    default:
        return PLANTED(heartbeat_behind_bulk) ? FLOW_ORDERED : FLOW_URGENT;
    }
}

enum flow_class flow_class_of_snapshot(const struct snapshot_message *m)
{
    if (m->type == SNAPSHOT_RECEIVED || m->type == SNAPSHOT_INSTALLED || m->type == SNAPSHOT_REFUSED)
        return FLOW_URGENT;
    return m->data.len ? FLOW_BULK : FLOW_ORDERED;
}

void outflow_on_queued(struct outflow *f, size_t bytes, enum flow_class class)
{
    f->queued += bytes;
    if (class == FLOW_BULK)
        f->bulk_end = f->queued;
}

void outflow_on_confirmed(struct outflow *f, uint64_t offset)
{
    if (offset > f->confirmed && offset <= f->queued)
        f->confirmed = offset;
}

void outflow_tick(struct outflow *f)
{
    uint64_t bytes = f->confirmed - f->confirmed_at_tick;
    bool is_slow = f->confirmed < f->bulk_ends[0] && f->bulk_end - f->confirmed >= SLOW_BYTES_MIN;

    f->confirmed_at_tick = f->confirmed;
    f->silent_ticks = bytes ? 0 : f->silent_ticks + 1;
    f->slow_ticks = is_slow ? f->slow_ticks + 1 : 0;
    f->slow_bytes = is_slow ? f->slow_bytes + bytes : 0;
    memmove(f->bulk_ends, f->bulk_ends + 1, sizeof f->bulk_ends - sizeof *f->bulk_ends);
    f->bulk_ends[FLOW_SLOW_TICKS - 1] = f->bulk_end;
}

bool outflow_needs_ping(const struct outflow *f)
{
    return f->silent_ticks && f->silent_ticks % PING_TICKS == 0;
}

static unsigned silent_ticks_max(const struct outflow *f)
{
    return f->slow_ticks ? STALL_TICKS : DEAD_TICKS;
}

bool outflow_is_dead(const struct outflow *f)
{
    return f->silent_ticks >= silent_ticks_max(f) && !PLANTED(half_open_unnoticed);
}

uint64_t outflow_limiting_rate(const struct outflow *f)
{
    return f->slow_ticks >= LIMITING_TICKS && f->queued - f->confirmed >= LIMITING_BYTES_MIN ? f->slow_bytes / f->slow_ticks : 0;
}

void inflow_tick(struct inflow *f, uint64_t received, bool has_partial_frame)
{
    f->silent_ticks = received != f->received_at_tick ? 0 : f->silent_ticks + 1;
    f->partial_ticks = has_partial_frame ? f->partial_ticks + 1 : 0;
    f->received_at_tick = received;
}

bool inflow_is_dead(const struct inflow *f)
{
    return f->silent_ticks >= 2 * STALL_TICKS;
}

struct raft_link flow_describe(const struct outflow *out, const struct inflow *in, size_t unsent_bytes)
{
    return (struct raft_link){.unsent_bytes = unsent_bytes,
                              .is_reliable = true,
                              .is_sending = out->confirmed < out->bulk_end,
                              .is_slow = out->slow_ticks != 0,
                              .is_advancing = out->slow_ticks && !out->silent_ticks,
                              .is_blocked = out->confirmed < out->bulk_end && out->silent_ticks + PING_TICKS >= silent_ticks_max(out),
                              .is_receiving = in->partial_ticks >= FLOW_SLOW_TICKS && !in->silent_ticks};
}
