/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of Raft. */
#include "tests/sim/core_rules.h"

#include <stdlib.h>
#include <string.h>

#include "common/crc32c.h"
#include "common/mem.h"

void core_rules_fini(struct core_rules *r)
{
    for (unsigned i = 0; i < WORLD_NODES_MAX; i++) {
        free(r->watches[i].reads);
        free(r->watches[i].contexts);
    }
    free(r->entries);
    free(r->leaders);
    free(r->terms);
}

void *sim_grow(void *array, size_t *cap, uint64_t index, size_t size)
{
    size_t before = array ? *cap : 0;

    array = mem_grow(array, cap, index + 1, size);
    if (*cap > before)
        memset((char *)array + before * size, 0, (*cap - before) * size);
    return array;
}

static uint32_t crc_of(const struct raft_entry *e)
{
    return crc32c(e->type, e->data, e->len);
}

/* Does it hold that entry? What it has compacted it had applied. */
static bool holds(const struct raft_log *l, raft_index index, raft_term term)
{
    return index <= l->snapshot_index || raft_log_term(l, index) == term;
}

/* Its log does not end in a term yet of which it forgot nothing. */
static bool has_forgotten(const struct core_watch *w)
{
    return w->forgot && raft_log_last_term(&w->core->log) <= w->forgot;
}

/* ---- the log ---- */

/* A majority of each half, counted here and not by the core. there: by number of the member. */
static bool is_majority(const raft_id *voters, unsigned count, const bool *there)
{
    unsigned sum = 0;

    for (unsigned i = 0; i < count; i++)
        sum += there[voters[i] - 1];
    return !count || 2 * sum > count;
}

bool core_rules_is_quorum(const struct raft_conf *c, const bool there[WORLD_NODES_MAX])
{
    return is_majority(c->voters, c->voter_count, there) && is_majority(c->outgoing, c->outgoing_count, there);
}

bool core_rules_is_member(const struct raft_conf *c, raft_id id)
{
    struct raft_members members;

    raft_conf_members(c, &members);
    return raft_members_slot(&members, id) >= 0;
}

void core_rules_check_durable(const struct core_rules *r, bool reads_disks)
{
    bool there[WORLD_NODES_MAX];

    if (!r->last)
        return;
    for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
        there[i] = raft_conf_is_voter(&r->commit_conf, i + 1) && r->is_durable_fn(r->arg, i, r->last, r->entries[r->last].term, reads_disks);
    SIM_CHECK(core_rules_is_quorum(&r->commit_conf, there),
              "durability: entry %llu is committed, and is not on the disks of a quorum of %u voters and %u outgoing ones", NUMBER(r->last),
              r->commit_conf.voter_count, r->commit_conf.outgoing_count);
}

static struct rule_term *term_row(struct core_rules *r, raft_term term)
{
    r->terms = sim_grow(r->terms, &r->terms_cap, term, sizeof *r->terms);
    return &r->terms[term];
}

static bool is_on_quorum(const struct rule_term *t, raft_index index)
{
    bool there[WORLD_NODES_MAX];

    for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
        there[i] = t->stored[i] >= index;
    return t->conf.voter_count && core_rules_is_quorum(&t->conf, there);
}

/* Records what the member's disk holds of its current term. No check looks at an offer, so none depends on an offer being right. */
static void note_disk(struct core_rules *r, const struct core_watch *w)
{
    const struct raft *core = w->core;
    struct rule_term *t = term_row(r, core->term);
    raft_index stored = core->log.stored;

    if (core->role == RAFT_LEADER)
        t->conf = core->conf;
    if (stored > t->stored[w->number] && raft_log_term(&core->log, stored) == core->term &&
        r->is_durable_fn(r->arg, w->number, stored, core->term, false))
        t->stored[w->number] = stored;
    for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
        if (t->stored[i] > t->on_quorum && is_on_quorum(t, t->stored[i]))
            t->on_quorum = t->stored[i];
}

/* Returns whether the disks of a quorum have committed the entry in the member's current term. */
static bool is_committed_by_disks(struct core_rules *r, const struct raft *core, raft_index index)
{
    return index <= term_row(r, core->term)->on_quorum;
}

/*
 * The member is the first to know that an entry is committed. The configuration in force is the leader's. A member that does not lead
 * can be the first by a direct commit, or when it restarts as the only voter, and has yet to replay the changes that made it so.
 */
