/* SPDX-License-Identifier: Apache-2.0 */
/* Life and death of members. */
#include "tests/sim/member.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "mvcc/transfer.h"
#include "raft/snapshot.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/peer/frame.h"
#include "raftd/cluster/roster.h"
#include "raftd/wal/reader.h"
#include "tests/sim/greeting.h"
#include "tests/sim/history.h"
#include "tests/sim/keepers.h"
#include "tests/sim/level.h"
#include "tests/sim/slow_reads.h"
#include "tests/sim/work.h"
#include "tests/sim/write_errors.h"
#include "tests/unit/temp_dir.h"

#define ELECTION_TICKS 8

void sim_trace(const struct member_world *s, const char *format, ...)
{
    va_list args;

    if (!s->trace)
        return;
    printf("%10.3f ms  ", (double)s->world->now_ns / NS_PER_MS);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
}

int64_t member_now(const struct sim_member *m)
{
    return m->clock_base_ns + m->shared->world->now_ns / 100 * m->clock_percent;
}

static int64_t world_time(const struct sim_member *m, int64_t member_ns)
{
    return (member_ns - m->clock_base_ns) / m->clock_percent * 100 + 100;
}

/* ---- the end that it makes itself ---- */

static void on_return(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];

    (void)bytes;
    (void)len;
    if (!m->up && m->life == life && !m->is_gone)
        member_start(m);
}

/* It found damage that others have, or its store cannot be written: it begins anew at once. */
static void ended(struct sim_member *m)
{
    struct world *w = m->shared->world;

    member_crash(m, MEMBER_KILLED);
    world_at(w, w->now_ns + 1, on_return, m->shared, m->number, m->life, NULL, 0);
}

/* In whatever lets a node act: from here, if the node ends its process. */
#define ENDS_HERE(m)           \
    do {                       \
        if (setjmp((m)->on_end)) { \
            ended(m);          \
            return;            \
        }                      \
    } while (0)

/* ---- events ---- */

bool member_is_for(struct sim_member *m, uint64_t life, world_event_fn fn, uint64_t number, const uint8_t *bytes, size_t len)
{
    struct world *w = m->shared->world;

    if (!m->up || (life && life != m->life))
        return false;
    if (m->paused_until_ns <= w->now_ns)
        return true;
    world_at(w, m->paused_until_ns, fn, m->shared, m->number, number, bytes, len);
    return false;
}

static void on_log_news(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];

    if (!member_is_for(m, life, on_log_news, life, bytes, len))
        return;
    ENDS_HERE(m);
    node_on_wal(m->node);
    member_run(m);
}

static void on_log_step(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];
    struct world *w = m->shared->world;

    if (!member_is_for(m, life, on_log_step, life, bytes, len))
        return;
    if (m->disk_stalled_until_ns > w->now_ns) {
        world_at(w, m->disk_stalled_until_ns, on_log_step, m->shared, number, life, NULL, 0);
        return;
    }
    m->log_step_due = false;
    if (m->cuts_writing) {
        member_crash(m, MEMBER_POWER_CUT_WRITING);
        world_at(w, w->now_ns + world_between(w, 0, m->shared->power_off_ns), on_return, m->shared, number, life, NULL, 0);
        return;
    }
    if (!wal_step(m->files.wal))
        return;
    m->shared->log_waits += wal_wants_step(m->files.wal);
    m->is_alone = m->is_alone && !wal_durable(m->files.wal); /* the first batch says so */
    if (world_chance(w, m->shared->late_news)) { /* the loop has other things to do first */
        world_at(w, w->now_ns + world_between(w, 0, 5 * NS_PER_MS), on_log_news, m->shared, number, life, NULL, 0);
        return;
    }
    ENDS_HERE(m);
    node_on_wal(m->node);
    member_run(m);
}

/* What threads of raftd do by themselves. */
static void look_after_files(struct sim_member *m)
{
    keepers_on_tick(m);
    if (m->disk_stalled_until_ns <= m->shared->world->now_ns && world_chance(m->shared->world, 50))
        wal_make_spare(m->files.wal);
}

