/* SPDX-License-Identifier: Apache-2.0 */
/* Who is connected to whom, and what is said at the door. */
#include "raftd/peer/peers.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/log_limit.h"
#include "net/socket/resolver.h"
#include "net/socket/socket.h"
#include "raftd/peer/clones.h"
#include "raftd/peer/frame.h"
#include "raftd/peer/dial_list.h"
#include "raftd/peer/exchange.h"
#include "raftd/peer/link.h"

#define REDIAL_FIRST_NS (5 * NS_PER_MS) /* by then a process that ended has closed all it had, and the others need to know */
#define REDIAL_MAX_NS (1000 * NS_PER_MS)
#define DIAL_TIMEOUT_NS_MIN (1000 * NS_PER_MS)
#define LOOKUP_WAIT_NS (250 * NS_PER_MS)           /* then the last known addresses are dialled */
#define REMOVED_TEXT "the member has been permanently removed from the cluster" /* etcd's */
#define TOO_OLD_TEXT "this raftd is too old for the cluster; upgrade the member"

/* Who joins, or begins again without a store, knows the founders only: all others may be strangers, and any of them the leader. */
_Static_assert(PEER_STRANGERS_MAX >= MEMBERS_MAX - 1, "a member must be able to accept any leader that is not in its member list yet");
_Static_assert(PEER_MET_MAX >= PEERS_MAX, "the incarnations of all connected peers must fit");

/* Who is refused comes again each second, until somebody acts. */
static bool refusal_is_news(struct peers *p, uint64_t id, bool by_us, struct slice why)
{
    return log_limit_allows(&p->refusals, by_us ? id : ~id, why, loop_now_ns(p->options.loop));
}

/* For TCP, TLS and the greetings, which are up to four round trips: an election timeout, as members that are far apart have a long one. */
static int64_t dial_timeout_ns(const struct peers_options *o)
{
    return o->dead_ns / 2 > DIAL_TIMEOUT_NS_MIN ? o->dead_ns / 2 : DIAL_TIMEOUT_NS_MIN;
}

/* Restarts the timer of a handshake, if the line's round trips explain the delay. */
static bool extend_handshake(const struct peers_options *o, const struct link_socket *link, struct loop_timer *timer, int64_t start_ns)
{
    int64_t end_ns = start_ns + dial_timeout_ns(o) + link_handshake_ns(link);

    if (end_ns <= loop_now_ns(o->loop))
        return false;
    loop_timer_set(o->loop, timer, end_ns);
    return true;
}

/* ---- dialling ---------------------------------------------------------------------------------- */

static void peer_redial_later(struct peer *peer)
{
    loop_timer_set(peer->peers->options.loop, &peer->timer,
                   loop_now_ns(peer->peers->options.loop) + peer->redial_ns);
    peer->redial_ns = peer->redial_ns * 2 < REDIAL_MAX_NS ? peer->redial_ns * 2 : REDIAL_MAX_NS;
}

static const struct url *peer_url(const struct peer *peer)
{
    return &peer->dialed.urls[peer->next_url % peer->dialed.count];
}

static struct guest *guest_find(struct peers *p, uint64_t id);

/* Whoever is heard is there, whatever refuses us: a firewall, or a proxy that ended. */
static bool peer_is_gone(const struct peer *peer)
{
    return peer->next_url >= peer->refusing_since + peer->dialed.count && !peer->guest;
}

/* The connection, or an attempt. */
static void peer_lose(struct peer *peer, const char *why, bool refused)
{
    const struct peers_options *o = &peer->peers->options;
    char url[MEMBER_URL_BYTES_MAX + 1];

    url_format(peer_url(peer), url, sizeof url);
    if (!peer->told_down)
        log_warning("peer.unreachable", "member is unreachable; retrying peer=%" PRIx64 " url=%s why=\"%s\"", peer->id, url, why);
    peer->told_down = true;
    peer->traffic.disconnects += peer->greeted;
    peer->greeted = false;
    if (!refused)
        peer->refusing_since = peer->next_url + 1;
    if (!resolver_has_next(&peer->address))
        peer->next_url++;
    peer_redial_later(peer);
    loop_timer_set(o->loop, &peer->peers->admission, loop_now_ns(o->loop));
    o->unreachable_fn(o->arg, peer->id);
    if (peer_is_gone(peer))
        o->gone_fn(o->arg, peer->id);
}

