/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshots: the sending side, and where messages about them go. */
#include "proto/wire.h"
#include "raftd/node/snapshot/snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/transfer.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/read_ahead.h"
#include "raftd/node/internal.h"
#include "raftd/state/lease/lease_image.h"

/* Elections' worth of ticks: unanswered chunks go out again; a receiver that says nothing is given up; pause after a failure. */
#define RESEND_ELECTIONS 1
#define SILENCE_ELECTIONS 4
#define PAUSE_ELECTIONS 1
/* Chunks that a connection has delivered only wait for the receiver's disk. Sending them again is a last resort. */
#define RESEND_DELIVERED_ELECTIONS 30
/* How often the end is moved on. Each time is shorter by as much as sending is quicker than writing; if it is not, enough is enough. */
#define EXTENSIONS_MAX 16
/* A transfer rests only while it has sent so many times what was written meanwhile: it must come to an end. */
#define RESTING_LEAD 2
/* Ticks it rests for each in which it kept members and disks busy. One was enough for half the writes at the median, and not always. */
#define REST_TICKS 2
/* The longest rest at once, in elections: half of what a receiver waits for a sender that says nothing. */
#define REST_ELECTIONS_MAX 5

enum sender_stage { SENDER_WAITS, SENDER_SENDS, SENDER_PAUSES };

/* A chunk without an answer. */
struct sent_chunk {
    struct snapshot_message message; /* without its data */
    struct buf data;
};

struct snapshot_sender {
    raft_id to;
    raft_term term; /* ours */
    enum sender_stage stage;
    uint64_t transfer;
    /* what the end will say, as of when it was decided */
    raft_index index;
    raft_term log_term;
    mvcc_rev revision;
    struct buf state;
    struct lease_image leases;
    size_t pieces;      /* of them, that are out */
    struct buf trusted; /* as it was offered */
    unsigned extensions;
    /* the stream */
    bool begun; /* the receiver has said from where on */
    struct mvcc_position at;
    struct mvcc_hold hold; /* of what is still to be sent */
    struct read_ahead ahead;
    uint64_t next, answered; /* chunks answered .. next - 1 are out, at chunks[number % SNAPSHOT_WINDOW] */
    struct sent_chunk chunks[SNAPSHOT_WINDOW];
    uint32_t crc;
    bool ended; /* the END is out */
    bool sent; /* something, since the last tick */
    bool was_cut; /* the transport may have lost the unanswered chunks */
    unsigned silent_ticks, stalled_ticks, pause_ticks;
    unsigned rest_ticks;  /* owed to those who write */
    unsigned quiet_ticks; /* in which nobody's write ended */
    uint64_t bytes;      /* sent */
    uint64_t applied_begin, applied; /* apply_bytes: when it began; at the last tick */
    TAILQ_ENTRY(snapshot_sender) link;
};

static void sender_free(struct node *n, struct snapshot_sender *s)
{
    TAILQ_REMOVE(&n->snapshots->senders, s, link);
    mvcc_release(&s->hold);
    for (unsigned i = 0; i < SNAPSHOT_WINDOW; i++)
        buf_fini(&s->chunks[i].data);
    buf_fini(&s->state);
    lease_image_fini(&s->leases);
    buf_fini(&s->trusted);
    read_ahead_fini(&s->ahead);
    free(s);
}

static struct snapshot_sender *sender_find(struct node *n, raft_id to)
{
    struct snapshot_sender *s;

    TAILQ_FOREACH(s, &n->snapshots->senders, link)
        if (s->to == to)
            return s;
    return NULL;
}

void snapshot_tell(const struct node *n, enum node_event_kind kind, raft_id member, raft_index index, const char *why)
{
    node_report_event(n, &(struct node_event){.kind = kind, .member = member, .index = index, .why = why});
}

static void tell(const struct node *n, enum node_event_kind kind, const struct snapshot_sender *s, const char *why)
{
    snapshot_tell(n, kind, s->to, s->index, why);
}

