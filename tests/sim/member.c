/* SPDX-License-Identifier: Apache-2.0 */
/* The event loop of a member, the callbacks of its node, its start and its crash. */
#include "tests/sim/member.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "raft/snapshot.h"
#include "raftd/cluster/roster.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/peer/frame.h"
#include "tests/sim/greeting.h"
#include "tests/sim/verdict.h"
#include "tests/sim/work.h"
#include "tests/unit/temp_dir.h"

#define CLIENT_NAMES_MAX 8 /* more than the users and addresses of all clients */

int64_t member_now(const struct sim_member *m)
{
    return m->process.clock_base_ns + m->world->now_ns / 100 * m->process.clock_percent;
}

bool member_was_requested(const struct sim_member *m, enum member_change_kind kind)
{
    return m->requested >> kind & 1;
}

bool member_is_awake(const struct sim_member *m)
{
    return world_is_awake(m->world, m->number);
}

/* ---- the event loop ---- */

static void on_restart(void *arg, uint64_t unused)
{
    struct sim_member *m = arg;

    (void)unused;
    if (!m->is_gone && !m->has_left)
        member_start(m);
}

void member_start_within(struct sim_member *m, int64_t limit_ns)
{
    world_within(m->world, limit_ns, m->actor, on_restart, m, 0);
}

static void report_wal(struct sim_member *m, void *unused)
{
    (void)unused;
    node_on_wal(m->node);
}

static void on_log_news(void *arg, uint64_t unused)
{
    (void)unused;
    member_call(arg, report_wal, NULL);
}

static void on_log_step(void *arg, uint64_t unused)
{
    struct sim_member *m = arg;
    struct world *w = m->world;

    if (m->process.disk_stalled_until_ns > w->now_ns) {
        world_after(w, m->process.disk_stalled_until_ns - w->now_ns, m->actor, on_log_step, m, unused);
        return;
    }
    m->process.log_step_due = false;
    if (m->process.cuts_writing) {
        member_crash(m, MEMBER_POWER_CUT_WRITING);
        member_start_within(m, m->cluster->outage_ns);
        return;
    }
    if (!wal_step(m->files.wal))
        return;
    m->is_alone = m->is_alone && !wal_durable(m->files.wal);
    if (world_chance(w, m->cluster->late_news))
        world_within(w, 5 * NS_PER_MS, m->actor, on_log_news, m, 0);
    else
        on_log_news(m, 0);
}

void cluster_set_sync_time(struct cluster *c, int64_t sync_ns)
{
    for (unsigned i = 0; i < c->count; i++)
        c->members[i].sync_ns = sync_ns;
}

/* Returns how long the step takes. What is appended meanwhile waits for the next one. */
static int64_t begin_slow_step(struct sim_member *m)
{
    unsigned syncs = m->node->raft->hard_state_batch ? RAFT_ELECTION_SYNCS / 2 : 1;
    int64_t step_ns = 0;

    wal_begin_step(m->files.wal);
    while (syncs--)
        step_ns += m->sync_ns - world_between(m->world, 0, m->sync_ns / 100 * m->cluster->sync_jitter);
    return step_ns;
}

/* A full disk is tried again after a tick. */
static int64_t log_step_ns(struct sim_member *m)
{
    struct world *w = m->world;

    if (m->is_full && world_chance(w, 500))
        return w->tick_ns;
    if (m->sync_ns && wal_durable(m->files.wal) < m->node->disk->log.last_ticket)
        return begin_slow_step(m);
    if (m->sync_ns)
        wal_begin_step(m->files.wal); /* only a commit index, which needs no sync */
    return world_chance(w, m->cluster->slow_disk) ? world_between(w, NS_PER_MS, 400 * NS_PER_MS) : world_between(w, 50000, NS_PER_MS);
}

static void on_tick(void *arg, uint64_t timer);

static void tick(struct sim_member *m, void *unused)
{
    int64_t tick_at_ns = m->node->next_tick_ns, now_ns = member_now(m), next_ns = node_tick(m->node, now_ns);

    (void)unused;
    if (m->node->next_tick_ns != tick_at_ns) {
        rules_on_tick(m);
        verdict_on_tick(m);
    }
    world_after(m->world, (next_ns - now_ns) / m->process.clock_percent * 100 + 100, m->actor, on_tick, m, m->process.tick);
}

