/* SPDX-License-Identifier: Apache-2.0 */
/* A bare core and its owner. */
#include "tests/sim/cores.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/codec.h"
#include "common/mem.h"
#include "raft/conf_change.h"
#include "raftd/peer/frame.h"

#define SNAPSHOT_PATIENCE_TICKS 30 /* of a leader for an answer about one that it sent */
#define LEAVING_TICKS 10           /* for which a removed member still runs */

/* ---- the disk ---- */

static raft_index disk_last(const struct core_disk *d)
{
    return d->begin + d->count;
}

/* 0: it is not there. */
static raft_term disk_term(const struct core_disk *d, raft_index index)
{
    if (index == d->begin)
        return d->begin_term;
    return index > d->begin && index <= disk_last(d) ? d->entries[index - d->begin - 1]->term : 0;
}

static bool disk_has(const struct core_disk *d, raft_index index, raft_term term)
{
    return index <= d->begin || index <= d->checkpoint || disk_term(d, index) == term;
}

/* The entries of a lost log count until the new log ends in a later term: until then the member does not vote, so no leader lacks them. */
static bool is_durable(void *arg, unsigned number, raft_index index, raft_term term, bool reads_disk)
{
    const struct sim_core *m = &((struct cores *)arg)->members[number];
    const struct core_disk *d = &m->disk;

    (void)reads_disk;
    return disk_has(d, index, term) || (disk_has(&m->lost, index, term) && disk_term(d, disk_last(d)) <= d->lost_term);
}

static void disk_truncate(struct core_disk *d, size_t count)
{
    while (d->count > count)
        raft_entry_unref(d->entries[--d->count]);
}

/* The log begins behind an entry: what follows that very entry stays, else nothing does. */
static void disk_begin(struct core_disk *d, raft_index index, raft_term term)
{
    size_t drop = 0;

    if (index <= d->begin)
        return;
    if (disk_term(d, index) != term)
        disk_truncate(d, 0);
    while (drop < d->count && d->entries[drop]->index <= index)
        raft_entry_unref(d->entries[drop++]);
    d->count -= drop;
    if (drop)
        memmove(d->entries, d->entries + drop, d->count * sizeof *d->entries);
    d->begin = index;
    d->begin_term = term;
}

static void disk_write(struct sim_core *m, const struct core_batch *b)
{
    struct core_disk *d = &m->disk;

    if (b->has_hard)
        m->written = b->hard;
    if (b->must_sync)
        d->hard = m->written;
    if (b->begin)
        disk_begin(d, b->begin, b->begin_term);
    for (size_t i = 0; i < b->count; i++) {
        struct raft_entry *e = b->entries[i];
        SIM_ASSERT(e->index > d->begin && e->index <= disk_last(d) + 1, "member %u must store entry %llu after %llu..%llu",
                  m->number, NUMBER(e->index), NUMBER(d->begin), NUMBER(disk_last(d)));
        disk_truncate(d, (size_t)(e->index - d->begin - 1));
        d->entries = mem_grow(d->entries, &d->cap, d->count + 1, sizeof *d->entries);
        d->entries[d->count++] = raft_entry_ref(e);
    }
}

static void batch_free(struct core_batch *b)
{
    for (size_t i = 0; i < b->count; i++)
        raft_entry_unref(b->entries[i]);
    free(b->entries);
    free(b->after);
}

static void drop_first_batch(struct sim_core *m)
{
    batch_free(&m->batches[0]);
    memmove(m->batches, m->batches + 1, --m->batch_count * sizeof *m->batches);
}

/* ---- rules of disks ---- */