static void on_tick(void *arg, unsigned number, uint64_t tick, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];
    int64_t next, tick_at;

    if (tick != m->tick || !member_is_for(m, 0, on_tick, tick, bytes, len))
        return;
    look_after_files(m);
    ENDS_HERE(m);
    tick_at = m->node->next_tick_ns;
    next = node_tick(m->node, member_now(m));
    if (m->node->next_tick_ns != tick_at)
        rules_on_tick(m);
    world_at(m->shared->world, world_time(m, next), on_tick, m->shared, m->number, m->tick, NULL, 0);
    member_run(m);
}

void member_wake(struct sim_member *m)
{
    m->paused_until_ns = 0;
    m->tick += WORLD_NODES_MAX; /* unlike all before */
    if (m->up)
        world_at(m->shared->world, 0, on_tick, m->shared, m->number, m->tick, NULL, 0);
}

/* What asks for an election that may never come moves no term. */
static void step(struct sim_member *m, const struct raft_message *message)
{
    struct raft_status before, after;

    node_get_raft_status(m->node, &before);
    core_rules_on_receive(&m->shared->rules.core, m->number, message);
    node_step(m->node, message);
    core_rules_on_stepped(&m->shared->rules.core, m->number, message);
    node_get_raft_status(m->node, &after);
    SIM_CHECK(message->type != RAFT_MSG_PRE_VOTE || before.hard.term == after.hard.term,
              "a pre-vote moves member %u from term %llu to %llu", m->number, (unsigned long long)before.hard.term,
              (unsigned long long)after.hard.term);
}

static void on_message(void *arg, unsigned number, uint64_t from, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];
    struct snapshot_message snapshot;
    struct raft_message message;
    struct slice payload;
    size_t frame_len;

    if (!member_is_for(m, 0, on_message, from, bytes, len))
        return;
    SIM_CHECK(frame_next(slice_of(bytes, len), PEER_FRAME_BYTES_MAX, &payload, &frame_len) == ST_OK && frame_len == len,
              "a frame does not come back as it was");
    if (!greeting_is_heard(m, &m->shared->members[from]))
        return;
    m->has_heard = true;
    core_rules_on_heard(&m->shared->rules.core, number, from + 1);
    ENDS_HERE(m);
    if (frame_kind(payload) == FRAME_SNAPSHOT) {
        SIM_CHECK(frame_decode_snapshot(payload, &snapshot) == ST_OK, "nor what is said about a snapshot");
        node_on_snapshot_message(m->node, &snapshot);
    } else {
        SIM_CHECK(frame_decode_message(payload, &message) == ST_OK, "nor a message");
        if (message.type == RAFT_MSG_PROPOSE && !m->program)
            message.transfer = false; /* older programs know nothing of it */
        step(m, &message);
        frame_free_message(&message);
    }
    member_run(m);
}

static void storage_soon(struct sim_member *m);

static void on_storage_time(void *arg, unsigned number, uint64_t life, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];
    struct member_work work = m->work[0];

    if (!member_is_for(m, life, on_storage_time, life, bytes, len))
        return;
    if (m->storage_stalled_until_ns > m->shared->world->now_ns) {
        world_at(m->shared->world, m->storage_stalled_until_ns, on_storage_time, m->shared, number, life, NULL, 0);
        return;
    }
    work_run(m, &work);
    memmove(m->work, m->work + 1, --m->work_count * sizeof *m->work);
    if (m->work_count)
        storage_soon(m);
    m->shared->seals += work.seal && work.status == ST_OK;
    ENDS_HERE(m);
    if (work.seal)
        node_on_seal_written(m->node, work.seal, work.status, &work.error);
    else if (work.io)
        work.io->done_fn(work.io);
    else
        node_on_job_done(m->node, work.job);
    member_run(m);
}

static void storage_soon(struct sim_member *m)
{
    struct world *w = m->shared->world;

    world_at(w, w->now_ns + world_between(w, NS_PER_MS, (m->work[0].seal ? 200 : 20) * NS_PER_MS), on_storage_time, m->shared,
             m->number, m->life, NULL, 0);
}

void member_add_work(struct sim_member *m, struct member_work work)
{
    SIM_CHECK(m->work_count < MEMBER_WORK_MAX, "member %u asks too much of its storage thread", m->number);
    m->work[m->work_count++] = work;
    if (m->work_count == 1)
        storage_soon(m);
}

static bool connects(const struct sim_member *m, unsigned peer)
{
    const struct world *w = m->shared->world;

    return !w->cut[peer][m->number] && !w->cut[m->number][peer];
}