static void on_tick(void *arg, uint64_t timer)
{
    struct sim_member *m = arg;

    if (timer != m->process.tick)
        return;
    if (m->cluster->clocks_jump && world_chance(m->world, 20))
        m->wall_offset_ns = world_between(m->world, -WALL_OFFSET_MAX_NS, WALL_OFFSET_MAX_NS);
    work_on_tick(m);
    member_call(m, tick, NULL);
}

static void run_node(struct sim_member *m)
{
    rules_before_run(m);
    node_run(m->node);
    rules_on_run(m);
    /* As in raftd, the next batch of entries follows at once. A long command waits for the tick, so that other events interleave with it. */
    if (node_has_pending_work(m->node) && !state_is_applying(&m->node->state))
        world_after(m->world, 0, m->actor, on_tick, m, ++m->process.tick);
    m->cluster->ran_fn(m->cluster->arg, m);
    if (m->process.log_step_due)
        return;
    if (!wal_wants_step(m->files.wal)) {
        core_rules_on_idle_disk(&m->cluster->rules.core, m->number);
        return;
    }
    m->process.log_step_due = true;
    world_after(m->world, log_step_ns(m), m->actor, on_log_step, m, 0);
}

void member_call(struct sim_member *m, void (*fn)(struct sim_member *m, void *arg), void *arg)
{
    if (setjmp(m->on_exit)) {
        member_crash(m, MEMBER_KILLED);
        member_start_within(m, 0);
        return;
    }
    if (fn)
        fn(m, arg);
    run_node(m);
}

void member_run(struct sim_member *m)
{
    member_call(m, NULL, NULL);
}

static void receive(struct sim_member *m, void *arg)
{
    const struct slice *frame = arg;
    struct core_rules *rules = &m->cluster->rules.core;
    struct snapshot_message snapshot;
    struct raft_message message;
    struct slice payload;
    size_t len;

    INVARIANT(frame_next(*frame, PEER_FRAME_BYTES_MAX, &payload, &len) == ST_OK && len == frame->len);
    if (frame_kind(payload) == FRAME_SNAPSHOT) {
        INVARIANT(frame_decode_snapshot(payload, &snapshot) == ST_OK);
        node_on_snapshot_message(m->node, &snapshot);
        return;
    }
    INVARIANT(frame_decode_message(payload, &message) == ST_OK);
    if (m->process.program < LEVEL_NEXT) /* not every release of this version takes and makes offers */
        message.is_offer = message.wants_offers = false;
    core_rules_on_receive(rules, m->number, &message);
    node_step(m->node, &message);
    rules_on_stepped(m, &message);
    frame_free_message(&message);
}

static void lose_connection(struct sim_member *m, void *arg)
{
    const struct sim_member *peer = arg;

    node_on_unreachable(m->node, peer->number + 1);
    if (peer->node || !world_connects(m->world, m->number, peer->number))
        return;
    core_rules_on_lost(&m->cluster->rules.core, m->number, peer->number + 1);
    node_on_member_exited(m->node, peer->number + 1);
}

static void on_message(void *arg, unsigned to, unsigned from, struct slice frame)
{
    struct cluster *c = arg;
    struct sim_member *m = &c->members[to];

    if (!frame.len) {
        member_call(m, lose_connection, &c->members[from]);
    } else if (greeting_is_heard(m, &c->members[from])) {
        m->has_heard = true;
        core_rules_on_heard(&c->rules.core, to, from + 1);
        member_call(m, receive, &frame);
    }
}

static void on_publishing_time(void *arg, uint64_t unused)
{
    (void)unused;
    member_publish(arg);
}

static void on_published(void *arg, enum status st, struct slice answer)
{
    struct sim_member *m = arg;

    (void)answer;
    if (st == ST_OTHER_INCARNATION && m->actor->is_up)
        roster_on_dismissed(m->roster, DISMISSAL_INCARNATION, status_text(st));
    else if (st != ST_OK && m->actor->is_up)
        world_after(m->world, NS_PER_S, m->actor, on_publishing_time, m, 0);
}