/* The core hears of it after a pause: it would announce the next one at once. */
static void sender_fail(struct node *n, struct snapshot_sender *s, const char *why)
{
    if (s->stage == SENDER_PAUSES)
        return;
    if (s->stage == SENDER_SENDS)
        tell(n, NODE_SNAPSHOT_NOT_SENT, s, why);
    s->stage = SENDER_PAUSES;
    mvcc_release(&s->hold);
    s->pause_ticks = PAUSE_ELECTIONS * n->options.election_ticks;
    for (unsigned i = 0; i < SNAPSHOT_WINDOW; i++)
        buf_fini(&s->chunks[i].data);
}

void snapshot_announced(struct node *n, raft_id to)
{
    struct snapshot_sender *s = sender_find(n, to);
    struct raft_status st;

    if (s)
        sender_free(n, s);
    raft_get_status(n->raft, &st);
    s = mem_zero(sizeof *s);
    s->to = to;
    s->term = st.hard.term;
    s->ahead.done_fn = n->options.work_fn;
    s->ahead.arg = n->options.arg;
    TAILQ_INSERT_TAIL(&n->snapshots->senders, s, link);
}

/* ---- beginning ---- */

/* The end is here and now. */
static void sender_aim(struct node *n, struct snapshot_sender *s)
{
    s->index = mvcc_applied_index(n->state.store);
    s->log_term = raft_term_at(n->raft, s->index);
    if (!PLANTED(snapshot_index_ahead) || !s->extensions)
        s->revision = mvcc_revision(n->state.store);
    buf_clear(&s->state);
    state_encode(&n->state, &s->state);
    wire_uint(&s->state, SNAPSHOT_INDEX_BYTES_FIELD, node_index_bytes(n));
    lease_image_fini(&s->leases);
    lease_image_take(&s->leases, node_leases(n), node_lease_clock(n));
}

static void send_chunk(struct node *n, struct snapshot_sender *s, uint64_t number)
{
    struct sent_chunk *c = &s->chunks[number % SNAPSHOT_WINDOW];

    c->message.data = buf_slice(&c->data);
    n->options.send_snapshot_fn(n->options.arg, &c->message);
}

static void chunk_finish(struct node *n, struct snapshot_sender *s, enum snapshot_message_type type)
{
    struct sent_chunk *c = &s->chunks[s->next % SNAPSHOT_WINDOW];
    struct slice data = buf_slice(&c->data);

    s->crc = crc32c(s->crc, data.data, data.len);
    c->message = (struct snapshot_message){.type = type,
                                           .from = n->options.member_id,
                                           .to = s->to,
                                           .term = s->term,
                                           .transfer = s->transfer,
                                           .sequence = s->next,
                                           .index = s->index,
                                           .log_term = s->log_term,
                                           .revision = s->revision,
                                           .crc = s->crc};
    s->sent = true;
    s->bytes += data.len;
    send_chunk(n, s, s->next++);
}

/*
 * May what that member handed on be gone on behind? Not if CORRUPT names it; nor if it is no member any more: nobody compares what it
 * held. While it is known that somebody is wrong and not who, there is nobody but ourselves: what we send is no mixture then.
 */
static bool is_trusted(const struct node *n, raft_id id)
{
    const struct member *m = members_look_up(&n->state.members, id);

    return m && !m->corrupt && (!n->state.members.corrupt || id == n->options.member_id);
}

static void list_trusted(const struct node *n, struct buf *out)
{
    for (unsigned i = 0; i < n->state.members.count; i++) {
        uint8_t id[SNAPSHOT_ID_BYTES];
        put_le64(id, n->state.members.list[i].id);
        if (is_trusted(n, n->state.members.list[i].id))
            buf_append(out, id, sizeof id);
    }
}

/* Nobody has lost our trust since the offer: the receiver may have gone on behind what it has of that one. */
static bool offer_stands(const struct node *n, const struct snapshot_sender *s)
{
    struct reader r = reader_of(buf_slice(&s->trusted));

    while (reader_left(&r))
        if (!is_trusted(n, read_le64(&r)))
            return false;
    return true;
}

