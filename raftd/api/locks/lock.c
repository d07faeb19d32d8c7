/* SPDX-License-Identifier: Apache-2.0 */
/* v3lockpb.Lock. The first waiter in the wait queue holds the lock. */
#include "proto/lock.pb-c.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/locks/wait_queue.h"

static void on_locked(struct waiter *l)
{
    V3lockpb__LockResponse response = V3LOCKPB__LOCK_RESPONSE__INIT;

    response.header = api_header(l->api);
    response.key = proto_bytes_of_buf(&l->key);
    waiter_reply(l, &response.base);
}

void api_lock(struct api *a, struct grpc_call *call, struct slice message)
{
    V3lockpb__LockRequest *r = v3lockpb__lock_request__unpack(&a->arena.allocator, message.len, message.data);
    struct waiter *l;

    if (!r) {
        api_fail(call, ST_BAD_MESSAGE);
        return;
    }
    l = waiter_new(a, call);
    buf_append(&l->name, r->name.data, r->name.len);
    l->lease = r->lease;
    arena_reset(&a->arena);
    waiter_join(l, on_locked, "mutex: session is expired");
}

void api_unlock(struct api *a, struct grpc_call *call, struct slice message)
{
    V3lockpb__UnlockRequest *r = v3lockpb__unlock_request__unpack(&a->arena.allocator, message.len, message.data);
    Etcdserverpb__DeleteRangeRequest delete = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;

    if (!r || !r->key.len) {
        api_fail(call, r ? ST_EMPTY_KEY : ST_BAD_MESSAGE);
    } else {
        delete.key = r->key;
        waiter_propose(waiter_new(a, call), COMMAND_DELETE_RANGE, &delete.base, waiter_finish);
    }
    arena_reset(&a->arena);
}