void member_publish(struct sim_member *m)
{
    char name[40], *urls[1] = {name};
    struct member self = {.name = name, .client_urls = urls, .client_url_count = 1, .incarnation = m->data.incarnation};
    enum status st;

    snprintf(name, sizeof name, "n%u-%llu", m->number, NUMBER(m->life));
    st = node_publish(m->node, &self, INT64_MAX, on_published, m);
    if (st == ST_OK)
        member_run(m);
    else
        on_published(m, st, slice_of(NULL, 0));
}

/* ---- the callbacks of the node ---- */

static void send_frame(struct sim_member *m, uint64_t to, enum flow_class class, struct buf *frame)
{
    INVARIANT(to >= 1 && to <= m->cluster->count);
    if (m->cluster->lines.step_bytes)
        lines_send(m->cluster, m->number, (unsigned)to - 1, class, buf_slice(frame));
    else
        world_send(m->world, m->number, (unsigned)to - 1, buf_slice(frame));
    buf_fini(frame);
}

static void send_fn(void *arg, const struct raft_message *message)
{
    struct sim_member *m = arg;
    struct buf frame = {0};

    INVARIANT(message->from == m->number + 1);
    rules_on_send(m, message);
    frame_append_message(&frame, message);
    send_frame(m, message->to, flow_class_of_message(message), &frame);
}

static void send_snapshot_fn(void *arg, const struct snapshot_message *message)
{
    struct buf frame = {0};

    frame_append_snapshot(&frame, message);
    send_frame(arg, message->to, flow_class_of_snapshot(message), &frame);
}

static void ignore(void *arg)
{
    (void)arg; /* member_run follows every event */
}

static void restored_fn(void *arg, struct mvcc *store)
{
    struct sim_member *m = arg;

    SIM_CHECK(mvcc_applied_index(store) > mvcc_applied_index(m->store), "equal state: member %u installs an old snapshot", m->number);
    m->store = store;
    m->process.installed++;
    notes_begin(m);
    SIM_COUNT(SNAPSHOTS, 1);
    world_trace(m->world, "%u installs a snapshot of %llu", m->number, NUMBER(mvcc_applied_index(store)));
}

/* A spare that joins with an old program while the leader raises the cluster version exits when it reaches that entry. */
static void node_fail_fn(void *arg, const char *text)
{
    struct sim_member *m = arg;
    char raise[40];

    snprintf(raise, sizeof raise, "has command %u of cluster version", (unsigned)COMMAND_LEVEL);
    m->needs_upgrade = m->number >= m->cluster->founders && m->process.program < LEVEL_NEXT && strstr(text, raise);
    /* The files of a snapshot can become corrupt between their verification and the loading of the index. */
    SIM_CHECK(m->needs_upgrade || (m->node->is_installing && m->damage.store) ||
                  (m->process.had_write_error && strstr(text, strerror(EIO))),
              "unprovoked error: member %u exits: %s", m->number, text);
    SIM_COUNT(EXITS, !m->needs_upgrade);
    world_trace(m->world, "%u exits: %s", m->number, text);
    longjmp(m->on_exit, 1);
}

/* A paused member keeps its connections. */
static int64_t connected_fn(void *arg, uint64_t id)
{
    const struct sim_member *m = arg;
    unsigned i = (unsigned)id - 1;

    return i < m->cluster->count && m->cluster->members[i].node && world_connects(m->world, m->number, i) ? 0 : INT64_MAX;
}

static struct raft_link link_fn(void *arg, uint64_t id)
{
    const struct sim_member *m = arg;

    return lines_get_link(m->cluster, m->number, (unsigned)id - 1);
}

/* The node uses only the difference of two readings, so each batch of a command takes 1 ms, and a long one makes its client pause. */
static int64_t stopwatch_ns_fn(void)
{
    static int64_t now_ns;

    return now_ns += NS_PER_MS;
}