static void check_new_commit(struct core_rules *r, const struct raft *core)
{
    const struct raft_conf *conf = core->role == RAFT_LEADER ? &core->conf : &r->newest_conf;
    bool is_changing = core->pending_conf > core->log.applied || conf->outgoing_count || memcmp(conf, &r->commit_conf, sizeof *conf) != 0;
    bool is_direct = core->role == RAFT_FOLLOWER && core->leader;

    SIM_CHECK(!is_direct || is_committed_by_disks(r, core, core->log.commit),
              "commitment: member %llu commits entry %llu before its leader, and no quorum has stored it in term %llu",
              NUMBER(core->options.id - 1), NUMBER(core->log.commit), NUMBER(core->term));
    SIM_COUNT(DIRECT_COMMITS, is_direct);
    SIM_COUNT(CHANGE_COMMITS, is_changing && r->last);
    SIM_COUNT(JOINT_COMMITS, conf->outgoing_count != 0);
    r->last = core->log.commit;
    r->commit_conf = *conf;
    core_rules_check_durable(r, is_changing || is_direct);
}

/* State machine safety, and log matching below the commit: an index is one entry, for everybody and for ever. */
void core_rules_check_commit(struct core_rules *r, unsigned number)
{
    struct core_watch *w = &r->watches[number];
    const struct raft_log *l = &w->core->log;
    raft_index from = w->commit > l->snapshot_index ? w->commit : l->snapshot_index;

    SIM_CHECK(l->commit >= w->commit && l->applied >= w->applied,
              "commitment: member %u goes back from commit %llu, applied %llu to %llu, %llu", w->number, NUMBER(w->commit),
              NUMBER(w->applied), NUMBER(l->commit), NUMBER(l->applied));
    note_disk(r, w);
    for (raft_index i = from + 1; i <= l->commit; i++) {
        const struct raft_entry *e = *raft_log_slot(l, i);
        struct rule_entry *known;
        r->entries = sim_grow(r->entries, &r->entries_cap, i, sizeof *r->entries);
        known = &r->entries[i];
        if (!known->term)
            *known = (struct rule_entry){.term = e->term, .known_in = w->core->term, .crc = crc_of(e)};
        SIM_CHECK(known->term == e->term && known->crc == crc_of(e),
                  "state machine safety: entry %llu is of term %llu for member %u, and was committed in term %llu", NUMBER(i),
                  NUMBER(e->term), w->number, NUMBER(known->term));
        /* A deposed leader can count late acknowledgements, and its follower can finish a late sync. */
        if (w->core->term < known->known_in && (w->core->role == RAFT_LEADER || is_committed_by_disks(r, w->core, i)))
            known->known_in = w->core->term;
        if (e->type == RAFT_ENTRY_CONF && i > w->start_commit)
            w->learned_change = i;
    }
    if (l->commit > r->last && l->commit > from)
        check_new_commit(r, w->core);
    w->commit = l->commit;
    w->applied = l->applied;
}

/* What was committed in an earlier term is in a new leader's log. */
static void check_completeness(const struct core_rules *r, const struct core_watch *w)
{
    const struct raft_log *l = &w->core->log;

    for (raft_index i = l->snapshot_index + 1; i <= r->last; i++) {
        const struct rule_entry *known = &r->entries[i];
        if (known->term && known->known_in < w->core->term)
            SIM_CHECK(raft_log_term(l, i) == known->term,
                      "leader completeness: member %u leads term %llu without entry %llu of term %llu", w->number,
                      NUMBER(w->core->term), NUMBER(i), NUMBER(known->term));
    }
}

/* Terms never fall along a log, and none is of the future. */
static void check_terms(const struct core_watch *w)
{
    const struct raft_log *l = &w->core->log;
    raft_term term = l->snapshot_term;

    for (raft_index i = l->snapshot_index + 1; i <= raft_log_last(l); i++) {
        raft_term next = raft_log_term(l, i);
        SIM_CHECK(next >= term && next <= w->core->term,
                  "log matching: member %u has entry %llu of term %llu after one of term %llu, in term %llu", w->number, NUMBER(i),
                  NUMBER(next), NUMBER(term), NUMBER(w->core->term));
        term = next;
    }
}