static void peer_on_closed(void *arg, const char *why)
{
    struct peer *peer = arg;

    peer->is_unresponsive = false;
    peer_lose(peer, why, peer->link.conn.refused);
}

/* Ends a connection, or an attempt, that has been silent for too long. */
static void peer_time_out(struct peer *peer, const char *why)
{
    peer->is_unresponsive = peer->link.conn.fd >= 0 && !peer->link.conn.connecting && !socket_is_unacknowledged(peer->link.conn.fd);
    link_close(&peer->link);
    peer_lose(peer, why, false);
}

static bool peer_on_frame(void *arg, struct slice payload)
{
    struct peer *peer = arg;
    const struct peers_options *o = &peer->peers->options;
    enum dismissal_reason reason;
    struct slice words;
    struct greeting g;
    char text[MEMBER_URL_BYTES_MAX + 1];

    if (peer->greeted)
        return peers_take_frame(peer->peers, peer->id, NULL, payload);
    if (frame_kind(payload) == FRAME_REFUSAL) {
        struct slice why = frame_refusal_text(payload);
        url_format(peer_url(peer), text, sizeof text);
        if (refusal_is_news(peer->peers, peer->id, false, why))
            log_error("peer.rejected_by_peer", "a peer rejected this member's connection peer=%" PRIx64 " url=%s why=\"%.*s\"", peer->id,
                      text, (int)why.len, (const char *)why.data);
        peer->redial_ns = REDIAL_MAX_NS;
        return false;
    }
    if (frame_decode_dismissal(payload, &reason, &words) == ST_OK) {
        snprintf(text, sizeof text, "%.*s", (int)words.len, (const char *)words.data);
        if (refusal_is_news(peer->peers, peer->id, false, words))
            log_error("peer.expelled_by_peer",
                      "a peer reports that this member no longer belongs to the cluster peer=%" PRIx64 " why=\"%s\"", peer->id, text);
        peer->redial_ns = REDIAL_MAX_NS;
        o->dismissed_fn(o->arg, peer->id, reason, text);
        return false;
    }
    if (frame_decode_greeting(payload, &g) != ST_OK || g.version != PEER_PROTOCOL_VERSION ||
        g.cluster_id != o->cluster_id || g.from != peer->id)
        return false;
    if (g.level < o->level_fn(o->arg)) {
        if (refusal_is_news(peer->peers, peer->id, true, slice_of_text(TOO_OLD_TEXT)))
            log_error("peer.version_too_old", "a peer's raftd is too old for the cluster version; upgrade it peer=%" PRIx64, peer->id);
        peer->redial_ns = REDIAL_MAX_NS;
        return false;
    }
    if (o->judge_fn(o->arg, peer->id, g.incarnation) == PEER_OTHER_INCARNATION) {
        log_error("peer.data_dir_changed",
                  "a peer has lost or changed its data directory; remove that member and add it again peer=%" PRIx64, peer->id);
        peer->redial_ns = REDIAL_MAX_NS;
        return false;
    }
    peer->greeted = true;
    memcpy(peer->process, clones_tag_of(&g), strlen(clones_tag_of(&g)) + 1);
    peer->sends_receipts = peer->is_unresponsive = false;
    peer->link.frame_bytes_max = PEER_FRAME_BYTES_MAX;
    peer_ping(peer);
    peer->greeted_ns = loop_now_ns(o->loop);
    peer->redial_ns = REDIAL_FIRST_NS;
    resolver_cancel(&peer->address); /* who is lost later is looked for anew */
    loop_timer_cancel(o->loop, &peer->timer);
    if (peer->told_down)
        log_info("peer.connected", "member is reachable again peer=%" PRIx64, peer->id);
    peer->told_down = false;
    return true;
}

static struct greeting greeting_to(const struct peers *p, uint64_t id)
{
    const struct peers_options *o = &p->options;
    struct greeting g = {.version = PEER_PROTOCOL_VERSION,
                         .level = o->level,
                         .cluster_id = o->cluster_id,
                         .from = o->member_id,
                         .to = id,
                         .incarnation = o->incarnation,
                         .url_count = o->url_count};

    for (unsigned i = 0; i < o->url_count; i++)
        url_format(&o->urls[i], g.urls[i], sizeof g.urls[i]);
    return g;
}