static void apply_step_fn(void *arg, const struct node_apply_step *step)
{
    struct sim_member *m = arg;

    rate_limit_on_apply_step(m->limiter, &m->applied_work, step, member_now(m));
}

static bool admit_commit_fn(void *arg, const struct command *c)
{
    struct sim_member *m = arg;
    bool is_admitted = rate_limit_admit_commit(m->limiter, c, member_now(m));

    SIM_COUNT(DROPPED_COMMITS, !is_admitted);
    return is_admitted;
}

static void damaged_fn(void *arg)
{
    struct sim_member *m = arg;
    struct error error = {0};
    enum status st = storage_on_damage(&m->files, m->store, &error);

    rules_on_corruption(m, error.text);
    if (st == ST_OK)
        return;
    SIM_ASSERT(st == ST_CORRUPT, "member %u: %s", m->number, error.text);
    longjmp(m->on_exit, 1);
}

static void reverted_fn(void *arg, uint64_t leader, bool is_intact)
{
    struct sim_member *m = arg;

    SIM_CHECK(!is_intact, "reverted: member %u blames leader %llu", m->number, NUMBER(leader - 1));
    SIM_CHECK(m->is_reverted || m->wiped_in, "reverted: member %u stops for leader %llu, and was not reverted", m->number,
              NUMBER(leader - 1));
    SIM_COUNT(REVERTED_VOTERS, 1);
    m->is_gone = m->is_reverted || m->wiped_in;
    longjmp(m->on_exit, 1);
}

static void event_fn(void *arg, const struct node_event *e)
{
    struct sim_member *m = arg;

    if (e->kind == NODE_ROLE_CHANGED && e->status->role == RAFT_LEADER)
        world_trace(m->world, "%u leads term %llu", m->number, NUMBER(e->status->hard.term));
    SIM_COUNT(STUCK_LEADERS, e->kind == NODE_LEADER_STUCK);
    rules_on_event(m, e);
}

static void members_fn(void *arg)
{
    roster_sync(((struct sim_member *)arg)->roster);
}

/* Receives what a start does about corruption. */
static void tell_fn(void *arg, enum log_level level, const char *what, const char *why)
{
    struct sim_member *m = arg;
    bool is_of_log = strstr(what, "the log is corrupt") != NULL;

    (void)level;
    SIM_CHECK(is_of_log ? m->damage.log : m->damage.store, "quarantine: member %u had no such corruption: %s: %s", m->number, what, why);
    SIM_COUNT(LOST_STORES, strstr(what, "the store is corrupt") != NULL);
    m->process.log_is_new |= strstr(what, "does not vote until") != NULL;
    world_trace(m->world, "%u: %s", m->number, what);
}

static void log_fail_fn(void *arg, const char *text)
{
    struct sim_member *m = arg;

    SIM_ASSERT(m->is_dying, "the WAL of member %u fails: %s", m->number, text);
    longjmp(m->on_log_failure, 1);
}

static int64_t now_ns_fn(void *arg)
{
    return member_now(arg);
}

static int64_t wall_ns_fn(void *arg)
{
    struct sim_member *m = arg;

    return SIM_WALL_NS + m->world->now_ns + m->wall_offset_ns;
}

/* ---- starting, as raftd does ---- */

static enum status open_files(struct sim_member *m, struct error *ret_error)
{
    struct cluster *c = m->cluster;
    enum status st = data_dir_open(&m->data, m->dir, rng_next(&m->world->rng), ret_error);

    if (st == ST_OK && m->data.is_new)
        st = data_dir_begin(&m->data, c->id, m->number + 1, &c->initial, ret_error);
    if (st != ST_OK)
        return st;
    SIM_CHECK(m->data.initial.level >= m->closed_to, "cluster version: the directory of member %u is open to older programs again",
              m->number);
    m->files = (struct storage){.dir = &m->data,
                                .alone = m->is_alone,
                                .store_options = c->options.store_options,
                                .wal_options = {.disk = m->disk,
                                                .cluster_id = m->data.cluster_id,
                                                .member_id = m->data.member_id,
                                                .segment_bytes = c->segment_bytes,
                                                .synchronous = true,
                                                .identity_seed = rng_next(&m->world->rng) | 1,
                                                .stepped = true,
                                                .wake_fn = ignore,
                                                .fail_fn = log_fail_fn,
                                                .arg = m},
                                .tell_fn = tell_fn,
                                .arg = m};
    memory_disk_fail_at(m->disk, m->process.read_error_at, EIO);
    st = storage_open(&m->files, ret_error);
    memory_disk_fail_at(m->disk, 0, 0);
    return st;
}

