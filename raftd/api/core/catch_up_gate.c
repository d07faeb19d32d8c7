/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/catch_up_gate.h"

#include "raftd/api/core/method.h"

static void on_resume_calls(void *arg)
{
    struct api *a = arg;

    if (a->catch_up_gate.state == GATE_HOLDING)
        a->catch_up_gate.state = GATE_REJECTING;
    grpc_server_resume(a->server);
}

/* The node may be running, so paused calls resume from the timer. */
void catch_up_gate_update(struct api *a)
{
    struct catch_up_gate *g = &a->catch_up_gate;

    if (g->state == GATE_OPEN || !node_has_caught_up(a->node))
        return;
    if (g->state == GATE_HOLDING)
        loop_timer_set(a->loop, &g->resume_calls, loop_now_ns(a->loop));
    g->state = GATE_OPEN;
}

/* All clients take ST_NO_LEADER for a call that had no effect, and that another member may serve. */
enum status catch_up_gate_admit(struct api *a, struct grpc_call *call)
{
    struct catch_up_gate *g = &a->catch_up_gate;

    catch_up_gate_update(a);
    if (g->state == GATE_OPEN || api_method_of(call)->flags & METHOD_WITHOUT_STATE)
        return ST_OK;
    if (g->state == GATE_REJECTING)
        return ST_NO_LEADER;
    if (g->state == GATE_CLOSED)
        loop_timer_set(a->loop, &g->resume_calls, loop_now_ns(a->loop) + node_request_timeout_ns(a->node));
    g->state = GATE_HOLDING;
    return grpc_call_pause(call) ? ST_OK : ST_STOPPED;
}

void catch_up_gate_init(struct api *a)
{
    loop_timer_init(&a->catch_up_gate.resume_calls, on_resume_calls, a);
}

void catch_up_gate_fini(struct api *a)
{
    loop_timer_cancel(a->loop, &a->catch_up_gate.resume_calls);
}