static void on_unreachable(void *arg, unsigned number, uint64_t peer, const uint8_t *bytes, size_t len)
{
    struct sim_member *m = &((struct member_world *)arg)->members[number];

    if (!member_is_for(m, 0, on_unreachable, peer, bytes, len))
        return;
    ENDS_HERE(m);
    node_on_unreachable(m->node, peer + 1);
    if (!m->shared->members[peer].up && connects(m, (unsigned)peer)) {
        core_rules_on_lost(&m->shared->rules.core, number, peer + 1);
        node_on_member_exited(m->node, peer + 1);
    }
    member_run(m);
}

/* ---- what the node asks for ---- */

static void send_frame(struct sim_member *m, unsigned to, struct buf *frame)
{
    SIM_CHECK(to < m->shared->count, "a message to nobody");
    if (!world_send(m->shared->world, m->number, to, buf_slice(frame)))
        world_at(m->shared->world, 0, on_unreachable, m->shared, m->number, to, NULL, 0);
    buf_fini(frame);
}

static void send_fn(void *arg, const struct raft_message *message)
{
    struct sim_member *m = arg;
    unsigned to = (unsigned)message->to - 1;
    struct buf frame = {0};

    SIM_CHECK(message->from == m->number + 1, "a message of nobody");
    rules_on_send(m, message);
    frame_append_message(&frame, message);
    send_frame(m, to, &frame);
}

static void send_snapshot_fn(void *arg, const struct snapshot_message *message)
{
    struct sim_member *m = arg;
    struct buf frame = {0};

    frame_append_snapshot(&frame, message);
    send_frame(m, (unsigned)message->to - 1, &frame);
}

static void work_fn(void *arg)
{
    (void)arg; /* member_run follows everything */
}

static void seal_fn(void *arg, struct mvcc_seal *seal)
{
    member_add_work(arg, (struct member_work){.seal = seal});
}

static void job_fn(void *arg, struct node_job *job)
{
    member_add_work(arg, (struct member_work){.job = job});
}

static void restored_fn(void *arg, struct mvcc *store)
{
    struct sim_member *m = arg;

    SIM_CHECK(mvcc_applied_index(store) > mvcc_applied_index(m->store) && mvcc_revision(store) >= mvcc_revision(m->store),
              "the store of member %u goes back", m->number);
    m->store = store;
    notes_begin(m);
    m->shared->snapshots++;
    m->installed++;
    sim_trace(m->shared, "%u installs a snapshot of %llu", m->number, (unsigned long long)mvcc_applied_index(store));
}

static void node_fail_fn(void *arg, const char *text)
{
    struct sim_member *m = arg;

    SIM_CHECK(level_excuses_exit(m, text) || m->store_error, "member %u ends itself: %s", m->number, text);
    m->shared->store_errors += m->store_error != 0;
    sim_trace(m->shared, "%u ends itself: %s", m->number, text);
    longjmp(m->on_end, 1);
}

/* One that is paused keeps its connections. */
static int64_t connected_fn(void *arg, uint64_t id)
{
    const struct sim_member *m = arg;
    unsigned i = (unsigned)id - 1;

    return i < m->shared->count && m->shared->members[i].up && connects(m, i) ? 0 : INT64_MAX;
}

static void damaged_fn(void *arg)
{
    struct sim_member *m = arg;
    struct error error;
    enum status st = storage_on_damage(&m->files, m->store, &error);

    SIM_CHECK(damage_is_open(m), "member %u finds damage where there was none: %s", m->number, error.text);
    if (st == ST_OK)
        return;
    SIM_CHECK(st == ST_CORRUPT, "member %u: %s", m->number, error.text);
    sim_trace(m->shared, "%u begins anew: %s", m->number, error.text);
    longjmp(m->on_end, 1);
}

static void on_unreadable(struct sim_member *m, raft_index index)
{
    SIM_CHECK(damage_is_open(m), "member %u cannot read what entry %llu depends on", m->number, (unsigned long long)index);
    sim_trace(m->shared, "%u cannot read what entry %llu depends on", m->number, (unsigned long long)index);
    m->shared->put_off++;
}

