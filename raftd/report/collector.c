/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/report/collector.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "proto/certificates.h"
#include "raftd/report/summary.h"
#include "raftd/state/members/machines.h"

#define ID_BASE 16
#define CENSUS_WAIT_NS NS_PER_S
#define VOTERS_WAIT_NS NS_PER_S      /* well below the time slot of raftd-restart */
#define STRAY_GONE_NS (5 * NS_PER_S) /* a rejected peer dials again every second */

static bool is_connected(const struct collector *c, uint64_t id)
{
    return peers_connected_since(c->peers, id) != INT64_MAX;
}

/* ---- stray peers ---- */

/* The report has a row for each member, and a removed member exits by itself. */
static bool is_stray(const struct members *members, uint64_t id, const char *url)
{
    for (unsigned i = 0; i < members->count; i++)
        if (members->list[i].id == id || member_has_url(&members->list[i], url))
            return false;
    return !members_is_removed(members, id);
}

void collector_on_handshake(struct collector *c, const struct greeting *g)
{
    struct stray_peer *slot = c->strays;

    if (!g->url_count || !slice_is_utf8(slice_of_text(g->urls[0])) || !is_stray(node_members(c->node), g->from, g->urls[0]))
        return;
    for (struct stray_peer *s = c->strays; s < c->strays + STRAYS_MAX && slot->id != g->from; s++)
        if (s->id == g->from || s->seen_ns < slot->seen_ns)
            slot = s;
    slot->id = g->from;
    slot->seen_ns = loop_now_ns(c->loop);
    memcpy(slot->url, g->urls[0], sizeof slot->url);
}

static void add_strays(const struct collector *c, struct arena *a, Raftfs__MemberSummary *summary)
{
    for (const struct stray_peer *s = c->strays; s < c->strays + STRAYS_MAX; s++) {
        /* With the same cluster ID it is accepted, and stays connected. */
        bool is_there = s->id && (loop_now_ns(c->loop) - s->seen_ns < STRAY_GONE_NS || peers_traffic(c->peers, s->id));
        if (is_there && is_stray(node_members(c->node), s->id, s->url))
            report_append_text(a, &summary->stray_peers, &summary->n_stray_peers, s->url);
    }
}

static void add_clones(const struct collector *c, struct arena *a, Raftfs__MemberSummary *summary)
{
    const struct members *members = node_members(c->node);
    CLEANUP(buf_fini) struct buf text = {0};

    for (unsigned i = 0; i < members->count && summary->n_stray_peers < STRAYS_MAX; i++) {
        const char *places = peers_clone_places(c->peers, members->list[i].id, loop_now_ns(c->loop) - STRAY_GONE_NS);
        if (!places)
            continue;
        buf_clear(&text);
        buf_printf(&text, "a clone of %s at %s", members->list[i].name, places);
        report_append_text(a, &summary->stray_peers, &summary->n_stray_peers, buf_text(&text));
    }
}

/* ---- this member's summary ---- */

/* Keeps the followers that are connected, and adds the rates of their links. */
static void add_links(const struct collector *c, Raftfs__MemberSummary *s)
{
    size_t kept = 0;

    for (size_t i = 0; i < s->n_followers; i++) {
        uint64_t id = strtoull(s->followers[i]->id, NULL, ID_BASE);
        s->followers[i]->slow_link_rate = peers_limiting_rate(c->peers, id);
        if (is_connected(c, id))
            s->followers[kept++] = s->followers[i];
    }
    s->n_followers = kept;
}

static void add_unreached_voters(const struct collector *c, struct arena *a, uint64_t self, Raftfs__MemberSummary *s)
{
    const struct members *members = node_members(c->node);

    if (members_is_learner(members, self))
        return;
    for (unsigned i = 0; i < members->count; i++) {
        uint64_t id = members->list[i].id;
        if (id != self && !members_is_learner(members, id) && !is_connected(c, id))
            report_append_text(a, &s->unreached_voters, &s->n_unreached_voters, report_id(a, id));
    }
}

static Raftfs__MemberSummary *summarize(const struct collector *c, struct arena *a)
{
    Raftfs__MemberSummary *s = summary_of_node(c->node, a);
    struct raft_status raft;

    node_get_raft_status(c->node, &raft);
    s->time = clock_wall_ns() / NS_PER_S;
    if (raft.leader) /* otherwise its member list may be out of date */
        add_strays(c, a, s);
    add_clones(c, a, s);
    add_links(c, s);
    add_unreached_voters(c, a, raft.id, s);
    c->summarize_fn(c->arg, a, s);
    return s;
}

