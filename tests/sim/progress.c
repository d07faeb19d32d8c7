/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The progress check. All faults end, and the cluster has to reach a list of goals before one deadline. A client retries its requests, and
 * the operator keeps repairing (operator.c). No single request has to succeed, and no goal has a time limit of its own.
 */
#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "raftd/node/compaction/kept_hashes.h"
#include "raftd/node/internal.h"
#include "tests/sim/run.h"
#include "tests/sim/tree_model.h"
#include "tests/sim/work.h"

#define PROGRESS_TICKS 4000 /* enough for long snapshots in tiny chunks */
#define FILLING_WRITES 200  /* more than fit on a full disk, if the member stores them */
#define CLOCK_ERROR_NS (10 * NS_PER_S)
#define DIVERGENCE_TICKS 20 /* after which a checkpoint in progress can no longer undo it */

/* A goal returns whether a running member has reached it. If not, it may send a request. */
typedef bool (*goal_fn)(struct run *run, struct sim_member *m);

static void print_members(const struct cluster *c)
{
    for (const struct sim_member *m = c->members; m < c->members + c->count; m++) {
        struct raft_status st = {0};
        if (m->node)
            node_get_raft_status(m->node, &st);
        world_trace(m->world, "%u: %s%s, leader %d, term %llu, log %llu..%llu, commit %llu, applied %llu, %u storage jobs%s%s", m->number,
                    m->node ? "up" : "down", member_is_in(m) ? "" : ", no member", (int)st.leader - 1, NUMBER(st.hard.term),
                    NUMBER(st.first), NUMBER(st.last), NUMBER(st.hard.commit), NUMBER(st.applied), m->work_count,
                    st.recovering ? ", recovering" : "", damage_is_open(m) ? ", corrupt" : "");
    }
}

static void wait_a_tick(struct run *run, const struct sim_member *m, const char *goal)
{
    if (run->world.now_ns >= run->deadline_ns) {
        print_members(&run->cluster);
        sim_fail("progress: member %u does not %s", m->number, goal);
    }
    world_run(&run->world, run->world.tick_ns);
}

void progress_await(struct run *run, goal_fn is_reached, const char *goal)
{
    struct cluster *c = &run->cluster;

    for (;;) {
        const struct sim_member *late = cluster_newest(c) ? NULL : c->members;
        for (struct sim_member *m = c->members; m < c->members + c->count; m++)
            if (member_is_in(m) && !(member_is_awake(m) && is_reached(run, m)))
                late = m;
        if (!late)
            return;
        wait_a_tick(run, late, goal);
    }
}

/* Retries an operation until it ends with that status, or the member is removed. */
static void request(struct run *run, struct sim_member *m, enum op_kind kind, enum status expected, const char *goal)
{
    struct client *c = &run->clients[0];
    bool is_sent = false;

    while (c->waiting || !is_sent || c->status != expected) {
        if (!c->waiting && cluster_newest(&run->cluster) && !member_is_in(m))
            return;
        if (!c->waiting && member_is_awake(m)) {
            client_begin(c, m, kind);
            is_sent = true;
        }
        wait_a_tick(run, m, goal);
    }
}

/* ---- goals ---- */

static bool is_repaired(struct run *run, struct sim_member *m)
{
    if (damage_is_open(m) && !m->node->options.scrub_ns) /* a flawed checkpoint is replaced only after the next one */
        m->node->options.scrub_ns = 50 * run->world.tick_ns;
    return !damage_is_open(m) && !m->wiped_in;
}

static bool has_responded(struct run *run, struct sim_member *m)
{
    bool waits = false;

    for (unsigned i = 0; i < CLIENTS; i++)
        waits |= run->clients[i].waiting || run->holders[i % HOLDERS].waiting || run->publishers[i % PUBLISHERS].waiting;
    (void)m;
    return !waits;
}