/*
 * Election safety: a term has one leader. Seen as soon as it is one, but for one that its own vote elected: that counts once it may speak
 * (raft/leader.c), and before that it is forgotten with a crash, while others may elect another by an older configuration.
 */
static void check_one_leader(struct core_rules *r, const struct raft *core)
{
    if (core->role != RAFT_LEADER || core->log.stored < core->mute_until)
        return;
    r->leaders = sim_grow(r->leaders, &r->leaders_cap, core->term, sizeof *r->leaders);
    SIM_COUNT(ELECTIONS, !r->leaders[core->term]);
    SIM_CHECK(!r->leaders[core->term] || r->leaders[core->term] == core->options.id,
              "one leader: term %llu has two leaders", NUMBER(core->term));
    r->leaders[core->term] = core->options.id;
}

static void note_leader(struct core_rules *r, struct core_watch *w)
{
    const struct raft *core = w->core;

    check_one_leader(r, core);
    if (core->role != RAFT_LEADER || w->leader_term == core->term)
        return;
    w->leader_term = core->term;
    w->led_ticks = 0;
    w->elected_commit = core->log.commit;
    w->last = raft_log_last(&core->log);
    w->read_count = 0;
    w->round = 0;
    memset(w->answered, 0, sizeof w->answered);
    memset(w->streams, 0, sizeof w->streams);
    check_completeness(r, w);
}

/* Raft 5.4.2: what a leader commits ends with an entry of its own term. */
static void check_own_commit(const struct core_watch *w)
{
    const struct raft *core = w->core;

    if (core->role == RAFT_LEADER && core->log.commit > w->elected_commit)
        SIM_CHECK(raft_log_term(&core->log, core->log.commit) == core->term,
                  "commitment: member %u commits up to entry %llu of term %llu as the leader of term %llu", w->number,
                  NUMBER(core->log.commit), NUMBER(raft_log_term(&core->log, core->log.commit)), NUMBER(core->term));
}

/* Thesis 4.1, and raft-dev of July 2015: one change at a time, and none before the leader committed in its term. */
static void check_conf_entries(const struct core_watch *w)
{
    const struct raft *core = w->core;
    const struct raft_log *l = &core->log;
    unsigned own = 0;

    if (core->role != RAFT_LEADER)
        return;
    for (raft_index i = l->applied + 1; i <= raft_log_last(l); i++) {
        const struct raft_entry *e = *raft_log_slot(l, i);
        if (e->type != RAFT_ENTRY_CONF || e->term != core->term)
            continue;
        own++;
        SIM_CHECK(raft_log_term(l, l->commit) == core->term,
                  "membership: member %u proposes a change in term %llu before it committed in that term", w->number, NUMBER(core->term));
    }
    SIM_CHECK(own <= 1, "membership: member %u has %u pending changes", w->number, own);
}

/* Two entries of one index and term are the same, and so is all before them. */
static void compare_logs(const struct core_watch *a, const struct core_watch *b)
{
    const struct raft_log *la = &a->core->log, *lb = &b->core->log;
    raft_index first = la->snapshot_index > lb->snapshot_index ? la->snapshot_index : lb->snapshot_index;
    raft_index i = raft_log_last(la) < raft_log_last(lb) ? raft_log_last(la) : raft_log_last(lb);

    while (i > first && raft_log_term(la, i) != raft_log_term(lb, i))
        i--;
    for (; i > first; i--) {
        const struct raft_entry *ea = *raft_log_slot(la, i), *eb = *raft_log_slot(lb, i);
        SIM_CHECK(ea->term == eb->term && (ea == eb || crc_of(ea) == crc_of(eb)),
                  "log matching: members %u and %u differ at entry %llu and agree on a later one", a->number, b->number, NUMBER(i));
    }
}

void core_rules_compare_logs(struct core_rules *r)
{
    for (unsigned a = 0; a < WORLD_NODES_MAX; a++)
        for (unsigned b = 0; b < a; b++)
            if (r->watches[a].core && r->watches[b].core)
                compare_logs(&r->watches[a], &r->watches[b]);
}

/* ---- promises ---- */