static void event_fn(void *arg, const struct node_event *e)
{
    struct sim_member *m = arg;

    if (e->kind == NODE_ROLE_CHANGED && e->status->role == RAFT_LEADER)
        sim_trace(m->shared, "%u leads term %llu", m->number, (unsigned long long)e->status->hard.term);
    else if (e->kind == NODE_LEVEL_RAISED)
        level_check_raised(m, e->level);
    else if (e->kind == NODE_SPACE_IS_SHORT)
        SIM_CHECK(!strstr(e->why, "quota"), "space: member %u refuses writes for history", m->number);
    else if (e->kind == NODE_RECORD_UNREADABLE)
        on_unreadable(m, e->index);
    else if (e->kind == NODE_ROLLBACK_FAILED && strcmp(e->why, status_text(ST_NOT_A_RESTORE)) == 0)
        m->shared->history->unauthorized_rollback = e->rev;
    else if (e->kind == NODE_REWRITE_FAILED)
        SIM_CHECK(damage_is_open(m) || m->is_full || m->met_disk_fault || m->store_error, "member %u cannot clear up: %s", m->number, e->why);
}

static void members_fn(void *arg)
{
    roster_sync(((struct sim_member *)arg)->roster);
}

/* Done about damage, at a start. */
static void tell_fn(void *arg, enum log_level level, const char *what, const char *why)
{
    struct sim_member *m = arg;

    (void)level;
    SIM_CHECK(damage_is_open(m) || m->read_error_at, "member %u finds damage where there was none: %s", m->number, why);
    m->shared->healed_stores += strstr(what, "the store is corrupt") != NULL;
    m->log_is_new |= strstr(what, "does not vote until") != NULL;
    sim_trace(m->shared, "%u: %s: %s", m->number, what, why);
}

static void log_fail_fn(void *arg, const char *text)
{
    struct sim_member *m = arg;

    SIM_CHECK(m->dying, "the log of member %u fails: %s", m->number, text);
    longjmp(m->on_failure, 1);
}

static void wake_fn(void *arg)
{
    (void)arg;
}

static int64_t now_ns_fn(void *arg)
{
    return member_now(arg);
}

static int64_t wall_ns_fn(void *arg)
{
    struct sim_member *m = arg;

    if (m->shared->clocks_jump && world_chance(m->shared->world, 5))
        m->wall_offset_ns = world_between(m->shared->world, -3600 * NS_PER_S, 3600 * NS_PER_S);
    return SIM_WALL_NS + m->shared->world->now_ns + m->wall_offset_ns;
}

/* ---- doing ---- */

/* How long the disk takes; a full one is asked again in a while. */
static int64_t log_step_ns(struct sim_member *m)
{
    struct world *w = m->shared->world;

    if (m->is_full && world_chance(w, 500))
        return m->shared->tick_ns;
    return world_chance(w, m->shared->slow_disk) ? world_between(w, NS_PER_MS, 400 * NS_PER_MS) : world_between(w, 50000, NS_PER_MS);
}

void member_run(struct sim_member *m)
{
    struct world *w = m->shared->world;

    ENDS_HERE(m);
    rules_before_run(m);
    node_run(m->node);
    rules_on_run(m);
    /* As in raftd, the next batch of entries follows at once. A long command waits for the tick, so that other events interleave with it. */
    if (node_has_pending_work(m->node) && !state_is_applying(&m->node->state)) {
        m->tick += WORLD_NODES_MAX;
        world_at(w, w->now_ns, on_tick, m->shared, m->number, m->tick, NULL, 0);
    }
    m->shared->rewrites += m->is_rewriting && !m->node->compaction->is_writing;
    m->is_rewriting = m->node->compaction->is_writing;
    m->met_disk_fault = m->is_rewriting && (m->met_disk_fault || m->is_full);
    if (m->shared->ran_fn)
        m->shared->ran_fn(m->shared->ran_arg, m);
    if (m->log_step_due || !wal_wants_step(m->files.wal))
        return;
    m->log_step_due = true;
    world_at(w, w->now_ns + log_step_ns(m), on_log_step, m->shared, m->number, m->life, NULL, 0);
}

/* ---- starting, as raftd does ---- */

static struct mvcc_options store_options(const struct sim_member *m)
{
    return (struct mvcc_options){
        .memtable_bytes = m->shared->memtable_bytes, .seal_entries = m->shared->seal_entries, .step_bytes = 1};
}

static enum status open_files(struct sim_member *m, struct error *ret_error)
{
    struct member_world *s = m->shared;
    enum status st = data_dir_open(&m->data, m->dir, rng_next(&s->world->rng), ret_error);