/* With three or more clocks, one wrong clock does not show in the times of writes. */
static bool has_right_time(const struct sim_member *m)
{
    const struct members *table = m->node ? node_members(m->node) : NULL;

    return !table || table->count - members_replica_count(table) < 3 || llabs(m->watch.time_error_ns) < CLOCK_ERROR_NS;
}

static void write_and_read(struct run *run, struct sim_member *m)
{
    request(run, m, OP_PUT, ST_OK, "write");
    while (member_is_in(m) && !has_right_time(m))
        request(run, m, OP_PUT, ST_OK, "write with the right time");
    request(run, m, OP_READ, ST_OK, "read");
}

static void back_up(struct run *run, struct sim_member *m)
{
    struct saver *s = &run->savers[m->number];

    for (s->has_confirmed = false; member_is_in(m) && !s->has_confirmed;) {
        saver_start(run, m, false);
        wait_a_tick(run, m, "save a backup");
    }
}

/* A voter accepts writes while the disk of a replica is full, up to one after the replica has reported that. */
static void write_without_replica(struct run *run)
{
    struct cluster *c = &run->cluster;
    const struct members *table = node_members(cluster_newest(c)->node);
    struct sim_member *replica = NULL, *voter = NULL;
    bool is_short = false;

    for (const struct member *row = table->list; row < table->list + table->count; row++)
        if (row->is_replica)
            replica = &c->members[row->id - 1];
        else if (!members_is_learner(table, row->id))
            voter = &c->members[row->id - 1];
    if (!replica || !voter || world_chance(&run->world, 700)) /* it takes many writes */
        return;
    work_set_full(replica, true);
    for (unsigned i = 0; i < FILLING_WRITES && !is_short; i++) {
        is_short = replica->watch.is_short;
        request(run, voter, OP_PUT, ST_OK, "write while the disk of a replica is full");
    }
    work_set_full(replica, false);
}

static bool is_upgraded(struct run *run, struct sim_member *m)
{
    (void)run;
    if (m->process.program < LEVEL_NEXT) {
        member_crash(m, MEMBER_KILLED);
        member_start(m);
    } else if (version_is_held(node_members(m->node))) {
        operator_hold_version(m, false);
    }
    return m->node && node_members(m->node)->level == LEVEL_NEXT;
}

static bool has_no_leases(struct run *run, struct sim_member *m)
{
    const struct history *h = &run->cluster.history;

    return !leases_count(node_leases(m->node)) && !tree_at(h, h->notes.last).revs[TREE_PENDING];
}

/* Sets all wall clocks, and leaves that of one member wrong by `error_ns`. */
static void set_clocks(struct cluster *c, int64_t offset_ns, int64_t error_ns)
{
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        m->wall_offset_ns = offset_ns;
    cluster_draw(c)->wall_offset_ns += error_ns;
}

/* The leader has to admit a forwarded commit. The leases have ended, so applying it finds no chunks. */
static void commit_through(struct run *run, struct sim_member *m)
{
    struct publisher *p = &run->publishers[0];

    for (p->status = ST_TIMEOUT; p->plan && member_is_in(m) && p->status != ST_LEASE_NOT_FOUND;) {
        if (!p->waiting && member_is_awake(m))
            publisher_discard(p, m);
        wait_a_tick(run, m, "get a commit applied");
    }
}

static unsigned count_segment_files(const struct sim_member *m)
{
    char path[STORE_PATH_BYTES];
    unsigned count = 0;
    DIR *dir;

    store_dir_name(&m->files.store_dir, m->files.store_dir.generation, path);
    dir = opendir(path);
    INVARIANT(dir);
    for (const struct dirent *e; (e = readdir(dir));)
        count += strstr(e->d_name, ".tdb") != NULL;
    closedir(dir);
    return count;
}

/* Only voters and learners compact for their own space. The quota counts the segments in use, so no others may be left. */
static bool has_space(struct run *run, struct sim_member *m)
{
    struct mvcc_stats stats;

    mvcc_get_stats(m->store, &stats);
    return !node_has_alarm(m->node, ALARM_NO_SPACE) && count_segment_files(m) <= stats.segments &&
           (!run->cluster.options.quota_bytes || node_is_replica(m->node) ||
            stats.disk_bytes + stats.memtable_bytes <= run->cluster.options.quota_bytes);
}