static void peer_on_open(void *arg)
{
    struct peer *peer = arg;
    struct greeting g = greeting_to(peer->peers, peer->id);

    clones_add_tag(peer->peers, &g);
    frame_append_greeting(&peer->link.conn.out, &g);
    peer->flow = (struct outflow){.queued = buf_len(&peer->link.conn.out)};
    link_flush_later(&peer->link);
}

static void peer_on_address(void *arg, const struct sockaddr_storage *address, socklen_t len, const char *why)
{
    struct peer *peer = arg;
    const struct peers_options *o = &peer->peers->options;
    const struct url *url = peer_url(peer);
    struct tls *tls;
    struct error error;
    int fd;

    loop_timer_cancel(o->loop, &peer->timer);
    if (url->tls && !o->tls) {
        peer_lose(peer, PEER_NO_TLS_TEXT, false);
        return;
    }
    if (!address && resolver_use_recalled(&peer->address, url))
        return;
    if (!address || socket_connect_start(address, len, &fd, &error) != ST_OK) {
        peer_lose(peer, address ? error.text : why, false);
        return;
    }
    tls = url->tls ? tls_new(o->tls, url->host) : NULL;
    peer->link = (struct link_socket){.frame_fn = peer_on_frame,
                                      .open_fn = peer_on_open,
                                      .flushed_fn = peer_on_flushed,
                                      .closed_fn = peer_on_closed,
                                      .frame_bytes_max = PEER_GREETING_BYTES_MAX,
                                      .arg = peer};
    link_start(&peer->link, o->loop, fd, tls, true, o->dead_ns);
    peer->dialled_ns = loop_now_ns(o->loop);
    loop_timer_set(o->loop, &peer->timer, loop_now_ns(o->loop) + dial_timeout_ns(o));
}

static void peer_dial(struct peer *peer)
{
    struct loop *loop = peer->peers->options.loop;
    struct url_addresses known;
    int64_t wait_ns;

    if (!peer->dialed.count)
        return; /* until it dials us, or gets one */
    wait_ns = resolver_recall(peer_url(peer), &known) ? LOOKUP_WAIT_NS : dial_timeout_ns(&peer->peers->options);
    loop_timer_set(loop, &peer->timer, loop_now_ns(loop) + wait_ns);
    if (resolver_has_next(&peer->address))
        resolver_next(&peer->address);
    else
        resolver_find(peer->peers->resolver, &peer->address, peer_url(peer));
}

/* The attempt, or the connection. */
static void peer_give_up(struct peer *peer)
{
    resolver_cancel(&peer->address);
    link_close(&peer->link);
}

/* Time for an attempt, or the attempt took too long. */
static void peer_on_timer(void *arg)
{
    struct peer *peer = arg;

    if (peer->link.conn.fd >= 0) {
        if (peer->link.conn.connecting || !extend_handshake(&peer->peers->options, &peer->link, &peer->timer, peer->dialled_ns))
            peer_time_out(peer, "connection timed out");
    } else if (!peer->address.name) {
        peer_dial(peer);
    } else if (!resolver_use_recalled(&peer->address, peer_url(peer))) {
        resolver_cancel(&peer->address); /* the lookup continues, and a later attempt recalls its result */
        peer_time_out(peer, "DNS lookup timed out");
    }
}

/* From now on it is dialled there. */
static void peer_set_urls(struct peer *peer, const struct url *urls, unsigned url_count)
{
    if (!dial_list_set(&peer->dialed, urls, url_count))
        return;
    peer->next_url = peer->refusing_since = 0;
    /* What is connected to the old one may be somebody else there by now. */
    peer_give_up(peer);
    peer->greeted = false;
    peer->redial_ns = REDIAL_FIRST_NS;
    loop_timer_set(peer->peers->options.loop, &peer->timer, loop_now_ns(peer->peers->options.loop));
}

static struct peer *peer_new(struct peers *p, uint64_t id)
{
    struct peer *peer = mem_zero(sizeof *peer);

    INVARIANT(p->count < PEERS_MAX);
    peer->peers = p;
    peer->id = id;
    peer->guest = guest_find(p, id);
    peer->link.conn.fd = -1;
    peer->address = (struct resolver_wait){.found_fn = peer_on_address, .arg = peer};
    peer->redial_ns = REDIAL_FIRST_NS;
    loop_timer_init(&peer->timer, peer_on_timer, peer);
    p->list[p->count++] = peer;
    return peer;
}