    if (st == ST_OK && m->data.is_new)
        st = data_dir_begin(&m->data, SIM_CLUSTER_ID, m->number + 1, &s->initial, ret_error);
    if (st != ST_OK)
        return st;
    m->files = (struct storage){.dir = &m->data,
                                .alone = m->is_alone,
                                .store_options = store_options(m),
                                .wal_options = {.disk = m->disk,
                                                .cluster_id = m->data.cluster_id,
                                                .member_id = m->data.member_id,
                                                .segment_bytes = s->segment_bytes,
                                                .synchronous = true,
                                                .identity_seed = rng_next(&s->world->rng) | 1,
                                                .stepped = true,
                                                .wake_fn = wake_fn,
                                                .fail_fn = log_fail_fn,
                                                .arg = m},
                                .tell_fn = tell_fn,
                                .arg = m};
    memory_disk_fail_at(m->disk, m->read_error_at, EIO);
    st = storage_open(&m->files, ret_error);
    memory_disk_fail_at(m->disk, 0, 0);
    keepers_begin(m);
    return st;
}

static enum status open_node(struct sim_member *m, struct error *ret_error)
{
    struct member_world *s = m->shared;
    unsigned level_min = m->data.initial.level;
    struct node_options o = {.cluster_id = m->data.cluster_id,
                             .member_id = m->data.member_id,
                             .initial = &m->data.initial,
                             .tick_ns = s->tick_ns,
                             .election_ticks = ELECTION_TICKS,
                             .message_bytes_max = s->message_bytes_max,
                             .inflight_messages_max = s->inflight_messages_max,
                             .bounds = s->bounds,
                             .memory_bytes = m->memory_bytes,
                             .command_memory_bytes = m->command_memory_bytes,
                             .random_seed = rng_next(&s->world->rng),
                             .now_ns = member_now(m),
                             .force_new_cluster = m->is_alone,
                             .slice_keys = 1 + (unsigned)world_between(s->world, 0, 20),
                             .apply_turn_bytes = s->message_bytes_max,
                             .limits = KV_LIMITS,
                             .learners_max = 2,
                             .level = m->program < level_min ? level_min : m->program,
                             .level_min = level_min,
                             .corrupt_check_ns = s->corrupt_check_ns,
                             .scrub_ns = s->scrub_ns,
                             .store_options = store_options(m),
                             .retention = s->retention,
                             .quota_bytes = s->quota_bytes,
                             .compacts_under_pressure = s->quota_bytes != 0,
                             .snapshot_count = m->snapshot_count,
                             .snapshot_catchup = m->snapshot_catchup,
                             .window_bytes_max = s->window_bytes_max,
                             .snapshot_chunk_bytes = s->snapshot_chunk_bytes,
                             .space_floor_bytes = 1024,
                             .space_low_bytes = s->space_low_bytes,
                             .send_fn = send_fn,
                             .send_snapshot_fn = send_snapshot_fn,
                             .work_fn = work_fn,
                             .applied_fn = work_fn,
                             .logged_fn = slow_reads_on_logged,
                             .seal_fn = seal_fn,
                             .job_fn = job_fn,
                             .restored_fn = restored_fn,
                             .members_fn = members_fn,
                             .voters_fn = keepers_note_voters,
                             .commit_mark = m->is_alone ? (struct commit_mark){0} : m->commit_mark,
                             .commit_mark_fn = keepers_write_commit_mark,
                             .level_fn = keepers_close_to,
                             .connected_fn = connected_fn,
                             .damaged_fn = damaged_fn,
                             .event_fn = event_fn,
                             .fail_fn = node_fail_fn,
                             .wall_ns_fn = wall_ns_fn,
                             .now_ns_fn = now_ns_fn,
                             .arg = m};
    m->program = o.level; /* the operator sees that the older one is refused */
    return storage_open_node(&m->files, &o, &m->node, ret_error);
}

static void close_files(struct sim_member *m)
{
    node_free(m->node);
    m->node = NULL;
    wal_close(m->files.wal);
    mvcc_close(m->store);
    m->closed_to = m->data.initial.level;
    data_dir_close(&m->data);
    m->files = (struct storage){0};
    m->store = NULL;
}

static enum status open_member(struct sim_member *m, struct error *ret_error)
{
    enum status st;

