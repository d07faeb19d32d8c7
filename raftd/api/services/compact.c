/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.KV/Compact. Who asks for it physically hears when this member has cleared up, too. */
#include <stdlib.h>

#include "common/clock.h"
#include "common/mem.h"
#include "raftd/api/core/context.h"

#define LOOK_NS (20 * NS_PER_MS)

struct clearing {
    struct api_pending pending;
    struct grpc_call *call;
    mvcc_rev rev;
    TAILQ_ENTRY(clearing) link;
};

static void clearing_free(struct api *a, struct clearing *c)
{
    TAILQ_REMOVE(&a->clearings, c, link);
    free(c);
}

static void on_cancel(struct api *a, struct api_pending *p)
{
    clearing_free(a, (struct clearing *)p);
}

static void answer(struct api *a, struct grpc_call *call)
{
    Etcdserverpb__CompactionResponse response;
    Etcdserverpb__ResponseHeader header;

    etcdserverpb__compaction_response__init(&response);
    api_fill_header(a, &header, mvcc_revision(node_store(a->node)));
    response.header = &header;
    api_reply_message(call, &response.base);
}

void api_compact_look(void *arg)
{
    struct api *a = arg;
    struct clearing *c;

    while ((c = TAILQ_FIRST(&a->clearings))) {
        struct grpc_call *call = c->call;
        if (node_clears_up(a->node, c->rev)) {
            loop_timer_set(a->loop, &a->next_look, loop_now_ns(a->loop) + LOOK_NS);
            return;
        }
        grpc_call_set_data(call, NULL);
        clearing_free(a, c);
        answer(a, call);
    }
}

/* It is compacted: the rest is this member's. */
static void wait_until_cleared(struct api *a, struct grpc_call *call, struct slice message)
{
    struct clearing *c = mem_zero(sizeof *c);

    (void)message;
    c->pending.cancel_fn = on_cancel;
    c->call = call;
    c->rev = mvcc_compact_revision(node_store(a->node));
    grpc_call_set_data(call, c);
    TAILQ_INSERT_TAIL(&a->clearings, c, link);
    loop_timer_set(a->loop, &a->next_look, loop_now_ns(a->loop) + LOOK_NS);
}

void api_compact(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__CompactionRequest *r = etcdserverpb__compaction_request__unpack(&a->arena.allocator, message.len, message.data);
    bool is_physical = r && r->physical;

    arena_reset(&a->arena);
    if (!r)
        api_fail(call, ST_BAD_MESSAGE);
    else
        api_propose_then(a, call, &(struct proposal){.kind = COMMAND_COMPACT, .payload = message}, is_physical ? wait_until_cleared : NULL);
}