/* A message that promises something leaves: it is durable. */
static void check_promise(const struct sim_core *m, const struct raft_message *message)
{
    const struct raft_hard_state *hard = &m->disk.hard;
    raft_id vote = message->type == RAFT_MSG_VOTE ? message->from : message->to;
    bool votes = message->type == RAFT_MSG_VOTE || (message->type == RAFT_MSG_VOTE_RESPONSE && !message->reject);

    if (votes)
        SIM_CHECK(hard->term > message->term || (hard->term == message->term && hard->vote == vote),
                  "stored: member %u votes for %llu in term %llu, and its disk lacks the vote", m->number,
                  NUMBER(vote), NUMBER(message->term));
    if (message->type == RAFT_MSG_APPEND_RESPONSE && !message->reject && message->term == m->raft->term)
        SIM_CHECK(disk_has(&m->disk, message->index, raft_log_term(&m->raft->log, message->index)),
                  "stored: member %u acknowledges entry %llu, and its disk lacks it", m->number,
                  NUMBER(message->index));
    if (message->type == RAFT_MSG_APPEND || (message->type == RAFT_MSG_APPEND_RESPONSE && !message->reject))
        SIM_CHECK(hard->term >= message->term, "stored: member %u replicates in term %llu, and its disk lacks that term", m->number,
                  NUMBER(message->term));
}

/* What the core takes for stored: it counts itself by it, and applies up to it. */
static void check_stored(const struct sim_core *m)
{
    const struct raft_log *l = &m->raft->log;

    SIM_CHECK(disk_has(&m->disk, l->stored, raft_log_term(l, l->stored)),
              "stored: member %u relies on entry %llu, and its disk lacks it", m->number,
              NUMBER(l->stored));
    SIM_CHECK(l->handed <= l->stored, "stored: member %u applies entry %llu, and has stored up to %llu", m->number,
              NUMBER(l->handed), NUMBER(l->stored));
}

/* ---- exits ---- */

static void on_left(void *arg, uint64_t unused)
{
    struct sim_core *m = arg;

    (void)unused;
    if (m->shared->keeps_removed)
        return;
    core_crash(m, (struct core_remains){m->batch_count, .has_unsynced = true, .has_mark = true});
    m->has_left = true;
}

/* `other` exits if `m`, which may be the same member, has applied its removal. */
static void dismiss_if_removed(const struct sim_core *m, struct sim_core *other)
{
    struct cores *s = m->shared;
    bool was_member = false;

    if (!other->raft || other->is_leaving || raft_slot(m->raft, other->number + 1) >= 0)
        return;
    for (size_t i = 0; i < s->conf_count && s->confs[i].index <= m->raft->log.applied; i++)
        was_member = was_member || core_rules_is_member(&s->confs[i].conf, other->number + 1);
    other->is_leaving = was_member;
    if (was_member)
        world_after(&s->world, LEAVING_TICKS * s->world.tick_ns, other->actor, on_left, other, 0);
}

/* raftd exits on either proof. No disk of a bare core is ever reverted. */
static void check_proofs(const struct sim_core *m, const struct raft_message *message)
{
    SIM_CHECK(!raft_proves_ahead(m->raft, message) && !raft_proves_loss(m->raft, message),
              "reverted: member %u stops for message %d of member %llu, and no disk was reverted", m->number, (int)message->type,
              NUMBER(message->from - 1));
}

/* ---- messages ---- */

void core_lose(struct sim_core *m, raft_id gone)
{
    core_rules_on_lost(&m->shared->rules, m->number, gone);
    raft_gone(m->raft, gone);
    core_run(m);
}

/* The sender learns how a snapshot ended: `what` is its index, or 0 if it failed, times 256, plus the number of the receiver. */
static void on_outcome(void *arg, uint64_t what)
{
    struct sim_core *m = arg;

    if (!m->raft)
        return;
    raft_snapshot_sent(m->raft, (what & 255) + 1, what >> 8);
    core_run(m);
}

static void send_message(struct sim_core *m, const struct raft_message *message)
{
    struct cores *s = m->shared;
    unsigned to = (unsigned)message->to - 1;
    struct raft_message log_check;
    struct buf frame = {0};

    SIM_ASSERT(message->from == m->number + 1 && to < s->count, "a message has a wrong sender or receiver");
    if (to == m->number) { /* as a node does */
        if (raft_step(m->raft, message) != ST_OK)
            world_trace(&s->world, "%u: a message to itself is not taken", m->number);
        return;
    }
    core_rules_on_send(&s->rules, m->number, message);
    check_promise(m, message);
    if (message->type == RAFT_MSG_SNAPSHOT)
        world_after(&s->world, SNAPSHOT_PATIENCE_TICKS * s->world.tick_ns, m->actor, on_outcome, m, to);
    if (message->type == RAFT_MSG_HEARTBEAT && raft_get_log_check(m->raft, message->to, &log_check))
        send_message(m, &log_check);
    frame_append_message(&frame, message);
    if (s->post_fn)
        s->post_fn(s->arg, m->number, to, buf_slice(&frame));
    else
        world_send(&s->world, m->number, to, buf_slice(&frame));
    buf_fini(&frame);
}