    m->log_is_new = false;
    m->lost_before = damage_lost_term(m);
    st = open_files(m, ret_error);
    if (st == ST_OK)
        st = open_node(m, ret_error);
    m->store = m->files.store;
    if (st == ST_OK)
        st = greeting_open(m, ret_error);
    return st;
}

/* It did not start, and says why: a disk that cannot be read, or damage that nobody else can heal. Neither is there the next time. */
static void on_refusal(struct sim_member *m, const struct error *error)
{
    sim_trace(m->shared, "%u does not start: %s", m->number, error->text);
    SIM_CHECK(*error->text, "member %u does not start, and says nothing", m->number);
    if (m->read_error_at) {
        m->read_error_at = 0;
        close_files(m);
        return;
    }
    damage_on_refusal(m);
    SIM_CHECK(m->damage.count && (m->damage.needs_operator || !storage_can_heal(&m->files)), "member %u does not start: %s", m->number,
              error->text);
    close_files(m);
    damage_undo(m);
    m->shared->refused_starts++;
}

/* What it knows to be committed, as its disk says now: the rest goes when it goes on alone. */
static raft_index known_commit(struct sim_member *m)
{
    struct wal_state w = {0};
    struct error error;
    raft_index last, commit;

    SIM_CHECK(wal_read(m->disk, SIM_CLUSTER_ID, m->number + 1, &w, &error) == ST_OK, "member %u: %s", m->number, error.text);
    last = w.begin_index + w.entry_count;
    commit = w.hard.commit < last ? w.hard.commit : last;
    wal_state_fini(&w);
    return commit;
}

/* All that is committed, and what removes the others, is applied before anybody asks. */
static void go_on_alone(struct sim_member *m)
{
    member_run(m);
    SIM_CHECK(node_members(m->node)->count == 1 && node_members(m->node)->conf.voter_count == 1,
              "member %u is alone, and knows of %u members", m->number, node_members(m->node)->count);
    sim_trace(m->shared, "%u goes on alone, applied %llu, revision %lld", m->number, (unsigned long long)mvcc_applied_index(m->store),
              (long long)mvcc_revision(m->store));
    m->shared->alone_fn(m->shared->alone_arg, mvcc_revision(m->store));
}

void member_start(struct sim_member *m)
{
    struct member_world *s = m->shared;
    raft_index commit = m->is_alone ? known_commit(m) : 0;
    struct mvcc_checkpoint checkpoint;
    struct error error = {0};

    m->life++;
    m->clock_base_ns = world_between(s->world, 0, 1000 * NS_PER_S); /* another boot */
    m->clock_percent = (unsigned)world_between(s->world, 90, 110);
    m->paused_until_ns = m->disk_stalled_until_ns = m->storage_stalled_until_ns = 0;
    m->log_step_due = m->cuts_writing = m->is_rewriting = m->met_disk_fault = false;
    m->store_error = 0;
    m->program = s->has_old_programs && !m->is_too_old && world_chance(s->world, 500) ? s->old_program : LEVEL_NOW;
    m->is_too_old = false;
    m->read_error_at = world_chance(s->world, 30) ? 1 + (unsigned)rng_below(&s->world->rng, 20) : 0;
    if (damage_is_open(m) || m->is_wiped)
        member_set_full(m, false); /* a new log needs space */
    while (open_member(m, &error) != ST_OK)
        on_refusal(m, &error);
    m->read_error_at = 0;
    damage_judge_log(m);
    m->up = true;
    mvcc_get_checkpoint(m->store, &checkpoint);
    if (m->is_alone)
        rules_on_alone(m, commit > checkpoint.applied_index ? commit : checkpoint.applied_index);
    rules_on_start(m);
    sim_trace(s, "%u starts, applied %llu", m->number, (unsigned long long)mvcc_applied_index(m->store));
    member_wake(m);
    s->old_starts += m->program < LEVEL_NOW;
    level_publish_soon(m, 0);
    if (m->is_alone)
        go_on_alone(m);
}