/* The manual promises a quarter of the smallest voter's memory. */
static bool budget_follows_voters(struct run *run, struct sim_member *m)
{
    uint64_t smallest = UINT64_MAX;

    for (const struct sim_member *other = run->cluster.members; other < run->cluster.members + run->cluster.count; other++)
        if (other->memory_bytes < smallest && member_is_in(other) && !members_is_learner(node_members(m->node), other->number + 1))
            smallest = other->memory_bytes;
    return !m->memory_bytes || m->command_memory_bytes || node_command_memory(m->node) == smallest / 4;
}

/* An old program drops the fields of the member table that it does not know, until their members publish them again. */
static bool has_converged(struct run *run, struct sim_member *m)
{
    const struct sim_member *both[] = {m, cluster_newest(&run->cluster)};
    struct buf tables[2] = {{0}};
    bool is_equal;

    if (mvcc_applied_index(m->store) != run->cluster.rules.core.last || raft_log_last(&m->node->raft->log) != run->cluster.rules.core.last)
        return false;
    for (unsigned i = 0; i < 2; i++)
        members_encode(node_members(both[i]->node), &tables[i]);
    is_equal = slice_equal(buf_slice(&tables[0]), buf_slice(&tables[1]));
    buf_fini(&tables[0]);
    buf_fini(&tables[1]);
    return is_equal && is_repaired(run, m);
}

/* A start decides by these two files whether the member can repair itself, and whether that needs a new term. */
static bool has_recorded_role(struct run *run, struct sim_member *m)
{
    (void)run;
    return m->data.is_replica == node_is_replica(m->node) && !m->data.voters.is_unsaved &&
           m->data.voters.count == node_members(m->node)->conf.voter_count;
}

/* ---- what only a converged cluster shows ---- */

static void compare_hashes(const struct sim_member *m, const struct sim_member *other)
{
    const struct kept_hash *kept = other->node->kept_hashes->list;
    uint32_t hashes[2];

    SIM_CHECK(mvcc_hash(m->store, 0, &hashes[0]) == ST_OK && mvcc_hash(other->store, 0, &hashes[1]) == ST_OK && hashes[0] == hashes[1],
              "equal state: members %u and %u end with different hashes", m->number, other->number);
    for (unsigned i = 0; i < KEPT_HASHES_MAX; i++) {
        struct mvcc_hasher h;
        mvcc_rev compact_rev;
        if (node_kept_hash(m->node, kept[i].hasher.rev, &h, &compact_rev) && mvcc_hash_is_done(&h) && mvcc_hash_is_done(&kept[i].hasher))
            SIM_CHECK(h.crc == kept[i].hasher.crc && compact_rev == kept[i].compact_rev,
                      "equal state: members %u and %u keep different hashes of revision %lld", m->number, other->number, (long long)h.rev);
    }
}

static void check_final_state(struct cluster *c)
{
    const struct sim_member *newest = cluster_newest(c);

    history_check(&c->history);
    tree_check_no_chunks(&c->history);
    for (struct sim_member *m = c->members; m < c->members + c->count; m++) {
        if (!member_is_in(m))
            continue;
        if (m != newest)
            compare_hashes(m, newest);
        history_check_store(&c->history, m->store);
        tree_check_read(m);
    }
}

/* ---- divergence: a last fault, for members that compare their hashes. It comes last because nothing repairs it. ---- */

static uint8_t *last_byte_of(const struct sim_member *m, unsigned key)
{
    char name[8];
    struct mvcc_kv kv;

    INVARIANT(mvcc_get(m->store, slice_of(name, sim_key(key, name)), 0, true, &kv) == ST_OK);
    return (uint8_t *)(uintptr_t)kv.value.data + kv.value.len - 1;
}

