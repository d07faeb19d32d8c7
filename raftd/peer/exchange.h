/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The private part of peers.h. exchange.c carries messages, pings and receipts on established connections. peers.c, above it, opens,
 * admits and closes them.
 */
#ifndef RAFTD_PEER_EXCHANGE_H
#define RAFTD_PEER_EXCHANGE_H

#include <sys/queue.h>

#include "common/log_limit.h"
#include "common/principal.h"
#include "net/socket/resolver.h"
#include "raftd/peer/dial_list.h"
#include "raftd/peer/flow.h"
#include "raftd/peer/link.h"
#include "raftd/peer/peers.h"

#define PEERS_MAX (MEMBERS_MAX + PEER_STRANGERS_MAX)
#define PROCESS_TAG_BYTES 32u
#define CLONE_PLACES_BYTES (PRINCIPAL_TEXT_BYTES + MEMBER_URL_BYTES_MAX + 32u)

/* A member we dial. */
struct peer {
    struct peers *peers;
    uint64_t id;
    bool stranger; /* no member that we know: it goes with its guest */
    struct dial_list dialed;
    unsigned next_url;
    unsigned refusing_since;      /* next_url, when all that were tried from then on refused */
    struct resolver_wait address; /* of the URL that is tried */
    struct link_socket link;
    bool greeted; /* the other side has answered our greeting: it takes messages */
    int64_t dialled_ns, greeted_ns;
    bool told_down;          /* logged, until it is up again */
    struct loop_timer timer; /* the next attempt, or the end of this one */
    int64_t redial_ns;
    struct peer_traffic traffic;
    struct guest *guest;                   /* its accepted connection to this member, or NULL */
    struct outflow flow;                   /* of `link` */
    bool sends_receipts;                   /* on `link` */
    bool is_unresponsive;                  /* peers_is_unresponsive */
    bool awaits_drain;                     /* drained_fn is due when the queue has shrunk */
    char process[PROCESS_TAG_BYTES];       /* the tag of the process at the end of `link`, or empty */
    char clone_places[CLONE_PLACES_BYTES]; /* the addresses of both processes when the last one was refused, or empty */
    int64_t clone_ns;
};

/* A connection that this member has accepted. */
struct guest {
    struct peers *peers;
    uint64_t id; /* 0 until it greeted */
    uint64_t incarnation;
    struct greeting *waits; /* its handshake, until that can be validated; or NULL */
    struct link_socket link;
    char from[PRINCIPAL_TEXT_BYTES];
    uint64_t place; /* the same without the port, as a number */
    int64_t accepted_ns;
    uint64_t probe_end; /* it may be a clone: the offset after the ping to the original; otherwise 0 */
    struct inflow flow;
    uint64_t confirmed_bytes; /* by the last receipt */
    bool has_pinged;          /* so it accepts receipts and urgent messages on this connection */
    bool dead;                /* freed by the timer, outside its own callbacks */
    struct loop_timer timer;
    TAILQ_ENTRY(guest) list_link;
};

struct peers {
    struct peers_options options;
    struct resolver *resolver;
    struct url urls[MEMBER_URLS_MAX];
    struct peer *list[PEERS_MAX];
    unsigned count;
    TAILQ_HEAD(, guest) guests; /* oldest first */
    unsigned guest_count;
    struct log_limit refusals;
    char process[PROCESS_TAG_BYTES];
    struct loop_timer tick;
    struct loop_timer admission; /* admits a restarted member when the connection to its previous process has ended */
};

/* Returns NULL for an unknown member. */
struct peer *peers_find(struct peers *p, uint64_t id);
/*
 * Handles a frame from member `id`, which came from `guest` or, if that is NULL, on the dialled connection. A message that names another
 * sender or receiver is dropped. Returns false if the frame is invalid.
 */
bool peers_take_frame(struct peers *p, uint64_t id, struct guest *guest, struct slice payload) MUST_CHECK;
void peer_ping(struct peer *peer);
/* The flushed_fn of a peer's link. */
void peer_on_flushed(void *arg);

int64_t peers_tick_ns(const struct peers *p);
/* Call these at that interval for each established connection. They return false if it has been silent for too long. */
bool peer_tick(struct peer *peer) MUST_CHECK;
bool guest_tick(struct guest *guest) MUST_CHECK;

#endif