void member_crash(struct sim_member *m, enum member_end how)
{
    struct member_world *s = m->shared;
    struct disk *volatile left; /* set between two setjmp(3) */

    sim_trace(s, "%u crashes (%d), applied %llu", m->number, (int)how, (unsigned long long)mvcc_applied_index(m->store));
    m->up = false;
    rules_on_end(m);
    s->crashes++;
    if (how == MEMBER_KILLED || how == MEMBER_SYNC_FAILS)
        world_refuse(s->world, m->number, s->count, on_unreachable, s);
    m->dying = true;
    if (how == MEMBER_POWER_CUT_WRITING && !setjmp(m->on_failure)) {
        memory_disk_fail_at(m->disk, 1 + (unsigned)rng_below(&s->world->rng, 14), EIO);
        wal_step(m->files.wal);
    }
    if (how == MEMBER_SYNC_FAILS && !setjmp(m->on_failure)) {
        memory_disk_fail_sync(m->disk);
        wal_step(m->files.wal);
        SIM_CHECK(!memory_disk_has_dropped(m->disk), "fail-stop: member %u goes on after a sync failed", m->number);
    }
    left = how == MEMBER_KILLED ? memory_disk_after_kill(m->disk) : memory_disk_after_power_cut(m->disk, &s->world->rng);
    memory_disk_fail_at(m->disk, 0, 0);
    unsynced_end(m->unsynced, how != MEMBER_KILLED, rng_next(&s->world->rng), work_calls(m));
    work_end(m);
    greeting_close(m);
    (void)setjmp(m->on_failure); /* a sync that fails is the last: then the log is closed without it */
    close_files(m);
    unsynced_settle(m->unsynced);
    m->dying = false;
    m->disk->ops->free(m->disk);
    m->disk = left;
}

void member_wipe(struct sim_member *m)
{
    sim_trace(m->shared, "%u loses all its data", m->number);
    m->disk->ops->free(m->disk);
    m->disk = memory_disk_new();
    m->is_full = false;
    temp_dir_remove(m->dir);
    unsynced_forget(m->unsynced);
    m->is_wiped = true;
    m->commit_mark = (struct commit_mark){0};
    m->wiped_in = m->life;
    for (unsigned i = 0; i < m->shared->count; i++)
        m->shared->members[i].met_by[m->number] = false;
    m->shared->wipes++;
    core_rules_on_wiped(&m->shared->rules.core, m->number);
}

void member_disk_goes_on(struct sim_member *m)
{
    m->disk_stalled_until_ns = 0;
    if (m->up && m->log_step_due)
        world_at(m->shared->world, 0, on_log_step, m->shared, m->number, m->life, NULL, 0);
}

/* ---- all of them ---- */

const struct sim_member *member_newest(const struct member_world *s)
{
    const struct sim_member *newest = NULL;

    for (unsigned i = 0; i < s->count; i++)
        if (s->members[i].up && (!newest || mvcc_applied_index(s->members[i].store) > mvcc_applied_index(newest->store)))
            newest = &s->members[i];
    return newest;
}

bool member_is_in(const struct sim_member *m)
{
    const struct sim_member *newest = member_newest(m->shared);

    return newest && members_look_up(node_members(newest->node), m->number + 1);
}

void member_world_init(struct member_world *s, struct world *w, unsigned founders, unsigned others, const char *dir)
{
    char url[40], *urls[] = {url};

    *s = (struct member_world){.world = w, .count = founders + others, .founders = founders, .tick_ns = 20 * NS_PER_MS,
                               .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .bounds = NODE_BOUNDS,
                               .segment_bytes = SIM_SEGMENT_BYTES,
                               .window_bytes_max = SIZE_MAX, .snapshot_chunk_bytes = 4096};
    rules_init(&s->rules);
    w->deliver_fn = on_message;
    w->deliver_arg = s;
    for (unsigned i = 0; i < s->count; i++) {
        struct sim_member *m = &s->members[i];
        snprintf(url, sizeof url, "http://a.member:%u", i + 1);
        SIM_CHECK(i >= founders || members_add(&s->initial, i + 1, "", urls, 1) == ST_OK, "members");
        m->shared = s;
        m->number = i;
        m->tick = i;
        m->disk = memory_disk_new();
        snprintf(m->dir, sizeof m->dir, "%s/%u", dir, i);
        temp_dir_remove(m->dir);
        m->unsynced = unsynced_new(m->dir);
    }
}

void member_world_fini(struct member_world *s)
{
    for (unsigned i = 0; i < s->count; i++) {
        struct sim_member *m = &s->members[i];
        if (m->up)
            member_crash(m, MEMBER_KILLED);
        m->disk->ops->free(m->disk);
        unsynced_free(m->unsynced);
        temp_dir_remove(m->dir);
    }
    members_fini(&s->initial);
    rules_fini(&s->rules);
}