/* Figure 2: a vote is for one, and an entry that was acknowledged to a leader stays as long as that leader's term. */
static void check_promises(const struct core_watch *w)
{
    const struct raft *core = w->core;

    SIM_CHECK(core->term >= w->acked_in && core->term >= w->voted_in, "persistent state: member %u is in term %llu, and was in %llu",
              w->number, NUMBER(core->term), NUMBER(w->acked_in > w->voted_in ? w->acked_in : w->voted_in));
    SIM_CHECK(core->term > w->voted_in || core->vote == w->vote,
              "persistent state: member %u voted for %llu in term %llu, and its vote is now %llu", w->number, NUMBER(w->vote),
              NUMBER(core->term), NUMBER(core->vote));
    SIM_CHECK(core->term > w->acked_in || holds(&core->log, w->acked, w->acked_term),
              "persistent state: member %u, in term %llu, acknowledged entry %llu of term %llu, and now lacks it", w->number,
              NUMBER(core->term), NUMBER(w->acked), NUMBER(w->acked_term));
}

static void note_ack(struct core_watch *w, const struct raft_message *m)
{
    const struct raft *core = w->core;

    if (m->term != core->term)
        return;
    SIM_CHECK(m->index <= raft_log_last(&core->log), "persistent state: member %u, in term %llu, acknowledges entry %llu, which it lacks",
              w->number, NUMBER(m->term), NUMBER(m->index));
    if ((m->term == w->acked_in && m->index <= w->acked) || m->index < core->log.snapshot_index)
        return;
    w->acked_in = m->term;
    w->acked = m->index;
    w->acked_term = raft_log_term(&core->log, m->index);
}

static void note_vote(struct core_watch *w, raft_term term, raft_id vote)
{
    SIM_CHECK(term != w->voted_in || vote == w->vote, "election safety: member %u votes for %llu in term %llu, after a vote for %llu",
              w->number, NUMBER(vote), NUMBER(term), NUMBER(w->vote));
    if (term <= w->voted_in)
        return;
    w->voted_in = term;
    w->vote = vote;
}

/* A member that has lost its hard state neither grants nor requests votes (raft/election.c, raft_is_recovering). */
static void check_memory(const struct core_watch *w, const struct raft_message *m)
{
    bool asks = m->type == RAFT_MSG_VOTE || m->type == RAFT_MSG_PRE_VOTE;
    bool gives = (m->type == RAFT_MSG_VOTE_RESPONSE || m->type == RAFT_MSG_PRE_VOTE_RESPONSE) && !m->reject;

    SIM_CHECK(!has_forgotten(w) || w->is_wiped || (!asks && !gives),
              "lost log: member %u lost its WAL up to term %llu, and votes in term %llu", w->number, NUMBER(w->forgot), NUMBER(m->term));
}

/* ---- reads: thesis 6.4 ---- */

static void note_read(struct core_watch *w, raft_id from, uint64_t context, raft_term term)
{
    struct rule_read read = {.from = from, .context = context, .round = w->round, .term = term};

    /* Two copies of a request are one read, and the later copy may get its response first. */
    for (size_t i = 0; from != w->core->options.id && i < w->read_count; i++)
        if (w->reads[i].from == from && w->reads[i].context == context)
            read = w->reads[i];
    w->reads = mem_grow(w->reads, &w->read_cap, w->read_count + 1, sizeof *w->reads);
    w->reads[w->read_count++] = read;
}

/* raft.h: each attempt has a context of its own, or answers to a lost one count for those who asked later (etcd 21399). */
static void note_attempt(struct core_watch *w, uint64_t context)
{
    for (size_t i = w->context_count; i-- > 0;)
        SIM_CHECK(w->contexts[i] != context, "read index: member %u sends two requests with the same context", w->number);
    w->contexts = mem_grow(w->contexts, &w->context_cap, w->context_count + 1, sizeof *w->contexts);
    w->contexts[w->context_count++] = context;
}

/* The first that was asked like that, which is the first to be answered; it is done. */
static struct rule_read take_read(struct core_watch *w, raft_id from, uint64_t context)
{
    for (size_t i = 0; i < w->read_count; i++) {
        struct rule_read read = w->reads[i];
        if (read.from != from || read.context != context)
            continue;
        memmove(w->reads + i, w->reads + i + 1, (--w->read_count - i) * sizeof *w->reads);
        return read;
    }
    sim_alarm("read index: member %u responds in term %llu to a request that it did not get in that term", w->number,
              NUMBER(w->core->term));
    return (struct rule_read){0};
}