static enum status open_node(struct sim_member *m, struct error *ret_error)
{
    struct node_options o = m->cluster->options;

    o.cluster_id = m->data.cluster_id;
    o.member_id = m->data.member_id;
    o.initial = &m->data.initial;
    o.level_min = m->data.initial.level;
    if (m->process.program < o.level_min) /* raftd would refuse to start, and the operator would upgrade it */
        m->process.program = o.level_min;
    o.level = m->process.program;
    o.memory_bytes = m->memory_bytes;
    o.command_memory_bytes = m->command_memory_bytes;
    o.snapshot_count = m->snapshot_count;
    o.snapshot_catchup = m->snapshot_catchup;
    o.is_tiebreaker = m->is_tiebreaker;
    o.random_seed = rng_next(&m->world->rng);
    o.slice_keys = (unsigned)world_between(m->world, 1, 21);
    o.now_ns = member_now(m);
    o.force_new_cluster = m->is_alone;
    o.send_fn = send_fn;
    o.send_snapshot_fn = send_snapshot_fn;
    o.work_fn = o.applied_fn = ignore;
    o.restored_fn = restored_fn;
    o.members_fn = members_fn;
    o.connected_fn = connected_fn;
    o.link_fn = link_fn;
    o.stopwatch_ns_fn = stopwatch_ns_fn;
    o.apply_step_fn = apply_step_fn;
    o.admit_commit_fn = admit_commit_fn;
    o.damaged_fn = damaged_fn;
    o.reverted_fn = reverted_fn;
    o.event_fn = event_fn;
    o.fail_fn = node_fail_fn;
    o.wall_ns_fn = wall_ns_fn;
    o.now_ns_fn = o.raw_ns_fn = now_ns_fn;
    o.arg = m;
    work_begin(m, &o);
    return storage_open_node(&m->files, &o, &m->node, ret_error);
}

static void close_files(struct sim_member *m)
{
    node_free(m->node);
    m->node = NULL;
    wal_close(m->files.wal);
    mvcc_close(m->store);
    if (m->data.initial.level > m->closed_to)
        m->closed_to = m->data.initial.level;
    data_dir_close(&m->data);
    m->files = (struct storage){0};
    m->store = NULL;
}

/* A start may fail for a read error, or for corruption that the peers cannot repair. The operator then removes the cause. */
static bool try_start(struct sim_member *m)
{
    raft_term lost_before = damage_lost_term(m);
    struct error error = {0};
    enum status st;

    m->process.log_is_new = false;
    st = open_files(m, &error);
    if (st == ST_OK)
        st = open_node(m, &error);
    m->store = m->files.store;
    if (st == ST_OK)
        st = greeting_open(m, &error);
    if (st == ST_OK)
        return true;
    world_trace(m->world, "%u does not start: %s", m->number, error.text);
    damage_on_refusal(m, lost_before);
    SIM_ASSERT(*error.text && (m->process.read_error_at || (m->damage.count && (m->damage.needs_operator || !storage_can_heal(&m->files)))),
               "unprovoked error: member %u does not start: %s", m->number, error.text);
    close_files(m);
    SIM_COUNT(REFUSED_STARTS, !m->process.read_error_at);
    if (!m->process.read_error_at)
        damage_undo(m);
    m->process.read_error_at = 0;
    return false;
}