static void send_summary(const struct collector *c, const struct raft_message *request)
{
    struct raft_entry *entry;
    struct raft_message m = {.type = RAFT_MSG_SUMMARY_RESPONSE,
                             .from = request->to,
                             .to = request->from,
                             .context = request->context,
                             .entries = &entry,
                             .entry_count = 1};
    struct arena a;
    const Raftfs__MemberSummary *s;

    arena_init_small(&a, SUMMARY_BYTES_MAX);
    s = summarize(c, &a);
    entry = raft_entry_new(RAFT_ENTRY_NORMAL, (uint32_t)raftfs__member_summary__get_packed_size(s));
    raftfs__member_summary__pack(s, entry->data);
    peers_send(c->peers, &m);
    raft_entry_unref(entry);
    arena_fini(&a);
}

/* ---- a round ---- */

static const char *role_of(const struct members *members, const struct member *m)
{
    if (m->is_replica)
        return ROLE_REPLICA;
    return members_is_learner(members, m->id) ? ROLE_LEARNER : ROLE_FOLLOWER;
}

static Raftfs__MemberReport *add_member(struct report_round *r, const struct member *m, const char *state)
{
    const struct collector *c = r->collector;
    struct arena *a = &r->arena;
    const char *role = role_of(node_members(c->node), m);
    Raftfs__MemberReport *row = report_add_member(a, r->report, m->id, m->name, role, state);

    row->is_tiebreaker = m->is_tiebreaker;
    for (unsigned i = 0; i < m->peer_url_count; i++)
        report_append_text(a, &row->peer_urls, &row->n_peer_urls, m->peer_urls[i]);
    for (unsigned i = 0; i < m->client_url_count; i++)
        report_append_text(a, &row->client_urls, &row->n_client_urls, m->client_urls[i]);
    if (m->no_space)
        report_append_text(a, &row->alarms, &row->n_alarms, "NOSPACE");
    if (m->corrupt)
        report_append_text(a, &row->alarms, &row->n_alarms, "CORRUPT");
    return row;
}

static void poll_member(struct report_round *r, const struct member *m, uint64_t self)
{
    const struct collector *c = r->collector;

    if (m->id == self) {
        add_member(r, m, STATE_UP)->summary = summarize(c, &r->arena);
    } else if (!members_are_linked(node_members(c->node), self, m->id)) {
        add_member(r, m, STATE_UNKNOWN); /* the leader's summary covers it */
    } else if (!is_connected(c, m->id)) {
        add_member(r, m, peers_is_unresponsive(c->peers, m->id) ? STATE_UNRESPONSIVE : STATE_UNREACHABLE);
    } else {
        add_member(r, m, STATE_UNRESPONSIVE);
        peers_send(c->peers, &(struct raft_message){.type = RAFT_MSG_SUMMARY, .from = self, .to = m->id, .context = r->number});
        r->awaited_count++;
    }
}

static void add_machine(void *arg, const char *name, const Raftfs__MachineRecord *record)
{
    struct collector *c = arg;

    report_check_machine(&c->full.arena, c->full.report, name, record, c->removed_digest);
}

static void add_machines(struct collector *c)
{
    struct mvcc *store = node_store(c->node);
    mvcc_rev created, modified;
    struct removed_keys removed = {0};

    if (machines_read_removed(store, &removed) == ST_OK) /* the node reports a corrupt record itself */
        c->removed_digest = removed.digest;
    buf_fini(&removed.ids);
    machines_for_each(store, add_machine, c);
    c->full.report->is_rotating_ca = mvcc_revisions(store, slice_of(CERT_ROTATION_KEY, sizeof CERT_ROTATION_KEY - 1), &created, &modified);
}

/* Sets the end of the round by what it still waits for. */
static void schedule_end(struct report_round *r)
{
    const struct collector *c = r->collector;
    int64_t wait_ns = node_election_timeout_ns(c->node) < REPORT_WAIT_NS_MAX ? node_election_timeout_ns(c->node) : REPORT_WAIT_NS_MAX;

    if (!r->awaited_count)
        wait_ns = 0;
    else if (r == &c->voters)
        wait_ns = VOTERS_WAIT_NS;
    if (r == &c->full && census_is_running(c->census) && wait_ns < CENSUS_WAIT_NS)
        wait_ns = CENSUS_WAIT_NS;
    loop_timer_set(c->loop, &r->timer, MAX(r->start_ns + wait_ns, r->paused_until_ns));
}