static void on_installed(void *arg, uint64_t unused);

static void consider_snapshot(struct sim_core *m, const struct raft_message *message)
{
    struct world *w = &m->shared->world;

    if (m->installs || message->from != m->raft->leader || !raft_wants_snapshot(m->raft, message->index, message->log_term))
        return;
    m->installs = message->from;
    m->install_index = message->index;
    m->install_term = message->log_term;
    world_within(w, m->shared->install_ns, m->actor, on_installed, m, 0);
}

static void on_message(void *arg, unsigned number, unsigned from, struct slice frame)
{
    struct sim_core *m = &((struct cores *)arg)->members[number];
    struct raft_message message;
    struct slice payload;
    size_t frame_len;
    bool brings_log;

    if (!frame.len) {
        raft_unreachable(m->raft, from + 1);
        if (m->shared->members[from].raft)
            core_run(m);
        else
            core_lose(m, from + 1);
        return;
    }
    SIM_ASSERT(frame_next(frame, PEER_FRAME_BYTES_MAX, &payload, &frame_len) == ST_OK && frame_len == frame.len &&
                   frame_decode_message(payload, &message) == ST_OK,
               "a frame does not come back as it was");
    if (m->is_old_release)
        message.is_offer = message.wants_offers = false;
    brings_log = message.type == RAFT_MSG_APPEND || message.type == RAFT_MSG_PULL_RESPONSE;
    core_rules_on_heard(&m->shared->rules, number, from + 1);
    dismiss_if_removed(m, &m->shared->members[from]);
    if (!m->installs || !brings_log) { /* the commit must not pass what is being installed */
        check_proofs(m, &message);
        core_rules_on_receive(&m->shared->rules, number, &message);
        if (raft_step(m->raft, &message) != ST_OK)
            world_trace(&m->shared->world, "%u: message %d of %llu is not taken", number, (int)message.type, NUMBER(from));
        core_rules_on_stepped(&m->shared->rules, number, &message);
        if (message.type == RAFT_MSG_SNAPSHOT)
            consider_snapshot(m, &message);
        if (message.type == RAFT_MSG_APPEND && world_chance(&m->shared->world, m->shared->forgets)) {
            core_rules_on_lost(&m->shared->rules, number, m->raft->leader);
            raft_forget_leader(m->raft);
        }
    }
    frame_free_message(&message);
    core_run(m);
}

/* ---- configurations ---- */

static const struct raft_conf *conf_at(const struct cores *s, raft_index index)
{
    size_t i = s->conf_count;

    while (s->confs[--i].index > index)
        ;
    return &s->confs[i].conf;
}

/* Raft 6: two members can be one change apart, so each quorum before a change must intersect each quorum after it. */
static void check_overlap(const struct raft_conf *before, const struct raft_conf *after, raft_index index)
{
    for (unsigned set = 0; set < 1u << WORLD_NODES_MAX; set++) {
        bool inside[WORLD_NODES_MAX], outside[WORLD_NODES_MAX];
        for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
            outside[i] = !(inside[i] = set >> i & 1);
        SIM_CHECK(!core_rules_is_quorum(before, inside) || !core_rules_is_quorum(after, outside),
                  "quorum overlap: the configurations before and after entry %llu have disjoint quorums", NUMBER(index));
    }
}

/* The same on all who apply that entry. */
static void note_conf(struct sim_core *m, raft_index index)
{
    struct cores *s = m->shared;
    const struct raft_conf *conf = raft_get_conf(m->raft);

    if (index > s->confs[s->conf_count - 1].index) {
        check_overlap(conf_at(s, index), conf, index);
        s->confs = mem_grow(s->confs, &s->conf_cap, s->conf_count + 1, sizeof *s->confs);
        s->confs[s->conf_count++] = (struct core_conf_point){index, *conf};
    }
    SIM_CHECK(memcmp(conf_at(s, index), conf, sizeof *conf) == 0, "equal state: member %u has other voters after entry %llu",
              m->number, NUMBER(index));
}

