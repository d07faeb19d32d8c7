/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Calls with etcd's require-leader metadata ("hasleader: true"). Clients treat "no leader" as final.
 *
 * An etcd follower still names a dead leader for at least an election timeout, so its clients hardly ever see the error after a crash.
 * raftd notices a dead leader at once. To give clients the same result, the handling depends on how long the member has had no leader:
 *
 *     less than one election timeout    new calls are paused until there is a leader
 *     one election timeout or more      new and paused calls fail
 *     three election timeouts           open streams fail too, as in etcd
 *
 * The grpc_server owns a paused call: it applies its limits on buffered requests, and handles deadlines, cancellation and shutdown.
 */
#ifndef RAFTD_API_CORE_REQUIRE_LEADER_H
#define RAFTD_API_CORE_REQUIRE_LEADER_H

#include "net/grpc/grpc_server.h"
#include "net/event/loop.h"

struct api;

enum leader_state { LEADER_KNOWN, LEADER_EXPECTED, LEADER_MISSING };

struct require_leader {
    enum leader_state state;
    struct loop_timer resume_calls, end_streams;
};

void require_leader_init(struct api *a);
void require_leader_fini(struct api *a);

/* Checks a call from within on_message. ST_OK: handle it, unless grpc_call_is_paused. Otherwise ST_NO_LEADER or ST_STOPPED. */
enum status require_leader_admit(struct api *a, struct grpc_call *call) MUST_CHECK;

#endif