void member_start(struct sim_member *m)
{
    struct world *w = m->world;

    if (damage_is_open(m) || m->wiped_in)
        work_set_full(m, false); /* a new WAL needs space */
    m->life++;
    m->process = (struct member_process){.had_full_disk = m->is_full, .mark_fails = m->life % 3 == 0};
    m->process.clock_base_ns = world_between(w, 0, 1000 * NS_PER_S);
    m->process.clock_percent = (unsigned)world_between(w, 90, FASTEST_CLOCK_PERCENT);
    m->process.program = !m->needs_upgrade && world_chance(w, 500) ? m->cluster->old_program : LEVEL_NEXT;
    m->process.read_error_at = !m->cluster->is_faultless && world_chance(w, 30) ? (unsigned)world_between(w, 1, 20) : 0;
    m->limiter = limiter_new(0, CLIENT_NAMES_MAX);
    m->applied_work = (struct applied_work){0};
    m->needs_upgrade = m->has_left = false;
    m->actor->epoch++; /* the start itself may queue events */
    rules_before_start(m);
    while (!try_start(m))
        ;
    m->actor->is_up = true;
    if (m->life % 2)
        m->node->memory.index_bytes = 0; /* a snapshot's index does not fit beside its own */
    world_trace(w, "%u starts with version %u, applied %llu", m->number, m->process.program, NUMBER(mvcc_applied_index(m->store)));
    damage_judge_log(m);
    rules_on_start(m);
    roster_sync(m->roster);
    world_after(w, 0, m->actor, on_tick, m, m->process.tick);
    world_after(w, 0, m->actor, on_publishing_time, m, 0);
    if (!m->is_alone)
        return;
    member_run(m);
    SIM_CHECK(node_members(m->node)->count == 1 && node_members(m->node)->conf.voter_count == 1,
              "membership: member %u has other members after --force-new-cluster", m->number);
    m->cluster->alone_fn(m->cluster->arg, mvcc_revision(m->store));
}

/* ---- crashing ---- */

void member_crash(struct sim_member *m, enum member_end how)
{
    struct world *w = m->world;
    struct disk *volatile left; /* set between two setjmp(3) */

    world_trace(w, "%u crashes (%d), applied %llu", m->number, (int)how, NUMBER(mvcc_applied_index(m->store)));
    SIM_COUNT(CRASHES, 1);
    rules_on_end(m);
    m->cluster->crash_fn(m->cluster->arg, m);
    world_set_up(w, m->number, false);
    if (how == MEMBER_KILLED || how == MEMBER_SYNC_FAILS)
        world_refuse(w, m->number, m->cluster->count);
    m->is_dying = true;
    if (how == MEMBER_POWER_CUT_WRITING && !setjmp(m->on_log_failure)) {
        memory_disk_fail_at(m->disk, (unsigned)world_between(w, 1, 14), EIO);
        wal_step(m->files.wal);
    }
    if (how == MEMBER_SYNC_FAILS && !setjmp(m->on_log_failure)) {
        memory_disk_fail_sync(m->disk);
        wal_step(m->files.wal);
        SIM_CHECK(!memory_disk_has_dropped(m->disk), "fail-stop: member %u continues after a failed sync", m->number);
    }
    left = how == MEMBER_KILLED ? memory_disk_after_kill(m->disk) : memory_disk_after_power_cut(m->disk, &w->rng);
    memory_disk_fail_at(m->disk, 0, 0);
    work_end(m, how != MEMBER_KILLED);
    greeting_close(m);
    limiter_free(m->limiter);
    (void)setjmp(m->on_log_failure); /* if the last sync fails, the WAL is closed without it */
    close_files(m);
    unsynced_settle(m->unsynced);
    m->is_dying = false;
    m->disk->ops->free(m->disk);
    m->disk = left;
}

static void empty_disks(struct sim_member *m)
{
    m->disk->ops->free(m->disk);
    m->disk = memory_disk_new();
    m->is_full = false;
    temp_dir_remove(m->dir);
    unsynced_forget(m->unsynced);
}

void member_wipe(struct sim_member *m)
{
    world_trace(m->world, "%u loses all its data", m->number);
    empty_disks(m);
    m->commit_mark = m->flushed_commit_mark = (struct commit_mark){0};
    m->watch.acknowledged = m->closed_to = 0;
    m->wiped_in = m->life;
    for (unsigned i = 0; i < m->cluster->count; i++)
        m->cluster->members[i].met_by[m->number] = false;
    core_rules_on_wiped(&m->cluster->rules.core, m->number);
}