/*
 * A read index is an entry of the leader's term. The leader returns it only after a quorum has responded to a heartbeat that was sent
 * after the request. The sender of the request counts too, if it was in that term. This check counts the messages itself.
 */
static void check_read_point(struct core_watch *w, raft_id from, uint64_t context, raft_index index)
{
    const struct raft *core = w->core;
    struct rule_read read = take_read(w, from, context);
    bool answered[WORLD_NODES_MAX];

    for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
        answered[i] = i == w->number || w->answered[i] > read.round || (i + 1 == from && read.term == core->term);
    SIM_CHECK(core_rules_is_quorum(&core->conf, answered),
              "read index: member %u responds in term %llu, and no quorum has confirmed its leadership since the request", w->number,
              NUMBER(core->term));
    SIM_CHECK(index <= core->log.snapshot_index || raft_log_term(&core->log, index) == core->term,
              "read index: member %u returns entry %llu of term %llu as the read index in term %llu", w->number, NUMBER(index),
              NUMBER(raft_log_term(&core->log, index)), NUMBER(core->term));
}

void core_rules_on_own_read(struct core_rules *r, unsigned number, uint64_t context)
{
    struct core_watch *w = &r->watches[number];

    note_leader(r, w);
    if (w->core->role == RAFT_LEADER)
        note_read(w, w->core->options.id, context, w->core->term);
}

void core_rules_on_own_read_point(struct core_rules *r, unsigned number, uint64_t context, raft_index index)
{
    struct core_watch *w = &r->watches[number];

    /* Whoever is no leader (any more) got it from one, who was looked at. */
    if (w->core->role == RAFT_LEADER && w->core->term == w->leader_term)
        check_read_point(w, w->core->options.id, context, index);
}

/* ---- time ---- */

void core_rules_on_heard(struct core_rules *r, unsigned number, raft_id from)
{
    r->watches[number].silent_ticks[from - 1] = 0;
}

/* A leader without messages from a quorum steps down within an election timeout. The check allows a little more than two. */
static void check_hearing(struct core_watch *w)
{
    const struct raft *core = w->core;
    unsigned patience = 2 * core->options.election_ticks + 2;
    bool heard[WORLD_NODES_MAX];

    if (memcmp(&core->conf, &w->ticked_conf, sizeof core->conf) != 0)
        w->led_ticks = 0; /* whoever is new has one election timeout to be heard of */
    w->ticked_conf = core->conf;
    if (core->role != RAFT_LEADER || ++w->led_ticks < patience)
        return;
    for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
        heard[i] = i == w->number || w->silent_ticks[i] < patience;
    SIM_CHECK(core_rules_is_quorum(&core->conf, heard),
              "check quorum: member %u leads term %llu without messages from a quorum for %u ticks", w->number,
              NUMBER(core->term), patience);
}

/* ---- no election without a cause: thesis 4.2.3 ---- */

void core_rules_on_lost(struct core_rules *r, unsigned number, raft_id leader)
{
    struct core_watch *w = &r->watches[number];

    if (w->leader == leader)
        w->leader = 0;
}

/* Heartbeats of voters: whatever else it says, a node that has no room for it, or knows that it was removed, may not hear. */
static void note_heard_leader(struct core_watch *w, const struct raft_message *m)
{
    if (m->type != RAFT_MSG_HEARTBEAT || m->term != w->core->term || !raft_conf_is_voter(&w->core->conf, m->from))
        return;
    w->leader = m->from;
    w->leader_heard_in = m->term;
    w->leader_silent_ticks = 0;
}

/* After a heartbeat, a member supports no election for an election timeout. The check requires half, because ticks can come in bursts. */
static void check_loyalty(const struct core_watch *w)
{
    SIM_CHECK(!w->leader || w->leader_heard_in != w->core->term || 2 * w->leader_silent_ticks >= w->core->options.election_ticks,
              "stable leader: member %u supports an election against leader %llu of term %llu, %u ticks after a heartbeat", w->number,
              NUMBER(w->leader), NUMBER(w->core->term), w->leader_silent_ticks);
}

void core_rules_on_tick(struct core_rules *r, unsigned number)
{
    struct core_watch *w = &r->watches[number];

    w->leader_silent_ticks++;
    for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
        w->silent_ticks[i]++;
    memset(w->has_responded, 0, sizeof w->has_responded);
    check_hearing(w);
}