/* Who was removed never comes back under that id (a leader has forgotten which of its proposals it took). */
static enum status judge_change(void *arg, const struct raft_entry *e)
{
    const struct sim_core *m = arg;
    const struct cores *s = m->shared;
    struct raft_conf_change change;

    SIM_ASSERT(raft_conf_change_decode(e, &change) == ST_OK, "a change that cannot be read");
    for (unsigned i = 0; i < change.count; i++) {
        bool was = false, is = core_rules_is_member(raft_get_conf(m->raft), change.changes[i].id);
        for (size_t k = 0; k < s->conf_count; k++)
            was = was || core_rules_is_member(&s->confs[k].conf, change.changes[i].id);
        if (was && !is && change.changes[i].type != RAFT_CHANGE_REMOVE)
            return ST_NOT_FOUND;
    }
    return ST_OK;
}

/* ---- applying ---- */

#define REJECTED UINT64_MAX /* in place of the index of a proposal */

static void apply_proposal(struct sim_core *m, const struct raft_entry *e)
{
    struct cores *s = m->shared;
    uint64_t number = get_le64(e->data);

    SIM_ASSERT(e->len >= 8 && number && number <= s->proposals, "state machine safety: an entry was never proposed");
    if (number > m->applied_proposal)
        m->applied_proposal = number;
    SIM_COUNT(ACKNOWLEDGED, !s->applied_at[number]);
    if (!s->applied_at[number])
        s->applied_at[number] = e->index;
    SIM_CHECK(s->applied_at[number] != REJECTED, "rejected writes: proposal %llu is entry %llu", NUMBER(number), NUMBER(e->index));
    SIM_CHECK(s->applied_at[number] == e->index, "exactly once: proposal %llu is both entry %llu and %llu", NUMBER(number),
              NUMBER(s->applied_at[number]), NUMBER(e->index));
}

static void apply(struct sim_core *m, const struct raft_entry *e)
{
    struct raft_conf_change change;
    struct raft_conf conf;
    raft_term term;

    core_rules_check_commit(&m->shared->rules, m->number);
    term = m->shared->rules.entries[e->index].known_in;
    SIM_CHECK(m->disk.hard.term >= term || m->disk.checkpoint_term >= term,
              "stored: member %u applies entry %llu, and its disk lacks term %llu, which committed it", m->number, NUMBER(e->index),
              NUMBER(term));
    if (e->len && e->index > m->mark) /* raftd marks changes, and the writes of its own clients */
        m->mark = e->index;
    if (e->type == RAFT_ENTRY_NORMAL) {
        if (e->len)
            apply_proposal(m, e);
        return;
    }
    SIM_ASSERT(raft_conf_change_decode(e, &change) == ST_OK, "a change that cannot be read");
    if (raft_apply_conf_change(m->raft, &change, &conf) == ST_OK)
        world_trace(&m->shared->world, "%u applies change %llu: %u voters, %u outgoing, %u learners", m->number, NUMBER(e->index),
                    conf.voter_count, conf.outgoing_count, conf.learner_count);
    note_conf(m, e->index);
}

static void answer_read(struct sim_core *m, const struct raft_read_state *state)
{
    core_rules_on_own_read_point(&m->shared->rules, m->number, state->context, state->index);
    for (size_t i = 0; i < m->read_count; i++) {
        struct core_read read = m->reads[i];
        if (read.context != state->context)
            continue;
        SIM_CHECK(state->index >= read.floor, "linearizability: member %u gets read index %llu, and %llu was committed before its request",
                  m->number, NUMBER(state->index), NUMBER(read.floor));
        m->reads[i] = m->reads[--m->read_count];
        m->answered_context = read.context;
        return;
    }
}

/* ---- the loop ---- */

static void on_stored(void *arg, uint64_t unused);

static void store_soon(struct sim_core *m)
{
    struct cores *s = m->shared;
    struct world *w = &s->world;
    int64_t most = world_chance(w, s->slow_stores) ? 20 * s->world.tick_ns : s->store_ns;

    if (m->store_due || !m->batch_count)
        return;
    m->store_due = true;
    world_after(w, world_between(w, most / 10, most), m->actor, on_stored, m, 0);
}

