/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.KV/Compact. With `physical`, the response waits until this member has also reclaimed the space. */
#include <stdlib.h>

#include "common/clock.h"
#include "common/mem.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/services/services.h"

#define POLL_NS (20 * NS_PER_MS)

struct physical_compaction {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    mvcc_rev rev;
    struct loop_timer poll;
};

static void on_cancel(struct api *a, struct api_pending *p)
{
    loop_timer_cancel(a->loop, &((struct physical_compaction *)p)->poll);
    free(p);
}

static void on_poll(void *arg)
{
    struct physical_compaction *c = arg;
    struct api *a = c->api;
    Etcdserverpb__CompactionResponse response = ETCDSERVERPB__COMPACTION_RESPONSE__INIT;

    if (node_is_reclaiming(a->node, c->rev)) {
        loop_timer_set(a->loop, &c->poll, loop_now_ns(a->loop) + POLL_NS);
        return;
    }
    response.header = api_header(a);
    grpc_call_set_data(c->call, NULL);
    api_reply_message(c->call, &response.base);
    free(c);
}

static void wait_until_reclaimed(struct api *a, struct grpc_call *call, struct slice message)
{
    struct physical_compaction *c = mem_alloc(sizeof *c);

    (void)message;
    *c = (struct physical_compaction){.pending = {on_cancel}, .api = a, .call = call, .rev = mvcc_compact_revision(node_store(a->node))};
    grpc_call_set_data(call, c);
    loop_timer_init(&c->poll, on_poll, c);
    loop_timer_set(a->loop, &c->poll, loop_now_ns(a->loop) + POLL_NS);
}

void api_compact(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__CompactionRequest *r = etcdserverpb__compaction_request__unpack(&a->arena.allocator, message.len, message.data);
    bool is_physical = r && r->physical;

    arena_reset(&a->arena);
    if (!r)
        api_fail(call, ST_BAD_MESSAGE);
    else
        api_propose_then(a, call, &(struct proposal){.kind = COMMAND_COMPACT, .payload = message},
                         is_physical ? wait_until_reclaimed : NULL);
}