static void sender_start(struct node *n, struct snapshot_sender *s)
{
    s->stage = SENDER_SENDS;
    s->transfer = rng_next(&n->rng) | 1;
    sender_aim(n, s);
    /* A compaction after the snapshot's position would drop versions that the receiver needs to apply the entries in between. */
    if (!PLANTED(hold_after_offer))
        mvcc_hold(n->state.store, &s->hold, mvcc_base(n->state.store));
    s->applied_begin = s->applied = apply_bytes(n);
    s->quiet_ticks = n->options.election_ticks;
    tell(n, NODE_SNAPSHOT_SENDING, s, NULL);
    list_trusted(n, &s->trusted);
    buf_append_slice(&s->chunks[0].data, buf_slice(&s->trusted));
    chunk_finish(n, s, SNAPSHOT_OFFER);
}

/* The answer to the offer. A member may hold what we, a new leader, did not apply yet: later, then. */
static void sender_begin(struct node *n, struct snapshot_sender *s, mvcc_rev held)
{
    if (held < 1 || held > s->revision) {
        sender_fail(n, s, "the receiver reported an invalid revision");
        return;
    }
    s->begun = true;
    s->at = mvcc_export_begin(n->state.store, held);
    if (PLANTED(hold_after_offer))
        mvcc_hold(n->state.store, &s->hold, mvcc_base(n->state.store));
}

/* ---- the stream ---- */

/* All records are out. Has the log gone too far meanwhile? */
static bool sender_extend(struct node *n, struct snapshot_sender *s)
{
    raft_index behind = mvcc_applied_index(n->state.store) - s->index;

    if (behind <= n->options.snapshot_catchup / 2 || s->extensions >= EXTENSIONS_MAX)
        return false;
    s->extensions++;
    sender_aim(n, s);
    return true;
}

/* All records are out: a message's worth of leases, then the end. */
static void sender_finish(struct node *n, struct snapshot_sender *s)
{
    struct buf *data = &s->chunks[s->next % SNAPSHOT_WINDOW].data;

    while (s->pieces < lease_image_pieces(&s->leases) && buf_len(data) < n->options.snapshot_chunk_bytes)
        lease_image_append(&s->leases, s->pieces++, data);
    if (buf_len(data)) {
        chunk_finish(n, s, SNAPSHOT_PIECE);
        n->options.work_fn(n->options.arg);
        return;
    }
    s->ended = true;
    buf_append_slice(data, buf_slice(&s->state));
    chunk_finish(n, s, SNAPSHOT_END);
}

/* One message, if there is room for it: a slice of the loop's time. */
static void sender_step(struct node *n, struct snapshot_sender *s)
{
    struct sent_chunk *c = &s->chunks[s->next % SNAPSHOT_WINDOW];
    mvcc_rev upto;
    enum status st;

    if (s->stage != SENDER_SENDS || !s->begun || s->ended || s->rest_ticks || s->next - s->answered >= SNAPSHOT_WINDOW)
        return;
    buf_clear(&c->data);
    if (s->at.main > s->revision && (s->pieces || !sender_extend(n, s))) {
        sender_finish(n, s);
        return;
    }
    if (!read_ahead_is_there(n, &s->ahead, s->at.main, &upto))
        return;
    st = mvcc_export(n->state.store, &s->at, upto < s->revision ? upto : s->revision, n->options.snapshot_chunk_bytes,
                     SNAPSHOT_CHUNK_RECORDS, &c->data);
    if (st != ST_OK) {
        sender_fail(n, s, status_text(st)); /* ours to report; who needs it may get it from a healthier leader */
        return;
    }
    if (buf_len(&c->data)) /* else nothing of that slice is needed any more */
        chunk_finish(n, s, SNAPSHOT_CHUNK);
    if (s->next - s->answered < SNAPSHOT_WINDOW)
        n->options.work_fn(n->options.arg);
}