/* Flips a bit of a new value in memory. Returns false if a checkpoint has replaced that record by a sound one. */
static bool diverge(struct run *run, struct sim_member *m)
{
    unsigned key;
    uint8_t flipped;

    request(run, m, OP_PUT, ST_OK, "write");
    key = run->cluster.history.ops[run->clients[0].op].key;
    run->cluster.rules.diverged = m;
    flipped = *last_byte_of(m, key) ^= 0x10;
    world_trace(m->world, "%u diverges in key %u", m->number, key);
    world_run(m->world, DIVERGENCE_TICKS * m->world->tick_ns);
    return *last_byte_of(m, key) == flipped;
}

static bool has_isolated_diverged(struct run *run, struct sim_member *m)
{
    const struct sim_member *diverged = run->cluster.rules.diverged;
    const struct member *row = members_look_up(node_members(m->node), diverged->number + 1);

    return row && row->corrupt && m->node->raft->leader && m->node->raft->leader != row->id &&
           node_refuses_reads(m->node) == (m == diverged);
}

/* A diverged voter stops all writes, and a diverged replica only its own. */
static void check_divergence(struct run *run)
{
    struct cluster *c = &run->cluster;
    struct sim_member *m = run->is_fleet ? &c->members[c->founders] : cluster_leader(c, 0);
    bool is_replica;

    if (!m || world_chance(&run->world, 300))
        m = cluster_draw(c);
    if (!c->options.corrupt_check_ns || !member_is_in(m))
        return;
    is_replica = node_is_replica(m->node);
    if ((!is_replica && (node_is_learner(m->node) || node_members(m->node)->conf.voter_count < 3)) || !diverge(run, m))
        return;
    SIM_COUNT(DIVERGENCES, 1);
    progress_await(run, has_isolated_diverged, "isolate the diverged member");
    for (struct sim_member *other = c->members; other < c->members + c->count; other++)
        request(run, other, OP_PUT, is_replica && other != m ? ST_OK : ST_CORRUPT_CLUSTER, "heed the CORRUPT alarm");
    history_check(&c->history);
}

void progress_check(struct run *run)
{
    struct cluster *c = &run->cluster;

    world_trace(&run->world, "all faults end");
    run->deadline_ns = run->world.now_ns + PROGRESS_TICKS * run->world.tick_ns;
    run->world.phase.epoch++;
    run->repairs = 1000;
    run->replicas = run->to_add = 0;
    c->is_faultless = true;
    c->clocks_jump = false;
    set_clocks(c, 0, world_between(c->world, -WALL_OFFSET_MAX_NS, WALL_OFFSET_MAX_NS));
    faults_end(run);
    operator_start(run);
    progress_await(run, is_repaired, "get repaired or replaced");
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        write_and_read(run, m);
    back_up(run, cluster_draw(c));
    write_without_replica(run);
    progress_await(run, has_responded, "respond to all requests");
    c->old_program = LEVEL_NEXT;
    progress_await(run, is_upgraded, "reach the newest cluster version");
    set_clocks(c, 2 * WALL_OFFSET_MAX_NS, 0); /* after every deadline that a wrong clock has set */
    progress_await(run, has_no_leases, "end all leases and rollbacks");
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        commit_through(run, m);
    if (world_chance(c->world, 250)) {
        latent_strike(run);
        back_up(run, cluster_draw(c));
        request(run, cluster_draw(c), OP_PUT, ST_OK, "write after a scrub and a restart");
    }
    progress_await(run, has_space, "fit into its quota and clear the NOSPACE alarm");
    if (world_chance(c->world, 300)) {
        lease_trials_run(run);
        progress_await(run, is_repaired, "get repaired or replaced after a restart");
    }
    progress_await(run, budget_follows_voters, "size its commands by the smallest voter");
    progress_await(run, has_converged, "converge with the others");
    check_final_state(c);
    progress_await(run, has_recorded_role, "record its role and the number of voters");
    check_divergence(run);
}