static void on_stored(void *arg, uint64_t unused)
{
    struct sim_core *m = arg;

    if (m->stalled_until_ns > m->shared->world.now_ns) {
        world_after(&m->shared->world, m->stalled_until_ns - m->shared->world.now_ns, m->actor, on_stored, m, unused);
        return;
    }
    m->store_due = false;
    core_store(m);
}

void core_store(struct sim_core *m)
{
    struct core_batch done = m->batches[0];

    memmove(m->batches, m->batches + 1, --m->batch_count * sizeof *m->batches);
    disk_write(m, &done);
    if (done.number && done.must_sync)
        raft_stored(m->raft, done.number);
    for (size_t i = 0; i < done.after_count; i++)
        send_message(m, &done.after[i]);
    batch_free(&done);
    core_rules_check_durable(&m->shared->rules, true);
    core_run(m);
}

static struct core_batch *add_batch(struct sim_core *m)
{
    m->batches = mem_grow(m->batches, &m->batch_cap, m->batch_count + 1, sizeof *m->batches);
    m->batches[m->batch_count] = (struct core_batch){.must_sync = true};
    return &m->batches[m->batch_count++];
}

static void store(struct sim_core *m, const struct raft_ready *rd)
{
    struct core_batch *b;

    if (!rd->hard_changed && !rd->entry_count && !rd->message_after_count)
        return;
    b = add_batch(m);
    b->number = rd->batch;
    b->has_hard = rd->hard_changed;
    b->must_sync = rd->must_sync;
    b->hard = rd->hard;
    b->count = rd->entry_count;
    b->after_count = rd->message_after_count;
    if (b->count)
        b->entries = mem_copy(rd->entries, b->count * sizeof *b->entries);
    for (size_t i = 0; i < b->count; i++)
        raft_entry_ref(b->entries[i]);
    if (b->after_count)
        b->after = mem_copy(rd->messages_after_stored, b->after_count * sizeof *b->after);
}

static void run_ready(struct sim_core *m, const struct raft_ready *rd)
{
    raft_index applied = 0;

    store(m, rd);
    for (size_t i = 0; i < rd->message_count; i++)
        send_message(m, &rd->messages[i]);
    for (size_t i = 0; i < rd->read_count; i++) /* it may wait until more is applied; the point itself does not move */
        answer_read(m, &rd->reads[i]);
    for (size_t i = 0; i < rd->committed_count; i++) {
        apply(m, rd->committed[i]);
        applied = rd->committed[i]->index;
    }
    raft_advance(m->raft);
    if (applied)
        raft_applied(m->raft, applied);
}

void core_run(struct sim_core *m)
{
    struct core_rules *rules = &m->shared->rules;
    struct raft_ready rd;

    core_rules_before_run(rules, m->number);
    while (raft_ready(m->raft, &rd))
        run_ready(m, &rd);
    core_rules_on_run(rules, m->number);
    check_stored(m);
    if (!m->batch_count)
        core_rules_on_idle_disk(rules, m->number);
    dismiss_if_removed(m, m);
    if (!m->led && m->raft->role == RAFT_LEADER && m->shared->elected_fn)
        m->shared->elected_fn(m->shared->arg, m);
    m->led = m->raft->role == RAFT_LEADER;
    store_soon(m);
}

/* ---- ticks ---- */

void core_tick(struct sim_core *m)
{
    struct raft_message reminder;

    for (unsigned i = 0; i < m->shared->count; i++)
        if (raft_get_reminder(m->raft, i + 1, &reminder))
            send_message(m, &reminder);
    raft_tick(m->raft);
    core_rules_on_tick(&m->shared->rules, m->number);
    core_run(m);
}

static void on_tick(void *arg, uint64_t unused)
{
    struct sim_core *m = arg;

    (void)unused;
    world_after(&m->shared->world, m->shared->world.tick_ns / 100 * m->clock_percent, m->actor, on_tick, m, 0);
    core_tick(m);
}

/* ---- stores ---- */

static void on_installed(void *arg, uint64_t unused)
{
    (void)unused;
    core_install(arg);
}

