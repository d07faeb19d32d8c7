/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/lines.h"

#include <string.h>

#include "raftd/peer/frame.h"
#include "tests/sim/member.h"

struct queued_frame {
    int64_t due_ns; /* its first byte arrives no earlier */
    size_t len;
};

static void disconnect(struct line *l)
{
    buf_fini(&l->ordered.frames);
    buf_fini(&l->urgent.frames);
    *l = (struct line){.bulk_bytes = l->bulk_bytes, .epochs = l->epochs};
}

static void reconnect(struct cluster *c, unsigned from, unsigned to)
{
    disconnect(&c->lines.all[from][to]);
    world_post(c->world, 0, to, from, slice_of(NULL, 0));
}

static uint64_t epochs_of(const struct world *w, unsigned from, unsigned to)
{
    return w->nodes[from].epoch + w->nodes[to].epoch;
}

/* A connection ends with either of its processes. */
static struct line *current_line(struct cluster *c, unsigned from, unsigned to)
{
    struct line *l = &c->lines.all[from][to];

    if (l->epochs != epochs_of(c->world, from, to))
        reconnect(c, from, to);
    l->epochs = epochs_of(c->world, from, to);
    return l;
}

void lines_send(struct cluster *c, unsigned from, unsigned to, enum flow_class class, struct slice frame)
{
    struct line *l = current_line(c, from, to);
    struct lane *lane = class == FLOW_URGENT ? &l->urgent : &l->ordered;
    struct queued_frame header = {c->world->now_ns + c->lines.delay_ns, frame.len};

    buf_append(&lane->frames, &header, sizeof header);
    buf_append_slice(&lane->frames, frame);
    if (class != FLOW_URGENT)
        outflow_on_queued(&l->out, frame.len, class);
    if (class == FLOW_BULK)
        l->bulk_bytes += frame.len;
}

static bool fits_mtu(const struct lines *l, unsigned member, size_t len)
{
    return !l->mtu_bytes[member] || len <= l->mtu_bytes[member];
}

/* Returns how much of the budget it has used. */
static size_t transmit(struct cluster *c, unsigned from, unsigned to, struct lane *lane, size_t budget)
{
    struct world *w = c->world;
    size_t left = budget;

    while (buf_len(&lane->frames)) {
        const uint8_t *first = buf_slice(&lane->frames).data;
        struct queued_frame header;
        memcpy(&header, first, sizeof header);
        if (header.due_ns > w->now_ns || !fits_mtu(&c->lines, from, header.len) || !fits_mtu(&c->lines, to, header.len))
            break;
        if (header.len - lane->sent_bytes > left) {
            lane->sent_bytes += left;
            return budget;
        }
        left -= header.len - lane->sent_bytes;
        lane->sent_bytes = 0;
        world_post(w, 0, from, to, slice_of(first + sizeof header, header.len));
        buf_consume(&lane->frames, sizeof header + header.len);
    }
    return budget - left;
}

/* The node gets it, and ignores it. */
static void ping(struct cluster *c, unsigned from, unsigned to)
{
    struct buf frame = {0};

    frame_append_message(&frame, &(struct raft_message){.type = RAFT_MSG_PING, .from = from + 1, .to = to + 1});
    lines_send(c, from, to, FLOW_ORDERED, buf_slice(&frame));
    buf_fini(&frame);
}

/* Urgent messages get at most half of the bandwidth, as one of two TCP connections does. Receipts take one step. */
static void step_line(struct cluster *c, unsigned from, unsigned to)
{
    struct world *w = c->world;
    struct line *l = current_line(c, from, to);
    bool works = world_is_awake(w, to) && world_connects(w, from, to);
    size_t budget = c->lines.step_bytes;

    if (works && !c->lines.all[to][from].is_half_open)
        budget -= transmit(c, from, to, &l->urgent, budget / 2);
    if (works && !l->is_half_open) {
        outflow_on_confirmed(&l->out, l->received_bytes);
        l->received_bytes += transmit(c, from, to, &l->ordered, budget);
    }
    inflow_tick(&l->in, l->received_bytes, l->ordered.sent_bytes > 0);
    if (!world_is_awake(w, from))
        return;
    outflow_tick(&l->out);
    if (outflow_is_dead(&l->out))
        reconnect(c, from, to);
    else if (outflow_needs_ping(&l->out))
        ping(c, from, to);
    if (lines_get_link(c, from, to).is_advancing || lines_get_link(c, from, to).is_receiving)
        core_rules_on_heard(&c->rules.core, from, to + 1);
}

static void on_step(void *arg, uint64_t unused)
{
    struct cluster *c = arg;

    for (unsigned from = 0; from < c->count; from++)
        for (unsigned to = 0; to < c->count; to++)
            if (from != to)
                step_line(c, from, to);
    world_after(c->world, c->options.tick_ns * c->options.election_ticks / FLOW_TICKS_PER_ELECTION, &c->lines.actor, on_step, c, unused);
}

struct raft_link lines_get_link(const struct cluster *c, unsigned from, unsigned to)
{
    const struct line *l = &c->lines.all[from][to];

    if (!c->lines.step_bytes)
        return (struct raft_link){0};
    return flow_describe(&l->out, &c->lines.all[to][from].in, (size_t)(l->out.queued - l->received_bytes));
}

void lines_start(struct cluster *c, size_t step_bytes, int64_t delay_ns)
{
    lines_stop(c);
    c->lines.step_bytes = step_bytes;
    c->lines.delay_ns = delay_ns;
    for (unsigned from = 0; from < c->count; from++)
        for (unsigned to = 0; to < c->count; to++)
            c->lines.all[from][to] = (struct line){.epochs = epochs_of(c->world, from, to)};
    world_after(c->world, 0, &c->lines.actor, on_step, c, 0);
}

void lines_stop(struct cluster *c)
{
    c->lines.step_bytes = 0;
    c->lines.actor.epoch++;
    memset(c->lines.mtu_bytes, 0, sizeof c->lines.mtu_bytes);
    for (unsigned from = 0; from < c->count; from++)
        for (unsigned to = 0; to < c->count; to++)
            disconnect(&c->lines.all[from][to]);
}
