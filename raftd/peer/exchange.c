/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/peer/exchange.h"

#include "common/clock.h"

#define URGENT_QUEUE_BYTES_MAX (4u * 1024u * 1024u) /* unsent to one peer: above it urgent messages and receipts are dropped */

struct peer *peers_find(struct peers *p, uint64_t id)
{
    for (unsigned i = 0; i < p->count; i++)
        if (p->list[i]->id == id)
            return p->list[i];
    return NULL;
}

/* ---- receiving, on either connection ---- */

void peer_ping(struct peer *peer)
{
    struct buf *out = &peer->link.conn.out;
    size_t before = buf_len(out);

    frame_append_message(out, &(struct raft_message){.type = RAFT_MSG_PING, .from = peer->peers->options.member_id, .to = peer->id});
    outflow_on_queued(&peer->flow, buf_len(out) - before, FLOW_ORDERED);
    link_flush_later(&peer->link);
}

static void guest_send_receipt(struct guest *guest)
{
    struct raft_message m = {
        .type = RAFT_MSG_RECEIPT, .from = guest->peers->options.member_id, .to = guest->id, .index = guest->link.received_bytes};

    if (m.index == guest->confirmed_bytes || buf_len(&guest->link.conn.out) > URGENT_QUEUE_BYTES_MAX)
        return;
    guest->confirmed_bytes = m.index;
    frame_append_message(&guest->link.conn.out, &m);
    link_flush_later(&guest->link);
}

/* Pings and receipts replace the kernel's timeout, which also ends a connection that is recovering from congestion. */
static void guest_on_ping(struct guest *guest)
{
    if (!guest->has_pinged)
        link_set_timeout(&guest->link, 0);
    guest->has_pinged = true;
    guest_send_receipt(guest);
}

static void peer_on_receipt(struct peer *peer, uint64_t offset)
{
    if (!peer->sends_receipts)
        link_set_timeout(&peer->link, 0);
    peer->sends_receipts = true;
    outflow_on_confirmed(&peer->flow, offset);
}

/* Only the listener checks whether a member may speak. So a dialled connection delivers messages only beside an accepted one. */
static bool is_admitted(const struct peer *peer)
{
    return peer->guest && !peer->guest->dead;
}

/* An incoming connection (`guest`) delivers any message. An outgoing one delivers only the urgent messages of an admitted peer. */
static bool may_carry(const struct peer *peer, const struct guest *guest, enum flow_class class)
{
    if (guest)
        return true;
    return peer && is_admitted(peer) && class == FLOW_URGENT;
}

bool peers_take_frame(struct peers *p, uint64_t id, struct guest *guest, struct slice payload)
{
    const struct peers_options *o = &p->options;
    struct peer *peer = peers_find(p, id);
    struct snapshot_message snapshot;
    struct raft_message m;

    if (frame_kind(payload) == FRAME_SNAPSHOT) {
        if (frame_decode_snapshot(payload, &snapshot) != ST_OK)
            return false;
        if (peer)
            peer->traffic.received_bytes += FRAME_HEADER_BYTES + payload.len;
        if (snapshot.from == id && snapshot.to == o->member_id && may_carry(peer, guest, flow_class_of_snapshot(&snapshot)))
            o->snapshot_fn(o->arg, &snapshot);
        return true;
    }
    if (frame_decode_message(payload, &m) != ST_OK)
        return false;
    if (m.type == RAFT_MSG_PING && guest) {
        guest_on_ping(guest);
    } else if (m.type == RAFT_MSG_RECEIPT && !guest && peer) {
        peer_on_receipt(peer, m.index);
    } else if (m.from == id && m.to == o->member_id && may_carry(peer, guest, flow_class_of_message(&m))) {
        if (peer)
            peer->traffic.received_bytes += FRAME_HEADER_BYTES + payload.len;
        o->message_fn(o->arg, &m);
    }
    frame_free_message(&m);
    return true;
}

/* ---- sending ---- */

static bool is_queue_full(const struct peers *p, size_t queued)
{
    size_t total = 0, max = p->options.queue_bytes_max;

    for (unsigned i = 0; max && queued > max / p->count && i < p->count; i++)
        total += buf_len(&p->list[i]->link.conn.out);
    return queued > PEER_QUEUE_BYTES_MAX || total > max;
}

