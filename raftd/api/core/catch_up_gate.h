/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps calls from a member that has never caught up. Such a member knows neither the users nor the keys, so it would admit anyone and
 * answer from an empty store. A new member usually catches up within moments, so calls wait for it at first, and fail only later.
 */
#ifndef RAFTD_API_CORE_CATCH_UP_GATE_H
#define RAFTD_API_CORE_CATCH_UP_GATE_H

#include "net/event/loop.h"
#include "net/grpc/grpc_server.h"

struct api;

struct catch_up_gate {
    enum { GATE_CLOSED, GATE_HOLDING, GATE_REJECTING, GATE_OPEN } state;
    struct loop_timer resume_calls;
};

void catch_up_gate_init(struct api *a);
void catch_up_gate_fini(struct api *a);
/* Checks a call from within on_message. ST_OK: handle it, unless grpc_call_is_paused. Otherwise ST_NO_LEADER or ST_STOPPED. */
enum status catch_up_gate_admit(struct api *a, struct grpc_call *call) MUST_CHECK;
/* Call it when the member table has changed, as it does with each publication. */
void catch_up_gate_update(struct api *a);

#endif