/* Not from its own callbacks. */
static void peer_free(struct peer *peer)
{
    struct peers *p = peer->peers;
    unsigned at = 0;

    while (p->list[at] != peer)
        at++;
    p->list[at] = p->list[--p->count];
    loop_timer_cancel(p->options.loop, &peer->timer);
    peer_give_up(peer);
    free(peer);
}

void peers_put(struct peers *p, uint64_t member_id, const struct url *urls, unsigned url_count)
{
    struct peer *peer = peers_find(p, member_id);

    if (!peer)
        peer = peer_new(p, member_id);
    peer->stranger = false;
    peer_set_urls(peer, urls, url_count);
}

int64_t peers_connected_since(const struct peers *p, uint64_t member_id)
{
    for (unsigned i = 0; i < p->count; i++)
        if (p->list[i]->id == member_id && p->list[i]->greeted)
            return p->list[i]->greeted_ns;
    return INT64_MAX;
}

const struct peer_traffic *peers_traffic(struct peers *p, uint64_t member_id)
{
    struct peer *peer = peers_find(p, member_id);

    return peer ? &peer->traffic : NULL;
}

/* ---- being dialled ------------------------------------------------------------------------------- */

/* Out of its own callbacks: the timer is how a guest leaves. */
static void guest_leave_later(struct guest *guest)
{
    guest->dead = true;
    loop_timer_set(guest->peers->options.loop, &guest->timer, loop_now_ns(guest->peers->options.loop));
}

static void guest_free(struct guest *guest)
{
    struct peers *p = guest->peers;
    struct peer *peer = guest->id ? peers_find(p, guest->id) : NULL;

    loop_timer_cancel(p->options.loop, &guest->timer);
    link_close(&guest->link);
    TAILQ_REMOVE(&p->guests, guest, list_link);
    p->guest_count--;
    if (peer)
        peer->guest = NULL;
    free(guest->waits);
    free(guest);
    if (peer && peer->stranger)
        peer_free(peer);
}

/* Before anything was said. */
static void log_tls_refusal(struct guest *guest, const char *why)
{
    if (refusal_is_news(guest->peers, guest->place, true, slice_of_text(why)))
        log_warning("tls.peer_rejected", "rejected connection on peer endpoint from=%s why=\"%s\"", guest->from, why);
}

static void guest_on_timer(void *arg)
{
    struct guest *guest = arg;

    if (!guest->dead && extend_handshake(&guest->peers->options, &guest->link, &guest->timer, guest->accepted_ns))
        return;
    if (!guest->dead && guest->link.conn.finishing)
        log_tls_refusal(guest, guest->link.conn.why);
    else if (!guest->dead && !guest->probe_end)
        log_warning("peer.handshake_timeout", "closing a peer connection that sent no handshake in time from=%s", guest->from);
    guest_free(guest);
}

static void guest_on_closed(void *arg, const char *why)
{
    struct guest *guest = arg;

    if (guest->link.conn.finishing)
        log_tls_refusal(guest, why);
    else if (guest->link.has_invalid_input && refusal_is_news(guest->peers, guest->place, true, slice_of_text(why)))
        log_warning("peer.wrong_protocol", "rejected connection on peer endpoint from=%s why=\"%s\"", guest->from, why);
    log_debug("peer.connection_closed", "peer connection closed peer=%" PRIx64 " from=%s why=\"%s\"", guest->id, guest->from, why);
    guest_leave_later(guest);
}

static unsigned count_strangers(const struct peers *p)
{
    unsigned count = 0;

    for (unsigned i = 0; i < p->count; i++)
        count += p->list[i]->stranger;
    return count;
}

/* NULL if this is one of us, else why not. */
static const char *guest_judge(struct guest *guest, const struct greeting *g)
{
    const struct peers_options *o = &guest->peers->options;

    if (g->version != PEER_PROTOCOL_VERSION && g->version != PEER_PROTOCOL_OLD) /* the old one is refused for its cluster version */
        return "unsupported peer protocol version; run the same or adjacent raftd releases on all members";
    if (g->cluster_id != o->cluster_id)
        return "cluster ID mismatch: an added member must first start with --initial-cluster-state existing, and the members of a new "
               "cluster need the same --initial-cluster and --initial-cluster-token; correct the misconfigured member's flags and restart "
               "it with an empty --data-dir, but keep its old one, which may have the only copy of some writes";
    if (g->to != o->member_id)
        return "the peer URL belongs to another member; compare --initial-cluster with etcdctl member list, and start a replacement member "
               "with --initial-cluster-state existing and an empty --data-dir";
    if (g->from == o->member_id)
        return "both sides have the same member ID; two members must not share a data directory or a name";
    /* It dials again, and gets in when one of them goes or is known. */
    if (!peers_find(guest->peers, g->from) && count_strangers(guest->peers) >= PEER_STRANGERS_MAX)
        return "too many connections from unknown members; retry later";
    return NULL;
}