/* ---- queues: a queue that is over its limit accepts nothing more. Only payloads count, so no check knows a header's size. ---- */

size_t core_rules_log_bytes(const struct raft_log *l, raft_index after, raft_index last)
{
    size_t sum = 0;

    for (raft_index i = after + 1; i <= last; i++)
        sum += (*raft_log_slot(l, i))->len;
    return sum;
}

static void drop_oldest_append(struct rule_stream *s)
{
    memmove(s->appends, s->appends + 1, --s->count * sizeof *s->appends);
}

/* Returns the appends that are in flight to a member. A leader that probes has given them up. */
static struct rule_stream *unacknowledged(struct core_watch *w, raft_id to)
{
    struct rule_stream *s = &w->streams[to - 1];
    struct raft_progress p;

    if (raft_get_progress(w->core, to, &p) != ST_OK || p.state != RAFT_REPLICATE)
        s->count = 0;
    while (s->count && s->appends[0].last <= p.match)
        drop_oldest_append(s);
    return s;
}

static void check_inflight(struct core_watch *w, const struct raft_message *m)
{
    struct rule_stream *s = unacknowledged(w, m->to);
    size_t waiting = 0, bytes = 0;

    if (s->count && s->appends[s->count - 1].last != m->index) /* the leader has started again */
        s->count = 0;
    for (unsigned i = 0; i < s->count; i++)
        waiting += s->appends[i].bytes;
    SIM_CHECK(s->count < w->core->options.inflight_messages_max && waiting <= w->core->options.inflight_bytes_max,
              "in-flight limit: member %u sends entries while %u appends of %zu bytes have no response", w->number, s->count, waiting);
    for (size_t i = 0; i < m->entry_count; i++)
        bytes += m->entries[i]->len;
    if (s->count < STREAM_APPENDS_MAX)
        s->appends[s->count++] = (struct rule_append){m->index + m->entry_count, bytes};
}

static unsigned count_inflight(const struct core_watch *w, raft_id to)
{
    struct raft_progress p;

    return raft_get_progress(w->core, to, &p) == ST_OK ? p.inflight : 0;
}

/* The response to an append may be lost, so the leader may give up one append for each response to a heartbeat. */
static void note_given_up_append(struct core_watch *w, raft_id to)
{
    struct rule_stream *s = unacknowledged(w, to);

    if (s->count && count_inflight(w, to) < w->inflight_before)
        drop_oldest_append(s);
}

static void note_heartbeat_response(struct core_watch *w, const struct raft_message *m)
{
    w->has_responded[m->from - 1] = true;
    if (m->context > w->answered[m->from - 1])
        w->answered[m->from - 1] = m->context;
}

static void check_queues(struct core_watch *w)
{
    const struct raft *core = w->core;
    const struct raft_log *l = &core->log;
    size_t limit = core->options.uncommitted_bytes_max;

    if (core->role != RAFT_LEADER)
        return;
    if (w->last >= l->commit && core_rules_log_bytes(l, w->last, raft_log_last(l)))
        SIM_CHECK(core_rules_log_bytes(l, l->commit, w->last) <= limit,
                  "uncommitted limit: member %u appends although more than %zu bytes are uncommitted", w->number, limit);
    w->last = raft_log_last(l);
}

/* ---- occasions ---- */

void core_rules_on_start(struct core_rules *r, unsigned number, const struct raft *core)
{
    struct core_watch *w = &r->watches[number];

    w->core = core;
    w->number = number;
    w->commit = w->applied = w->elected_commit = 0;
    w->leader_term = w->term = 0;
    w->leader = 0;
    w->role = RAFT_FOLLOWER;
    w->read_count = w->context_count = 0;
    memset(w->silent_ticks, 0, sizeof w->silent_ticks);
    w->start_commit = core->log.commit;
    w->learned_change = 0;
    check_terms(w);
    check_promises(w);
    SIM_CHECK(core->log.commit >= w->kept_change, "committed change: member %u restarts with commit %llu, and had committed change %llu",
              number, NUMBER(core->log.commit), NUMBER(w->kept_change));
    if (!r->newest_conf.voter_count)
        r->newest_conf = core->conf;
    core_rules_check_durable(r, true);
}

