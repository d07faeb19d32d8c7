/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/store.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "tests/mountsim/history.h"
#include "tests/mountsim/server.h"
#include "tests/mountsim/world.h"

#define RUNS_MAX 1000
#define RUNS_PER_TICK 20u /* while the members start */
#define SERVERS_MAX 8u

static struct {
    const char *dir;
    struct loop *loop;
    struct server *servers[SERVERS_MAX]; /* by port, with those that a restore has replaced */
    unsigned server_count;
    struct server *leader, *replica, *chosen;
    struct disk *backup;
    unsigned hold; /* with which the replica lags; NODE_HOLDS_MAX: none */
    int64_t ticked_ns;
    bool is_awake;
    bool is_calling; /* a revision is then that of another client */
} all;

/* ---- running ---- */

void store_wake(void)
{
    all.is_awake = true;
}

static void tick(void)
{
    all.ticked_ns = world.now_ns;
    node_tick(all.leader->member.node, world.now_ns);
    if (all.replica)
        node_tick(all.replica->member.node, world.now_ns);
    store_wake();
}

static void run_members(void)
{
    int64_t rev = mvcc_revision(store_keys());

    server_run(all.leader);
    if (rev != mvcc_revision(store_keys()) || all.leader->seal)
        store_wake();
    if (!all.replica)
        return;
    if (server_pass_messages(all.leader, all.replica))
        store_wake();
    server_run(all.replica);
    if (server_pass_messages(all.replica, all.leader))
        store_wake();
}

void store_run(void)
{
    if (world.now_ns - all.ticked_ns >= SERVER_TICK_NS)
        tick();
    for (unsigned runs = 0; TAKE(all.is_awake); runs++) {
        INVARIANT(runs < RUNS_MAX);
        loop_run_once(all.loop, 0);
        run_members();
        loop_run_once(all.loop, 0); /* sends what the members have answered */
        history_record(store_keys(), all.is_calling);
    }
}

static void on_response(void *arg, enum status st, struct slice message, struct slice text)
{
    (void)arg, (void)message, (void)text;
    if (st != ST_OK && st != ST_COMPACTED)
        world_alarm("simulator: the store has rejected another client's request: %s", status_text(st));
    all.is_calling = false;
}

void store_call_now(const char *path, struct slice request)
{
    all.is_calling = true;
    grpc_unary(all.leader->channel, path, request, INT64_MAX, on_response, NULL);
    for (unsigned runs = 0; all.is_calling; runs++) {
        INVARIANT(runs < RUNS_MAX);
        store_wake();
        store_run();
    }
    world.activity++;
}

/* ---- members ---- */

/* The next server keeps the result. */
static const char *name_next_directory(void)
{
    struct buf dir = {0};

    buf_printf(&dir, "%s/store-%u", all.dir, all.server_count);
    return buf_text(&dir);
}

static struct server *add_server(uint64_t cluster_id, uint64_t member_id, struct disk *disk)
{
    struct server_options o = {.loop = all.loop, .disk = disk, .cluster_id = cluster_id, .member_id = member_id};

    INVARIANT(all.server_count < SERVERS_MAX);
    o.dir = name_next_directory();
    o.has_replica = world.plan.has_replica;
    o.port = STORE_FIRST_PORT + all.server_count;
    return all.servers[all.server_count++] = server_new(&o);
}

static void on_published(void *arg, enum status st, struct slice response)
{
    (void)arg, (void)response;
    INVARIANT(st == ST_OK);
}

static void publish(struct server *s)
{
    const struct member *self = members_look_up(&s->member.initial, s->options.member_id);

    INVARIANT(node_publish(s->member.node, self, INT64_MAX, on_published, NULL) == ST_OK);
}

static bool is_ready(const struct server *s)
{
    return !s || (node_members(s->member.node)->level == LEVEL_NOW && node_has_caught_up(s->member.node) &&
                  !node_has_pending_work(s->member.node));
}

/* A member serves its clients once it has published itself, and knows all requests once the cluster's version is raised. */
static void await_members(void)
{
    for (unsigned runs = 0; !is_ready(all.leader) || !is_ready(all.replica); runs++) {
        INVARIANT(runs < RUNS_MAX);
        if (runs % RUNS_PER_TICK == RUNS_PER_TICK - 1) {
            world.now_ns += SERVER_TICK_NS;
            tick();
        }
        run_members();
    }
    all.chosen = all.leader;
    store_wake();
}

void store_start(const char *dir)
{
    all.dir = dir;
    all.loop = loop_new();
    all.hold = NODE_HOLDS_MAX;
    all.leader = add_server(1, LEADER_ID, memory_disk_new());
    publish(all.leader);
    if (world.plan.has_replica) {
        all.replica = add_server(1, REPLICA_ID, memory_disk_new());
        publish(all.replica);
    }
    await_members();
}

struct loop *store_loop(void)
{
    return all.loop;
}

struct grpc_channel *store_channel(void)
{
    return all.chosen->channel;
}

struct mvcc *store_keys(void)
{
    return all.leader->member.store;
}

int store_connect(unsigned port)
{
    return server_accept(all.servers[port - STORE_FIRST_PORT]);
}

/* ---- faults ---- */

void store_draw_member(void)
{
    if (!all.replica)
        return;
    all.chosen = draw_chance(60) ? all.replica : all.leader;
    TRACE("the link leads to the %s", all.chosen == all.leader ? "leader" : "replica");
}

bool store_serves_old_revisions(void)
{
    return all.chosen == all.replica && store_is_lagging();
}

bool store_is_lagging(void)
{
    return all.hold != NODE_HOLDS_MAX;
}

void store_set_lagging(bool is_lagging)
{
    struct node_activity a;

    if (!all.replica || is_lagging == store_is_lagging())
        return;
    TRACE("the replica %s", is_lagging ? "lags" : "catches up");
    node_get_activity(all.replica->member.node, &a);
    if (is_lagging) {
        all.hold = node_pause_applying(all.replica->member.node, a.applied_index + 1);
        return;
    }
    node_resume_applying(all.replica->member.node, all.hold);
    all.hold = NODE_HOLDS_MAX;
    store_wake();
}

static void copy_file(DIR *from, DIR *to, const char *name)
{
    CLEANUP(close_cleanup) int in = openat(dirfd(from), name, O_RDONLY), out = openat(dirfd(to), name, O_WRONLY | O_CREAT, 0600);

    INVARIANT(sendfile(out, in, NULL, INT32_MAX) >= 0);
}

void store_back_up(void)
{
    const char *dir = name_next_directory();
    DIR *from = opendir(all.leader->options.dir), *to = mkdir(dir, 0700) == 0 ? opendir(dir) : NULL;

    TRACE("a backup is taken");
    INVARIANT(from && to);
    for (const struct dirent *e; (e = readdir(from));)
        if (*e->d_name != '.')
            copy_file(from, to, e->d_name);
    closedir(from);
    closedir(to);
    history_note_backup();
    all.backup = memory_disk_after_kill(all.leader->options.disk);
}

void store_restore(bool keeps_cluster_id)
{
    TRACE("the backup is restored, with %s cluster ID", keeps_cluster_id ? "the same" : "another");
    INVARIANT(!all.replica);
    all.leader = add_server(all.leader->options.cluster_id + !keeps_cluster_id, LEADER_ID, TAKE(all.backup));
    await_members();
    history_record_restore(store_keys());
}