/* The first one, oldest first, of that member; with id 0 one that has not greeted. */
static struct guest *guest_find(struct peers *p, uint64_t id)
{
    struct guest *guest;

    TAILQ_FOREACH(guest, &p->guests, list_link)
    {
        if (guest->id == id)
            return guest;
    }
    return NULL;
}

/* Whoever dials us is there: no need to sit out the pause before the next attempt to reach it. */
static void dial_back(struct peers *p, uint64_t id)
{
    struct peer *peer = peers_find(p, id);
    int64_t now = loop_now_ns(p->options.loop);

    peer->redial_ns = REDIAL_FIRST_NS; /* also if what there is of a connection ends now */
    /* Nor a dial whose SYN was lost: the kernel repeats it ever more seldom. */
    if (peer->link.conn.fd < 0 || (peer->link.conn.connecting && now - peer->dialled_ns > DIAL_TIMEOUT_NS_MIN))
        loop_timer_set(p->options.loop, &peer->timer, now);
}

/* Our own table may be the older one: whoever is of this cluster may be a member that we have yet to hear of. */
static void meet_stranger(struct peers *p, const struct greeting *g)
{
    struct url urls[MEMBER_URLS_MAX];
    unsigned count = 0;
    struct error error;
    struct peer *peer;

    if (peers_find(p, g->from))
        return;
    for (unsigned i = 0; i < g->url_count; i++)
        if (url_parse(g->urls[i], &urls[count], &error) == ST_OK)
            count++;
    log_notice("peer.unknown_member", "accepted a peer that is not in the local member list yet peer=%" PRIx64, g->from);
    peer = peer_new(p, g->from);
    peer->stranger = true;
    peer_set_urls(peer, urls, count);
}

static void guest_welcome(struct guest *guest, const struct greeting *g)
{
    struct peers *p = guest->peers;
    struct greeting answer = greeting_to(p, g->from);
    struct guest *older = guest_find(p, g->from);

    if (older) {
        log_debug("peer.connection_replaced", "peer connection replaced by a newer one peer=%" PRIx64 " from=%s", older->id, older->from);
        guest_free(older);
    }
    meet_stranger(p, g);
    dial_list_announce(&peers_find(p, g->from)->dialed, g->url_count ? g->urls[0] : "");
    peers_find(p, g->from)->guest = guest;
    guest->id = g->from;
    guest->incarnation = g->incarnation;
    guest->link.frame_bytes_max = PEER_FRAME_BYTES_MAX;
    if (*clones_tag_of(g))
        clones_add_tag(p, &answer);
    frame_append_greeting(&guest->link.conn.out, &answer);
    link_flush_later(&guest->link);
    loop_timer_cancel(p->options.loop, &guest->timer);
    dial_back(p, g->from);
}

/* The timer closes once the words are out. */
static void guest_tell(struct guest *guest)
{
    link_flush_later(&guest->link);
    guest->dead = true;
}

static void guest_dismiss(struct guest *guest, const struct greeting *g, enum dismissal_reason reason)
{
    const char *why = reason == DISMISSAL_REMOVED ? REMOVED_TEXT : status_text(ST_OTHER_INCARNATION);

    log_warning("peer.expelled", "rejected a former member; stop its raftd peer=%" PRIx64 " from=%s why=\"%s\"", g->from, guest->from, why);
    frame_append_dismissal(&guest->link.conn.out, reason, why);
    guest_tell(guest);
}

static void guest_refuse(struct guest *guest, const struct greeting *g, const char *why)
{
    if (refusal_is_news(guest->peers, g->from, true, slice_of_text(why)))
        log_warning("peer.rejected", "rejected a peer's handshake peer=%" PRIx64 " cluster=%" PRIx64 " from=%s why=\"%s\"", g->from,
                    g->cluster_id, guest->from, why);
    frame_append_refusal(&guest->link.conn.out, why);
    guest_tell(guest);
}

static bool awaits_probe(const struct guest *guest, const struct peer *original)
{
    return original && original->flow.confirmed < guest->probe_end;
}