void core_rules_on_lost_log(struct core_rules *r, unsigned number)
{
    struct core_watch *w = &r->watches[number];

    w->forgot = w->acked_in > w->voted_in ? w->acked_in : w->voted_in;
    w->kept_change = 0;
}

void core_rules_on_replica_lost_log(struct core_rules *r, unsigned number)
{
    r->watches[number].acked_in = r->watches[number].acked_term = 0;
    r->watches[number].acked = r->watches[number].kept_change = 0;
}

void core_rules_on_wiped(struct core_rules *r, unsigned number)
{
    struct core_watch *w = &r->watches[number];

    core_rules_on_lost_log(r, number);
    w->is_wiped = true;
    w->acked_in = w->voted_in = w->acked_term = 0;
    w->acked = 0;
    w->vote = 0;
}

static bool is_committed(const struct core_rules *r, const struct raft_entry *e)
{
    return e->index <= r->last && r->entries[e->index].term == e->term && r->entries[e->index].crc == crc_of(e);
}

raft_index core_rules_on_alone(struct core_rules *r, unsigned number, const struct raft *core)
{
    struct core_watch *w = &r->watches[number];
    raft_index keep = raft_log_last(&core->log);

    while (keep > core->log.snapshot_index && !is_committed(r, *raft_log_slot(&core->log, keep)))
        keep--;
    for (raft_index i = keep + 1; i <= r->last; i++)
        r->entries[i] = (struct rule_entry){0};
    if (r->last > keep)
        r->last = keep;
    r->commit_conf = r->newest_conf = (struct raft_conf){.voters = {number + 1}, .voter_count = 1};
    r->newest_applied = keep;
    for (size_t i = core->term + 1; i < r->leaders_cap; i++)
        r->leaders[i] = 0;
    for (size_t i = core->term; i < r->terms_cap; i++)
        r->terms[i] = (struct rule_term){0};
    w->acked_in = w->acked_term = 0;
    w->acked = 0;
    return keep;
}

void core_rules_on_end(struct core_rules *r, unsigned number)
{
    core_rules_check_commit(r, number);
    r->watches[number].core = NULL;
}

void core_rules_on_receive(struct core_rules *r, unsigned number, const struct raft_message *m)
{
    struct core_watch *w = &r->watches[number];

    core_rules_check_commit(r, number); /* while it is still in that term */
    note_leader(r, w);
    core_rules_on_heard(r, number, m->from);
    w->commit_before = w->core->log.commit;
    w->term_before = w->core->term;
    w->last_before = raft_log_last(&w->core->log);
    w->last_term_before = raft_log_last_term(&w->core->log);
    w->inflight_before = count_inflight(w, m->from);
    if (w->core->role != RAFT_LEADER)
        return;
    if (m->type == RAFT_MSG_READ_INDEX)
        note_read(w, m->from, m->context, m->term);
    if (m->type == RAFT_MSG_HEARTBEAT_RESPONSE && m->term == w->core->term)
        note_heartbeat_response(w, m);
}

/* A pull response can start an election, before which a member commits the last but one membership change of its log. */
static bool is_proven_by_later_change(const struct raft_log *l, const struct raft_message *m)
{
    if (m->type != RAFT_MSG_PULL_RESPONSE || (*raft_log_slot(l, l->commit))->type != RAFT_ENTRY_CONF)
        return false;
    for (raft_index i = l->commit + 1; i <= raft_log_last(l); i++)
        if ((*raft_log_slot(l, i))->type == RAFT_ENTRY_CONF)
            return true;
    return false;
}