static void sender_on_answer(struct node *n, struct snapshot_sender *s, const struct snapshot_message *m)
{
    /* Less than it had: old news, or an old offer had it begin this transfer anew after a restart, and it waits for what was sent. */
    if (m->type != SNAPSHOT_RECEIVED || m->sequence >= s->answered)
        s->silent_ticks = 0;
    switch (m->type) {
    case SNAPSHOT_RECEIVED:
        if (m->sequence <= s->answered || m->sequence > s->next)
            return; /* old news */
        s->answered = m->sequence;
        s->stalled_ticks = 0;
        if (s->begun)
            raft_snapshot_progress(n->raft, s->to, true);
        else
            sender_begin(n, s, m->revision);
        n->options.work_fn(n->options.arg);
        break;
    case SNAPSHOT_INSTALLED:
        if (!s->ended || m->index != s->index)
            return;
        tell(n, NODE_SNAPSHOT_SENT, s, NULL);
        raft_snapshot_sent(n->raft, s->to, s->index);
        sender_free(n, s);
        n->options.work_fn(n->options.arg);
        break;
    default:
        sender_fail(n, s, "the receiver rejected it");
    }
}

/* ---- what the rest of the node calls ---- */

void snapshots_init(struct node *n)
{
    TAILQ_INIT(&n->snapshots->senders);
    TAILQ_INIT(&n->snapshots->receivers);
    receivers_init(n);
}

void snapshots_fini(struct node *n)
{
    while (!TAILQ_EMPTY(&n->snapshots->senders))
        sender_free(n, TAILQ_FIRST(&n->snapshots->senders));
    receivers_fini(n);
}

void node_on_snapshot_message(struct node *n, const struct snapshot_message *m)
{
    struct snapshot_sender *s;

    if (m->to != n->options.member_id || m->from == n->options.member_id || !m->transfer)
        return;
    if (m->type == SNAPSHOT_OFFER || m->type == SNAPSHOT_CHUNK || m->type == SNAPSHOT_PIECE || m->type == SNAPSHOT_END) {
        receiver_on_message(n, m);
        return;
    }
    s = sender_find(n, m->from);
    if (s && s->stage == SENDER_SENDS && s->transfer == m->transfer)
        sender_on_answer(n, s, m);
}

void snapshots_on_unreachable(struct node *n, raft_id id)
{
    struct snapshot_sender *s = sender_find(n, id);

    /* A new transfer would repeat a whole revision, or the whole compacted base. So this one waits for the next connection. */
    if (s && s->begun)
        s->was_cut = true;
    else if (s)
        sender_fail(n, s, "the receiver is unreachable");
}

/*
 * While clients write, the transfer rests for twice as long as it kept members and disks busy: so writes have two thirds of their time. That
 * no write ended within a tick does not say that nobody writes: it may be what held them up. A chunk counts until its answer comes,
 * which is when the receiver's disk is done with it. If they write so much that the end would run away, it does not rest.
 * Nor does it on a slow link, which leaves the members and disks idle anyway.
 */
static void sender_take_rest(struct node *n, struct snapshot_sender *s)
{
    bool was_busy = s->sent || s->answered < s->next, others_write;
    bool leads = s->bytes >= RESTING_LEAD * (apply_bytes(n) - s->applied_begin);

    s->quiet_ticks = apply_bytes(n) == s->applied ? s->quiet_ticks + 1 : 0;
    others_write = s->quiet_ticks < n->options.election_ticks;
    s->sent = false;
    s->applied = apply_bytes(n);
    if (!leads || !others_write || raft_get_link(n->raft, s->to).is_slow)
        s->rest_ticks = 0;
    else if (was_busy && s->rest_ticks < REST_ELECTIONS_MAX * n->options.election_ticks)
        s->rest_ticks += REST_TICKS;
    else if (!was_busy && s->rest_ticks)
        s->rest_ticks--;
}

/* Nothing to send, for our disk is busy with other work. No number that is expected: it is heard, and not taken. */
static void show_life(struct node *n, const struct snapshot_sender *s)
{
    const struct snapshot_message m = {.type = SNAPSHOT_CHUNK,
                                       .from = n->options.member_id,
                                       .to = s->to,
                                       .term = s->term,
                                       .transfer = s->transfer,
                                       .sequence = s->answered - 1,
                                       .index = s->index,
                                       .log_term = s->log_term,
                                       .revision = s->revision,
                                       .crc = s->crc};

    n->options.send_snapshot_fn(n->options.arg, &m);
}