static bool takes_urgent_messages(const struct peer *peer)
{
    return is_admitted(peer) && peer->guest->has_pinged;
}

/* Returns the connection for a message, or NULL if the peer cannot take it now. */
static struct link_socket *choose_link(struct peer *peer, enum flow_class class)
{
    if (!peer->greeted)
        return NULL;
    if (class == FLOW_URGENT && takes_urgent_messages(peer))
        return buf_len(&peer->guest->link.conn.out) <= URGENT_QUEUE_BYTES_MAX ? &peer->guest->link : NULL;
    if (!is_queue_full(peer->peers, buf_len(&peer->link.conn.out)))
        return &peer->link;
    peer->peers->options.unreachable_fn(peer->peers->options.arg, peer->id);
    return NULL;
}

/* Queues a Raft message or, if that is NULL, a snapshot message. Drops it if the peer cannot take a frame now. */
static void send_frame(struct peers *p, raft_id to, const struct raft_message *m, const struct snapshot_message *snapshot)
{
    enum flow_class class = m ? flow_class_of_message(m) : flow_class_of_snapshot(snapshot);
    struct peer *peer = peers_find(p, to);
    struct link_socket *link;
    size_t before, after;

    if (!peer)
        return;
    link = choose_link(peer, class);
    if (!link) {
        peer->traffic.dropped++;
        return;
    }
    link_flush_later(link);
    before = buf_len(&link->conn.out);
    if (m)
        frame_append_message(&link->conn.out, m);
    else
        frame_append_snapshot(&link->conn.out, snapshot);
    after = buf_len(&link->conn.out);
    if (link == &peer->link) {
        outflow_on_queued(&peer->flow, after - before, class);
        peer->awaits_drain |= after >= RAFT_LINK_UNSENT_BYTES_MAX / 2;
    }
    peer_traffic_on_sent(&peer->traffic, after - before, link->conn.fd, loop_now_ns(p->options.loop));
}

void peers_send(struct peers *p, const struct raft_message *m)
{
    send_frame(p, m->to, m, NULL);
}

void peers_send_snapshot(struct peers *p, const struct snapshot_message *m)
{
    send_frame(p, m->to, NULL, m);
}

void peer_on_flushed(void *arg)
{
    struct peer *peer = arg;

    if (!peer->awaits_drain || buf_len(&peer->link.conn.out) >= RAFT_LINK_UNSENT_BYTES_MAX / 2)
        return;
    peer->awaits_drain = false;
    peer->peers->options.drained_fn(peer->peers->options.arg);
}

/* ---- progress ---- */

int64_t peers_tick_ns(const struct peers *p)
{
    return p->options.dead_ns / 2 / FLOW_TICKS_PER_ELECTION;
}

bool peer_tick(struct peer *peer)
{
    outflow_tick(&peer->flow);
    if (outflow_needs_ping(&peer->flow))
        peer_ping(peer);
    return !outflow_is_dead(&peer->flow);
}

bool guest_tick(struct guest *guest)
{
    inflow_tick(&guest->flow, guest->link.received_bytes, buf_len(&guest->link.in) > 0);
    if (guest->has_pinged)
        guest_send_receipt(guest);
    return !guest->has_pinged || !inflow_is_dead(&guest->flow);
}

struct raft_link peers_get_link(struct peers *p, uint64_t member_id)
{
    const struct peer *peer = peers_find(p, member_id);
    struct raft_link link;

    if (!peer || !peer->greeted)
        return (struct raft_link){0};
    link = flow_describe(&peer->flow, is_admitted(peer) ? &peer->guest->flow : &(struct inflow){0}, buf_len(&peer->link.conn.out));
    link.is_advancing &= peer->sends_receipts; /* a kernel also acknowledges for a stopped process */
    return link;
}

uint64_t peers_limiting_rate(struct peers *p, uint64_t member_id)
{
    const struct peer *peer = peers_find(p, member_id);

    return peer && peer->greeted ? outflow_limiting_rate(&peer->flow) * NS_PER_S / (uint64_t)peers_tick_ns(p) : 0;
}