void core_install(struct sim_core *m)
{
    struct world *w = &m->shared->world;
    struct core_batch *b;

    SIM_ASSERT(raft_restore(m->raft, m->install_index, m->install_term, conf_at(m->shared, m->install_index)) == ST_OK,
              "member %u cannot start its log after the snapshot of entry %llu", m->number, NUMBER(m->install_index));
    world_trace(&m->shared->world, "%u installs a snapshot of %llu", m->number, NUMBER(m->install_index));
    m->disk.checkpoint = m->install_index;
    m->disk.checkpoint_term = m->install_term;
    b = add_batch(m);
    b->begin = m->install_index;
    b->begin_term = m->install_term;
    if (world_chance(w, 700))
        world_within(w, w->delay_tail_ns, &w->nodes[m->installs - 1], on_outcome, &m->shared->members[m->installs - 1],
                     m->install_index << 8 | m->number);
    m->installs = 0;
    SIM_COUNT(SNAPSHOTS, 1);
    core_run(m);
}

void core_checkpoint(struct sim_core *m)
{
    const struct raft_log *l = &m->raft->log;
    raft_index upto = l->applied > m->shared->catchup ? l->applied - m->shared->catchup : 0;
    struct core_batch *b;

    if (m->installs || l->applied == l->snapshot_index)
        return;
    m->disk.checkpoint = l->applied;
    m->disk.checkpoint_term = raft_log_term(l, l->applied);
    if (upto <= l->snapshot_index)
        return;
    b = add_batch(m);
    b->begin = upto;
    b->begin_term = raft_log_term(l, upto);
    raft_compact(m->raft, upto);
    core_run(m);
}

/* ---- what clients ask ---- */

void core_propose(struct sim_core *m, unsigned count)
{
    struct cores *s = m->shared;
    struct raft_entry *entries[8] = {NULL};

    for (unsigned i = 0; i < count; i++) {
        uint64_t number = ++s->proposals;
        entries[i] = raft_entry_new(RAFT_ENTRY_NORMAL, (uint32_t)world_between(&s->world, 8, 8 + (int64_t)s->value_bytes));
        memset(entries[i]->data, 0, entries[i]->len);
        put_le64(entries[i]->data, number);
        s->applied_at = sim_grow(s->applied_at, &s->applied_cap, number, sizeof *s->applied_at);
    }
    if (raft_propose(m->raft, entries, count) != ST_OK) /* for want of a leader, or of room */
        for (unsigned i = 0; i < count; i++)
            s->applied_at[s->proposals - i] = REJECTED;
    for (unsigned i = 0; i < count; i++)
        raft_entry_unref(entries[i]);
    core_run(m);
}

void core_read(struct sim_core *m)
{
    struct cores *s = m->shared;
    uint64_t context = ++s->contexts;

    if (raft_read_index(m->raft, context) != ST_OK)
        return;
    core_rules_on_own_read(&s->rules, m->number, context);
    m->reads = mem_grow(m->reads, &m->read_cap, m->read_count + 1, sizeof *m->reads);
    m->reads[m->read_count++] = (struct core_read){context, s->rules.last};
    core_run(m);
}

/* ---- life and death ---- */

static bool may_offer(const struct raft_entry *e)
{
    (void)e;
    return true;
}