/* After a reboot, the connection to the previous process may still look open. Only a response on it proves that both processes run. */
static void guest_check_clone(struct guest *guest, const struct greeting *g, struct peer *original)
{
    struct buf why = {0};

    if (!guest->probe_end) {
        peer_ping(original);
        guest->probe_end = original->flow.queued;
        guest->waits = mem_copy(g, sizeof *g);
        return;
    }
    clones_record(original, peer_url(original), guest, &why);
    guest_refuse(guest, g, buf_text(&why));
    buf_fini(&why);
}

/* When it greets, and again when it has waited: others may have come in meanwhile. */
static void guest_judge_member(struct guest *guest, const struct greeting *g)
{
    const struct peers_options *o = &guest->peers->options;
    const char *why = guest_judge(guest, g);
    struct peer *original = clones_find_original(guest->peers, g);

    if (why) {
        guest_refuse(guest, g, why);
        return;
    }
    switch (o->judge_fn(o->arg, g->from, g->incarnation)) {
    case PEER_WELCOME:
        /* Not before: one that was removed shall end, whatever its version. */
        if (original)
            guest_check_clone(guest, g, original);
        else if (g->level < o->level_fn(o->arg))
            guest_refuse(guest, g, TOO_OLD_TEXT);
        else
            guest_welcome(guest, g);
        break;
    case PEER_LATER:
        if (!guest->waits)
            guest->waits = mem_copy(g, sizeof *g);
        return;
    case PEER_REMOVED:
        guest_dismiss(guest, g, DISMISSAL_REMOVED);
        break;
    case PEER_OTHER_INCARNATION:
        guest_dismiss(guest, g, DISMISSAL_INCARNATION);
        break;
    }
}

static void guest_answer_question(struct guest *guest, unsigned level)
{
    const struct peers_options *o = &guest->peers->options;
    struct buf founders = {0}, members = {0};
    struct cluster_answer answer = {.cluster_id = o->cluster_id};

    if (level < o->level_fn(o->arg)) {
        frame_append_refusal(&guest->link.conn.out, TOO_OLD_TEXT);
        guest_tell(guest);
        return;
    }
    o->cluster_fn(o->arg, &founders, &members);
    answer.founders = buf_slice(&founders);
    answer.members = buf_slice(&members);
    frame_append_cluster(&guest->link.conn.out, &answer);
    buf_fini(&founders);
    buf_fini(&members);
    guest_tell(guest);
}

static bool guest_greet(struct guest *guest, struct slice payload)
{
    const struct peers_options *o = &guest->peers->options;
    bool is_denied = tls_is_restricted(guest->link.conn.tls); /* it may only learn why */
    struct greeting g;
    unsigned level;

    if (!is_denied && frame_decode_question(payload, &level)) {
        guest_answer_question(guest, level);
        return true;
    }
    if (guest->waits || frame_decode_greeting(payload, &g) != ST_OK) {
        log_warning("peer.invalid_handshake", "closing a peer connection that sent an invalid handshake from=%s", guest->from);
        return false;
    }
    if (o->handshake_fn)
        o->handshake_fn(o->arg, &g);
    if (!is_denied)
        guest_judge_member(guest, &g);
    else if (g.cluster_id == o->cluster_id && o->is_removed_fn(o->arg, g.from))
        guest_dismiss(guest, &g, DISMISSAL_REMOVED);
    else
        guest_refuse(guest, &g, "the certificate belongs to a machine that was removed from the cluster; invite it again");
    return true;
}

/* One that waits and can be judged by now; false: there is none. What it displaces may stand anywhere in the list. */
static bool judge_one_that_waits(struct peers *p)
{
    struct guest *guest;

    TAILQ_FOREACH(guest, &p->guests, list_link)
    {
        struct greeting *g = guest->waits;
        if (!g || guest->dead || p->options.judge_fn(p->options.arg, g->from, g->incarnation) == PEER_LATER ||
            awaits_probe(guest, clones_find_original(p, g)))
            continue;
        guest->waits = NULL;
        guest_judge_member(guest, g);
        free(g);
        return true;
    }
    return false;
}

static void judge_waiting(void *arg)
{
    while (judge_one_that_waits(arg))
        ;
}

