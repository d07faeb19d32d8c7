/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/require_leader.h"

#include "raftd/api/core/method.h"

#define STREAM_ELECTION_TIMEOUTS 3 /* etcd's maxNoLeaderCnt */

static bool requires_leader(const struct grpc_call *call)
{
    return slice_equal(grpc_call_metadata(call, "hasleader"), slice_of_text("true"));
}

enum status require_leader_admit(struct api *a, struct grpc_call *call)
{
    if (a->require_leader.state == LEADER_KNOWN || !requires_leader(call))
        return ST_OK;
    if (grpc_call_is_started(call))
        return ST_OK; /* etcd checks a stream only when it is opened */
    if (a->require_leader.state == LEADER_MISSING)
        return ST_NO_LEADER;
    return grpc_call_pause(call) ? ST_OK : ST_STOPPED;
}

static void on_resume_calls(void *arg)
{
    struct api *a = arg;

    if (a->require_leader.state == LEADER_EXPECTED)
        a->require_leader.state = LEADER_MISSING;
    grpc_server_resume(a->server);
}

/* Streams that end by themselves, such as a snapshot, are left to finish. */
static bool is_endless_and_requires_leader(const struct grpc_call *call)
{
    return (api_method_of(call)->flags & (METHOD_STREAMS | METHOD_ENDLESS)) && requires_leader(call);
}

static void on_end_streams(void *arg)
{
    struct api *a = arg;

    grpc_server_end_calls(a->server, is_endless_and_requires_leader, ST_NO_LEADER);
}

/* The node is running when it reports a leader, so paused calls resume from a timer. */
void api_on_leader(struct api *a, uint64_t leader)
{
    struct require_leader *r = &a->require_leader;
    int64_t now_ns = loop_now_ns(a->loop), election_ns = node_election_timeout_ns(a->node);

    if (leader && r->state != LEADER_KNOWN) {
        r->state = LEADER_KNOWN;
        loop_timer_set(a->loop, &r->resume_calls, now_ns);
        loop_timer_cancel(a->loop, &r->end_streams);
    } else if (!leader && r->state == LEADER_KNOWN) {
        r->state = LEADER_EXPECTED;
        loop_timer_set(a->loop, &r->resume_calls, now_ns + election_ns);
        loop_timer_set(a->loop, &r->end_streams, now_ns + STREAM_ELECTION_TIMEOUTS * election_ns);
    }
}

void require_leader_init(struct api *a)
{
    loop_timer_init(&a->require_leader.resume_calls, on_resume_calls, a);
    loop_timer_init(&a->require_leader.end_streams, on_end_streams, a);
}

void require_leader_fini(struct api *a)
{
    loop_timer_cancel(a->loop, &a->require_leader.resume_calls);
    loop_timer_cancel(a->loop, &a->require_leader.end_streams);
}