void member_revert(struct sim_member *m, struct disk *wal, struct commit_mark mark)
{
    world_trace(m->world, "%u is reverted", m->number);
    INVARIANT(m->watch.checkpoint <= mark.index);
    m->disk->ops->free(m->disk);
    m->disk = wal;
    m->commit_mark = m->flushed_commit_mark = mark;
    m->watch.acknowledged = 0;
    m->is_reverted = true;
    core_rules_on_wiped(&m->cluster->rules.core, m->number);
}

/* ---- the cluster ---- */

/* The new machine has the options and the clock of the old one. */
static void replace_machine(struct sim_member *m)
{
    struct sim_member fresh = {.cluster = m->cluster,
                               .world = m->world,
                               .actor = m->actor,
                               .number = m->number,
                               .life = m->life,
                               .unsynced = m->unsynced,
                               .disk = m->disk,
                               .snapshot_count = m->snapshot_count,
                               .snapshot_catchup = m->snapshot_catchup,
                               .memory_bytes = m->memory_bytes,
                               .command_memory_bytes = m->command_memory_bytes,
                               .is_tiebreaker = m->is_tiebreaker,
                               .wall_offset_ns = m->wall_offset_ns};

    memcpy(fresh.dir, m->dir, sizeof fresh.dir);
    *m = fresh;
    empty_disks(m);
}

void cluster_lose(struct cluster *c)
{
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        if (m->node)
            member_crash(m, MEMBER_KILLED);
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        replace_machine(m);
    world_drop_messages(c->world);
}

struct sim_member *cluster_newest(struct cluster *c)
{
    struct sim_member *newest = NULL;

    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        if (m->actor->is_up && (!newest || mvcc_applied_index(m->store) > mvcc_applied_index(newest->store)))
            newest = m;
    return newest;
}

struct sim_member *cluster_leader(struct cluster *c, unsigned from)
{
    for (unsigned i = 0; i < c->count; i++) {
        struct sim_member *m = &c->members[(from + i) % c->count];
        if (m->actor->is_up && m->node->raft->role == RAFT_LEADER)
            return m;
    }
    return NULL;
}

struct sim_member *cluster_draw(struct cluster *c)
{
    return &c->members[rng_below(&c->world->rng, c->count)];
}

bool member_is_in(const struct sim_member *m)
{
    const struct sim_member *newest = cluster_newest(m->cluster);

    return newest && members_look_up(node_members(newest->node), m->number + 1);
}

void cluster_init(struct cluster *c, struct world *w, unsigned founders, unsigned spares, const char *dir)
{
    char url[40], *urls[] = {url};

    *c = (struct cluster){.world = w, .count = founders + spares, .founders = founders, .id = SIM_CLUSTER_ID, .history.notes.last = 1};
    rules_init(c);
    w->deliver_fn = on_message;
    w->deliver_arg = c;
    for (unsigned i = 0; i < c->count; i++) {
        struct sim_member *m = &c->members[i];
        snprintf(url, sizeof url, "http://a.member:%u", i + 1);
        INVARIANT(i >= founders || members_add(&c->initial, i + 1, "", urls, 1) == ST_OK);
        *m = (struct sim_member){.cluster = c, .world = w, .actor = &w->nodes[i], .number = i, .disk = memory_disk_new()};
        snprintf(m->dir, sizeof m->dir, "%s/%u", dir, i);
        temp_dir_remove(m->dir);
        m->unsynced = unsynced_new(m->dir);
    }
}

void cluster_fini(struct cluster *c)
{
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        if (m->node)
            member_crash(m, MEMBER_KILLED);
    for (struct sim_member *m = c->members; m < c->members + c->count; m++) {
        m->disk->ops->free(m->disk);
        unsynced_free(m->unsynced);
        temp_dir_remove(m->dir);
    }
    lines_stop(c);
    members_fini(&c->initial);
    rules_fini(&c->rules);
    history_fini(&c->history);
}