void peers_judge_again(struct peers *p)
{
    struct guest *guest;

    judge_waiting(p);
    TAILQ_FOREACH(guest, &p->guests, list_link)
    {
        enum peer_verdict verdict;
        if (guest->dead || !guest->id)
            continue;
        verdict = p->options.judge_fn(p->options.arg, guest->id, guest->incarnation);
        if (verdict == PEER_REMOVED || verdict == PEER_OTHER_INCARNATION)
            guest_leave_later(guest); /* it dials again, and is told why */
    }
}

void peers_keep(struct peers *p, const uint64_t *member_ids, unsigned count)
{
    for (unsigned i = p->count; i-- > 0;) {
        struct peer *peer = p->list[i];
        bool kept = peer->stranger;
        for (unsigned k = 0; k < count; k++)
            kept = kept || member_ids[k] == peer->id;
        if (!kept)
            peer_free(peer);
    }
    peers_judge_again(p);
}

static bool guest_on_frame(void *arg, struct slice payload)
{
    struct guest *guest = arg;

    if (guest->dead)
        return true;
    if (!guest->id)
        return guest_greet(guest, payload);
    if (peers_take_frame(guest->peers, guest->id, guest, payload))
        return true;
    log_error("peer.invalid_message", "closing a peer connection that sent an invalid message peer=%" PRIx64 " from=%s", guest->id,
              guest->from);
    return false;
}

void peers_accept(struct peers *p, int fd, struct tls_context *tls)
{
    struct guest *guest = mem_zero(sizeof *guest);
    struct principal who;

    if (p->guest_count >= p->count + PEER_GUESTS_MAX)
        guest_free(guest_find(p, 0)); /* members are fewer, and they greet at once */
    guest->peers = p;
    guest->accepted_ns = loop_now_ns(p->options.loop);
    guest->link.conn.fd = -1;
    TAILQ_INSERT_TAIL(&p->guests, guest, list_link);
    p->guest_count++;
    socket_get_principal(fd, &who);
    principal_format(&who, guest->from);
    guest->place = principal_hash_address(&who);
    loop_timer_init(&guest->timer, guest_on_timer, guest);
    loop_timer_set(p->options.loop, &guest->timer, loop_now_ns(p->options.loop) + dial_timeout_ns(&p->options));
    guest->link = (struct link_socket){.frame_fn = guest_on_frame,
                                       .closed_fn = guest_on_closed,
                                       .frame_bytes_max = PEER_GREETING_BYTES_MAX,
                                       .arg = guest};
    link_start(&guest->link, p->options.loop, fd, tls ? tls_new(tls, NULL) : NULL, false, p->options.dead_ns);
}

/* ---- progress ---- */

/* Silence is counted in ticks, so a pause of this process ends no connection. */
static void on_tick(void *arg)
{
    struct peers *p = arg;

    for (unsigned i = 0; i < p->count; i++) {
        struct peer *peer = p->list[i];
        if (peer->greeted && !peer_tick(peer))
            peer_time_out(peer, "no response to pings");
        if (peer->guest && !peer->guest->dead && !guest_tick(peer->guest))
            guest_leave_later(peer->guest);
    }
    judge_waiting(p);
    loop_timer_set(p->options.loop, &p->tick, loop_now_ns(p->options.loop) + peers_tick_ns(p));
}

bool peers_is_unresponsive(struct peers *p, uint64_t member_id)
{
    const struct peer *peer = peers_find(p, member_id);

    return peer && peer->is_unresponsive;
}

/* ---- life ------------------------------------------------------------------------------------------ */

struct peers *peers_new(const struct peers_options *options)
{
    struct peers *p = mem_zero(sizeof *p);

    p->options = *options;
    for (unsigned i = 0; i < options->url_count; i++)
        p->urls[i] = options->urls[i];
    p->options.urls = p->urls;
    p->resolver = resolver_new(options->loop, url_resolve);
    TAILQ_INIT(&p->guests);
    clones_init(p);
    loop_timer_init(&p->admission, judge_waiting, p);
    loop_timer_init(&p->tick, on_tick, p);
    on_tick(p);
    return p;
}

void peers_free(struct peers *p)
{
    if (!p)
        return;
    while (!TAILQ_EMPTY(&p->guests))
        guest_free(TAILQ_FIRST(&p->guests));
    while (p->count)
        peer_free(p->list[0]);
    loop_timer_cancel(p->options.loop, &p->tick);
    loop_timer_cancel(p->options.loop, &p->admission);
    resolver_free(p->resolver);
    free(p);
}