void core_rules_on_stepped(struct core_rules *r, unsigned number, const struct raft_message *m)
{
    struct core_watch *w = &r->watches[number];
    const struct raft_log *l = &w->core->log;
    raft_index compared = m->index + m->entry_count, commit = l->commit;
    bool is_proven = commit <= m->commit || is_committed_by_disks(r, w->core, commit);

    note_heard_leader(w, m);
    if (m->type == RAFT_MSG_HEARTBEAT_RESPONSE)
        note_given_up_append(w, m->from);
    SIM_CHECK(m->type != RAFT_MSG_PRE_VOTE || w->core->term == w->term_before, "stable leader: a pre-vote moves member %u to term %llu", number,
              NUMBER(w->core->term));
    /* Figure 2, AppendEntries rule 5. */
    if ((m->type == RAFT_MSG_APPEND || m->type == RAFT_MSG_PULL_RESPONSE) && commit > w->commit_before)
        SIM_CHECK((commit <= compared && is_proven) || is_proven_by_later_change(l, m),
                  "commitment: member %u commits up to entry %llu by entries up to %llu and a commit of %llu", number, NUMBER(commit),
                  NUMBER(compared), NUMBER(m->commit));
    /* raft/pull.c: only of a log that is newer, by Raft 5.4.1, than the one that it had. */
    if (m->type == RAFT_MSG_PULL_RESPONSE && (raft_log_last(l) != w->last_before || raft_log_last_term(l) != w->last_term_before))
        SIM_CHECK(m->hint_term > w->last_term_before || (m->hint_term == w->last_term_before && m->hint_index > w->last_before),
                  "log matching: member %u, which ends at entry %llu of term %llu, takes entries of a log that ends at %llu of term %llu", number,
                  NUMBER(w->last_before), NUMBER(w->last_term_before), NUMBER(m->hint_index), NUMBER(m->hint_term));
}

/* Who asks for votes has one, by all the changes that it knows to be committed. */
void core_rules_before_run(struct core_rules *r, unsigned number)
{
    struct core_watch *w = &r->watches[number];
    const struct raft *core = w->core;
    bool asks = core->role == RAFT_PRE_CANDIDATE || core->role == RAFT_CANDIDATE;
    bool begins = asks && (core->role != w->role || core->term != w->term);

    core_rules_check_commit(r, number);
    note_leader(r, w);
    w->role = core->role;
    w->term = core->term;
    if (!begins)
        return;
    check_loyalty(w);
    SIM_CHECK(raft_conf_is_voter(&core->conf, core->options.id), "membership: member %u campaigns and is not a voter", number);
    for (raft_index i = core->log.applied + 1; i <= core->log.commit; i++)
        SIM_CHECK((*raft_log_slot(&core->log, i))->type != RAFT_ENTRY_CONF,
                  "membership: member %u campaigns before it has applied the committed change %llu", number, NUMBER(i));
}

void core_rules_on_run(struct core_rules *r, unsigned number)
{
    struct core_watch *w = &r->watches[number];

    core_rules_check_commit(r, number);
    note_leader(r, w);
    check_own_commit(w);
    check_conf_entries(w);
    check_promises(w);
    check_queues(w);
    if (w->applied > r->newest_applied) {
        r->newest_applied = w->applied;
        r->newest_conf = w->core->conf;
    }
}

void core_rules_on_idle_disk(struct core_rules *r, unsigned number)
{
    struct core_watch *w = &r->watches[number];

    if (w->learned_change > w->kept_change)
        w->kept_change = w->learned_change;
}

void core_rules_on_send(struct core_rules *r, unsigned number, const struct raft_message *m)
{
    struct core_watch *w = &r->watches[number];

    note_disk(r, w);
    note_leader(r, w);
    check_memory(w, m);
    if (m->type == RAFT_MSG_APPEND || m->type == RAFT_MSG_HEARTBEAT)
        SIM_CHECK(m->term < r->leaders_cap && r->leaders[m->term] == m->from,
                  "election safety: member %u replicates in term %llu before its election is durable", number, NUMBER(m->term));
    if (m->type == RAFT_MSG_APPEND && m->entry_count)
        check_inflight(w, m);
    /* The leader itself campaigns when a learner has lost its log. */
    if (m->type == RAFT_MSG_PRE_VOTE_RESPONSE && !m->reject && m->term > w->core->term && m->to != w->leader)
        check_loyalty(w);
    if (m->type == RAFT_MSG_APPEND_RESPONSE && !m->reject)
        note_ack(w, m);
    else if (m->type == RAFT_MSG_VOTE)
        note_vote(w, m->term, m->from);
    else if (m->type == RAFT_MSG_VOTE_RESPONSE && !m->reject)
        note_vote(w, m->term, m->to);
    else if (m->type == RAFT_MSG_HEARTBEAT && m->term == w->leader_term && m->context > w->round)
        w->round = m->context;
    else if (m->type == RAFT_MSG_READ_INDEX_RESPONSE && m->term == w->leader_term && w->core->term == m->term)
        check_read_point(w, m->to, m->context, m->index);
    else if (m->type == RAFT_MSG_READ_INDEX)
        note_attempt(w, m->context);
}
