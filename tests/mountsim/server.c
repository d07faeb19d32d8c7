/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/server.h"

#include <stdio.h>
#include <sys/socket.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "raftd/api/api.h"
#include "raftd/peer/frame.h"
#include "tests/mountsim/world.h"

/* The node's callbacks get the member, which is the first field of its server. */

static void on_applied(void *arg)
{
    struct server *s = arg;

    if (s->api)
        api_on_applied(s->api);
}

static void on_members(void *arg)
{
    struct server *s = arg;

    if (s->api)
        api_on_members(s->api);
}

static void on_seal(void *arg, struct mvcc_seal *seal)
{
    struct server *s = arg;

    s->seal = seal;
}

static void on_send(void *arg, const struct raft_message *m)
{
    struct server *s = arg;

    frame_append_message(&s->outbox, m);
}

static void configure(void *arg, struct node_options *o)
{
    static const struct raft_conf conf = {.voters = {LEADER_ID}, .voter_count = 1, .learners = {REPLICA_ID}, .learner_count = 1};
    struct server *s = arg;

    o->cluster_id = s->options.cluster_id;
    o->member_id = s->options.member_id;
    o->random_seed += o->member_id - LEADER_ID; /* members with one seed choose the same lease IDs */
    o->now_ns = world.now_ns;
    o->tick_ns = SERVER_TICK_NS;
    o->message_bytes_max = RAFT_MESSAGE_BYTES_MAX;
    o->inflight_messages_max = RAFT_INFLIGHT_MESSAGES_MAX;
    o->seal_fn = on_seal;
    o->send_fn = on_send;
    if (!s->options.has_replica)
        return;
    members_insert(&s->member.initial, REPLICA_ID, "two", NULL, 0, &conf);
    members_find(&s->member.initial, REPLICA_ID)->is_replica = true;
}

static void start_listener(struct server *s)
{
    struct grpc_server_options o = {.loop = s->options.loop, .service_arg = s->api, .message_bytes_max = REQUEST_BYTES_MAX, .conns_max = 1};

    o.methods = api_methods(&o.method_count);
    s->listener = grpc_server_new(&o);
    api_set_server(s->api, s->listener);
}

static void open_channel(struct server *s)
{
    struct url url;
    struct grpc_channel_options o = {
        .endpoints = &url, .endpoint_count = 1, .message_bytes_max = REQUEST_BYTES_MAX, .connect_timeout_ns = NS_PER_S};
    struct error error = {0};
    char text[32];

    snprintf(text, sizeof text, "http://127.0.0.1:%u", s->options.port);
    INVARIANT(url_parse(text, &url, &error) == ST_OK);
    o.loop = s->options.loop;
    s->channel = grpc_channel_new(&o);
}

struct server *server_new(const struct server_options *o)
{
    struct server *s = mem_zero(sizeof *s);

    s->options = *o;
    s->member.events = (struct member_events){.applied_fn = on_applied, .members_fn = on_members, .configure_fn = configure, .arg = s};
    fuzz_member_open(&s->member, o->disk, o->dir);
    s->api = api_new(o->loop, s->member.node);
    api_on_leader(s->api, LEADER_ID);
    start_listener(s);
    open_channel(s);
    return s;
}

int server_accept(struct server *s)
{
    int fds[2];

    INVARIANT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) == 0);
    grpc_server_accept(s->listener, fds[1], NULL);
    return fds[0];
}

void server_run(struct server *s)
{
    struct mvcc_seal *seal = TAKE(s->seal);
    struct error error = {0};

    if (seal)
        node_on_seal_written(s->member.node, seal, mvcc_seal_write(seal, &error), &error);
    s->member.clock = world.now_ns > s->member.clock ? world.now_ns : s->member.clock;
    fuzz_member_run(&s->member);
}

bool server_pass_messages(struct server *from, struct server *to)
{
    CLEANUP(buf_fini) struct buf frames = TAKE(from->outbox);
    size_t len;

    for (struct slice rest = buf_slice(&frames); rest.len; rest = slice_behind(rest, len)) {
        struct raft_message m;
        struct slice payload;

        INVARIANT(frame_next(rest, PEER_FRAME_BYTES_MAX, &payload, &len) == ST_OK && frame_decode_message(payload, &m) == ST_OK);
        node_step(to->member.node, &m);
        frame_free_message(&m);
    }
    return buf_len(&frames) > 0;
}