void core_start(struct sim_core *m)
{
    struct cores *s = m->shared;
    struct core_disk *d = &m->disk;
    struct raft_options o = {.id = m->number + 1,
                             .conf = *conf_at(s, d->checkpoint),
                             .election_ticks = s->election_ticks,
                             .heartbeat_ticks = s->heartbeat_ticks,
                             .pre_vote = true,
                             .check_quorum = true,
                             .step_down_on_removal = true,
                             .pull_log = s->pull_log,
                             .lost_term = d->lost_term,
                             .judge_conf_fn = judge_change,
                             .judge_conf_arg = m,
                             .may_offer_fn = m->is_old_release ? NULL : may_offer,
                             .random_seed = rng_next(&s->world.rng),
                             .message_bytes_max = s->message_bytes,
                             .inflight_messages_max = s->inflight,
                             .inflight_bytes_max = 4 * s->message_bytes,
                             .uncommitted_bytes_max = s->uncommitted_bytes,
                             .applied = d->checkpoint};

    /* A snapshot was installed, and the log does not know yet. */
    if (!disk_has(&(struct core_disk){.begin = d->begin, .entries = d->entries, .count = d->count}, d->checkpoint, d->checkpoint_term))
        disk_begin(d, d->checkpoint, d->checkpoint_term);
    o.hard = m->written;
    o.hard.commit = MAX(o.hard.commit, MAX(d->checkpoint, m->mark));
    o.snapshot_index = d->begin;
    o.snapshot_term = d->begin_term;
    o.entries = d->entries;
    o.entry_count = d->count;
    m->raft = raft_new(&o);
    raft_set_wants_offers(m->raft, !m->is_old_release);
    world_set_up(&s->world, m->number, true);
    m->clock_percent = (unsigned)world_between(&s->world, 90, 110);
    m->stalled_until_ns = 0;
    m->store_due = m->led = m->is_leaving = m->has_left = false;
    core_rules_on_start(&s->rules, m->number, m->raft);
    world_trace(&s->world, "%u starts, log %llu..%llu, commit %llu, term %llu", m->number, NUMBER(d->begin),
                NUMBER(disk_last(d)), NUMBER(o.hard.commit), NUMBER(o.hard.term));
    world_within(&s->world, s->world.tick_ns, m->actor, on_tick, m, 0);
}

void core_crash(struct sim_core *m, struct core_remains remains)
{
    size_t kept = MIN(remains.batches, m->batch_count);

    world_trace(&m->shared->world, "%u crashes, and %zu of %zu batches are on its disk", m->number, kept, m->batch_count);
    for (; m->batch_count; drop_first_batch(m))
        if (kept) {
            disk_write(m, &m->batches[0]);
            kept--;
        }
    if (!remains.has_unsynced)
        m->written = m->disk.hard;
    if (!remains.has_mark)
        m->mark = 0;
    core_rules_on_end(&m->shared->rules, m->number);
    raft_free(m->raft);
    m->raft = NULL;
    world_set_up(&m->shared->world, m->number, false);
    m->installs = 0;
    m->read_count = 0;
    SIM_COUNT(CRASHES, 1);
    if (world_chance(&m->shared->world, 700)) /* else the machine goes with it */
        world_refuse(&m->shared->world, m->number, m->shared->count);
}

void core_lose_log(struct sim_core *m)
{
    struct core_disk *d = &m->disk;

    world_trace(&m->shared->world, "%u loses its log", m->number);
    m->lost = *d;
    d->entries = NULL;
    d->count = d->cap = 0;
    d->begin = d->checkpoint;
    d->begin_term = d->checkpoint_term;
    d->lost_term = d->hard.term;
    d->hard = (struct raft_hard_state){.term = d->lost_term + 1, .commit = d->checkpoint};
    m->written = d->hard;
    m->mark = 0;
    m->shared->lost = true;
    core_rules_on_lost_log(&m->shared->rules, m->number);
}

void cores_init(struct cores *s)
{
    struct raft_conf conf = {.voter_count = s->founders};

    for (unsigned i = 0; i < s->founders; i++)
        conf.voters[i] = i + 1;
    s->confs = mem_grow(NULL, &s->conf_cap, 1, sizeof *s->confs);
    s->confs[s->conf_count++] = (struct core_conf_point){0, conf};
    s->rules = (struct core_rules){.is_durable_fn = is_durable, .arg = s};
    s->world.deliver_fn = on_message;
    s->world.deliver_arg = s;
    for (unsigned i = 0; i < s->count; i++) {
        s->members[i].shared = s;
        s->members[i].number = i;
        s->members[i].actor = &s->world.nodes[i];
    }
}

void cores_fini(struct cores *s)
{
    for (unsigned i = 0; i < s->count; i++)
        if (s->members[i].raft)
            core_crash(&s->members[i], (struct core_remains){0});
    for (unsigned i = 0; i < s->count; i++) {
        struct sim_core *m = &s->members[i];
        disk_truncate(&m->disk, 0);
        free(m->disk.entries);
        disk_truncate(&m->lost, 0);
        free(m->lost.entries);
        free(m->batches);
        free(m->reads);
    }
    core_rules_fini(&s->rules);
    free(s->confs);
    free(s->applied_at);
}
