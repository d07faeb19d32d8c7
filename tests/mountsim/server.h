/* SPDX-License-Identifier: Apache-2.0 */
/* One member of the simulator's store, with raftd's own node, state machine and API. It lives until the seed's process ends. */
#ifndef TESTS_MOUNTSIM_SERVER_H
#define TESTS_MOUNTSIM_SERVER_H

#include "net/grpc/grpc_client.h"
#include "net/grpc/grpc_server.h"
#include "tests/fuzz/member.h"

#define SERVER_TICK_NS (100 * NS_PER_MS)
#define LEADER_ID 1u
#define REPLICA_ID 2u

struct server_options {
    struct loop *loop;
    const char *dir;   /* an empty one */
    struct disk *disk; /* the member applies the log that it finds there */
    uint64_t cluster_id, member_id;
    bool has_replica; /* the cluster has one */
    unsigned port;    /* a connection to it must lead to server_accept() */
};

struct server {
    struct fuzz_member member;
    struct server_options options;
    struct api *api;
    struct grpc_server *listener;
    struct grpc_channel *channel; /* to this member */
    struct mvcc_seal *seal;       /* a flush that a compaction has begun, or NULL */
    struct buf outbox;            /* frames for the other member */
};

struct server *server_new(const struct server_options *o);
/* Returns the client's end of a new connection. */
int server_accept(struct server *s);
/* Lets the member do its pending work, but does not run the loop. */
void server_run(struct server *s);
/* Passes the messages of one member to the other. Returns false if there were none. */
bool server_pass_messages(struct server *from, struct server *to);

#endif