static void start_round(struct report_round *r, report_fn *done_fn, void *arg)
{
    struct collector *c = r->collector;
    const struct members *members = node_members(c->node);
    int64_t start_ns = clock_thread_ns();
    struct kv_header header;

    node_get_header(c->node, &header);
    r->done_fn = done_fn;
    r->arg = arg;
    r->number = ++c->round_count;
    r->start_ns = loop_now_ns(c->loop);
    r->awaited_count = 0;
    r->report = report_new(&r->arena, clock_wall_ns() / NS_PER_S);
    r->report->cluster_id = report_id(&r->arena, header.cluster_id);
    r->report->reporter = report_id(&r->arena, header.member_id);
    r->report->cluster_version = members->level;
    if (members->corrupt)
        report_append_text(&r->arena, &r->report->alarms, &r->report->n_alarms, "CORRUPT");
    for (unsigned i = 0; i < members->count; i++)
        if (r == &c->full || !members_is_learner(members, members->list[i].id))
            poll_member(r, &members->list[i], header.member_id);
    if (r == &c->full && !node_refuses_reads(c->node))
        add_machines(c);
    r->work_ns = clock_thread_ns() - start_ns;
    schedule_end(r);
}

void collector_request(struct collector *c, report_fn *done_fn, void *arg)
{
    if (c->full.report)
        return;
    census_request(c->census);
    start_round(&c->full, done_fn, arg);
}

void collector_request_voters(struct collector *c, report_fn *done_fn, void *arg)
{
    if (!c->voters.report)
        start_round(&c->voters, done_fn, arg);
}

static void end_round(void *arg)
{
    struct report_round *r = arg;
    const struct collector *c = r->collector;
    int64_t start_ns = clock_thread_ns(), pause_ns;

    report_diagnose(&r->arena, r->report);
    if (r == &c->full)
        census_add_to_report(c->census, &r->arena, r->report);
    r->done_fn(r->arg, r->report);
    r->report = NULL;
    arena_reset(&r->arena);
    pause_ns = node_pause_ns(r->work_ns + clock_thread_ns() - start_ns);
    r->paused_until_ns = loop_now_ns(c->loop) + (pause_ns < REPORT_WAIT_NS_MAX ? pause_ns : REPORT_WAIT_NS_MAX);
}

static void on_census_done(void *arg)
{
    struct report_round *r = arg;

    if (r->report)
        schedule_end(r);
}

static void receive_summary(struct report_round *r, const struct raft_message *m)
{
    if (!r->report || m->context != r->number) /* its round is over */
        return;
    if (m->entry_count != 1 || m->entries[0]->len > SUMMARY_BYTES_MAX)
        return;
    for (size_t i = 0; i < r->report->n_members; i++) {
        Raftfs__MemberReport *row = r->report->members[i];
        if (strtoull(row->id, NULL, ID_BASE) != m->from || !report_is(row->state, STATE_UNRESPONSIVE))
            continue;
        row->summary = raftfs__member_summary__unpack(&r->arena.allocator, m->entries[0]->len, m->entries[0]->data);
        row->state = report_text(&r->arena, STATE_UP);
        if (--r->awaited_count == 0)
            schedule_end(r);
    }
}

bool collector_on_message(struct collector *c, const struct raft_message *m)
{
    if (m->type == RAFT_MSG_SUMMARY)
        send_summary(c, m);
    else if (m->type == RAFT_MSG_SUMMARY_RESPONSE)
        receive_summary(m->context == c->voters.number ? &c->voters : &c->full, m);
    return m->type == RAFT_MSG_SUMMARY || m->type == RAFT_MSG_SUMMARY_RESPONSE;
}

/* ---- lifetime ---- */

static void round_init(struct report_round *r, struct collector *c)
{
    r->collector = c;
    arena_init(&r->arena);
    loop_timer_init(&r->timer, end_round, r);
}

static void round_fini(struct report_round *r)
{
    loop_timer_cancel(r->collector->loop, &r->timer);
    arena_fini(&r->arena);
}

void collector_init(struct collector *c)
{
    round_init(&c->full, c);
    round_init(&c->voters, c);
    c->census = census_new(c->loop, c->node, on_census_done, &c->full);
}

void collector_fini(struct collector *c)
{
    if (!c->loop)
        return;
    round_fini(&c->full);
    round_fini(&c->voters);
    census_free(c->census);
}
