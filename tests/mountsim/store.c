/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/store.h"

#include <sys/socket.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "raftd/api/api.h"
#include "tests/fuzz/member.h"
#include "tests/mountsim/history.h"
#include "tests/mountsim/world.h"

#define TICK_NS (100 * NS_PER_MS)
#define RUNS_MAX 1000

static struct {
    struct loop *loop;
    struct fuzz_member member;
    struct api *api;
    struct grpc_server *server;
    struct grpc_channel *channel;
    struct mvcc_seal *seal; /* a flush that a compaction has begun, or NULL */
    int64_t ticked_ns;
    bool is_calling; /* a revision is then that of another client */
} all;

static void on_applied(void *arg)
{
    (void)arg;
    if (all.api)
        api_on_applied(all.api);
}

static void on_members(void *arg)
{
    (void)arg;
    if (all.api)
        api_on_members(all.api);
}

static void on_seal(void *arg, struct mvcc_seal *seal)
{
    (void)arg;
    all.seal = seal;
}

static void configure(void *arg, struct node_options *o)
{
    (void)arg;
    o->tick_ns = TICK_NS;
    o->seal_fn = on_seal;
}

static void start_server(void)
{
    struct grpc_server_options o = {.loop = all.loop, .service_arg = all.api, .message_bytes_max = REQUEST_BYTES_MAX, .conns_max = 1};

    o.methods = api_methods(&o.method_count);
    all.server = grpc_server_new(&o);
    api_set_server(all.api, all.server);
}

void store_start(const char *dir)
{
    struct url url;
    struct grpc_channel_options channel = {
        .endpoints = &url, .endpoint_count = 1, .message_bytes_max = REQUEST_BYTES_MAX, .connect_timeout_ns = NS_PER_S};
    struct error error = {0};

    all.loop = loop_new();
    all.member.events = (struct member_events){.applied_fn = on_applied, .members_fn = on_members, .configure_fn = configure};
    fuzz_member_open(&all.member, memory_disk_new(), dir);
    fuzz_member_upgrade(&all.member);
    all.api = api_new(all.loop, all.member.node);
    api_on_leader(all.api, 1);
    start_server();
    INVARIANT(url_parse("http://127.0.0.1:2", &url, &error) == ST_OK);
    channel.loop = all.loop;
    all.channel = grpc_channel_new(&channel);
}

struct loop *store_loop(void)
{
    return all.loop;
}

struct grpc_channel *store_channel(void)
{
    return all.channel;
}

struct mvcc *store_keys(void)
{
    return all.member.store;
}

int store_connect(void)
{
    int fds[2];

    INVARIANT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) == 0);
    grpc_server_accept(all.server, fds[1], NULL);
    return fds[0];
}

void store_run(void)
{
    struct mvcc_seal *seal = TAKE(all.seal);
    struct error error = {0};

    if (seal)
        node_on_seal_written(all.member.node, seal, mvcc_seal_write(seal, &error), &error);
    loop_run_once(all.loop, 0);
    all.member.clock = world.now_ns > all.member.clock ? world.now_ns : all.member.clock;
    if (world.now_ns - all.ticked_ns >= TICK_NS) {
        all.ticked_ns = world.now_ns;
        node_tick(all.member.node, world.now_ns);
    }
    fuzz_member_run(&all.member);
    history_record(all.member.store, all.is_calling);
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
    grpc_unary(all.channel, path, request, INT64_MAX, on_response, NULL);
    for (unsigned runs = 0; all.is_calling; runs++) {
        INVARIANT(runs < RUNS_MAX);
        store_run();
    }
    world.activity++;
}