static void sender_on_stall(struct node *n, struct snapshot_sender *s, bool is_reliable)
{
    bool is_delivered = is_reliable && s->begun && !s->was_cut;

    s->was_cut &= !is_reliable;
    if (s->answered == s->next || (is_delivered && s->stalled_ticks < RESEND_DELIVERED_ELECTIONS * n->options.election_ticks)) {
        show_life(n, s);
        return;
    }
    if (is_delivered && !s->ended)
        raft_snapshot_progress(n->raft, s->to, false);
    s->stalled_ticks = 0;
    for (uint64_t number = s->answered; number < s->next; number++)
        send_chunk(n, s, number);
}

static void sender_on_tick(struct node *n, struct snapshot_sender *s)
{
    struct raft_link link = PLANTED(snapshot_window_repeated) ? (struct raft_link){0} : raft_get_link(n->raft, s->to);

    if (s->stage == SENDER_PAUSES && --s->pause_ticks == 0) {
        raft_snapshot_sent(n->raft, s->to, 0);
        sender_free(n, s);
        return;
    }
    if (s->stage != SENDER_SENDS)
        return;
    sender_take_rest(n, s);
    if (link.is_sending)
        return; /* the transport ends a connection that makes no progress */
    if (++s->silent_ticks > SILENCE_ELECTIONS * n->options.election_ticks) {
        sender_fail(n, s, s->was_cut ? "the receiver is unreachable" : "timed out waiting for the receiver");
        return;
    }
    if (++s->stalled_ticks % (RESEND_ELECTIONS * n->options.election_ticks) == 0)
        sender_on_stall(n, s, link.is_reliable);
}

void snapshots_on_tick(struct node *n)
{
    struct snapshot_sender *s, *next;

    for (s = TAILQ_FIRST(&n->snapshots->senders); s; s = next) {
        next = TAILQ_NEXT(s, link);
        sender_on_tick(n, s);
    }
    receivers_on_tick(n);
}

/* A sender lives as long as the core waits for it, in the term in which it was announced. */
static bool sender_has_reason(const struct node *n, const struct snapshot_sender *s)
{
    struct raft_progress p;
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st.hard.term == s->term && raft_get_progress(n->raft, s->to, &p) == ST_OK && p.state == RAFT_SNAPSHOT;
}

void snapshots_run(struct node *n)
{
    bool corrupt = node_is_corrupt(n); /* what is wrong here must not go on to others: they wait */
    struct snapshot_sender *s, *next;
    unsigned sending[2] = {0}; /* to other members, and to replicas: a slow replica must not keep a voter waiting */

    for (s = TAILQ_FIRST(&n->snapshots->senders); s; s = next) {
        next = TAILQ_NEXT(s, link);
        if (!sender_has_reason(n, s)) {
            if (s->stage == SENDER_SENDS)
                tell(n, NODE_SNAPSHOT_NOT_NEEDED, s, NULL);
            sender_free(n, s);
        } else {
            if (corrupt && s->stage == SENDER_SENDS)
                sender_fail(n, s, status_text(ST_CORRUPT_CLUSTER));
            if (s->stage == SENDER_SENDS && !offer_stands(n, s))
                sender_fail(n, s, "the receiver may hold records from a member that is no longer trusted");
            sending[members_is_replica(&n->state.members, s->to)] += s->stage == SENDER_SENDS;
        }
    }
    TAILQ_FOREACH(s, &n->snapshots->senders, link)
    {
        unsigned *count = &sending[members_is_replica(&n->state.members, s->to)];
        if (s->stage == SENDER_WAITS && !corrupt && *count < SNAPSHOT_TRANSFERS_MAX) {
            ++*count;
            sender_start(n, s);
        }
        sender_step(n, s);
    }
}

raft_index snapshot_pin(const struct node *n)
{
    raft_index lowest = UINT64_MAX;
    const struct snapshot_sender *s;

    TAILQ_FOREACH(s, &n->snapshots->senders, link)
        if (s->stage == SENDER_SENDS && s->index < lowest)
            lowest = s->index;
    return lowest;
}

unsigned node_snapshots_to(const struct node *n, uint64_t member_id)
{
    const struct snapshot_sender *s;
    unsigned count = 0;

    TAILQ_FOREACH (s, &n->snapshots->senders, link)
        count += s->to == member_id;
    return count;
}
