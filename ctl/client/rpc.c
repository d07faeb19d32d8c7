/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/rpc.h"

#include <string.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/client/retry.h"
#include "proto/field_numbers.h"
#include "proto/strings.h"
#include "proto/wire.h"

#define READS_AT_ONCE 64
#define REPEATS_MAX 8
#define REPEAT_PAUSE_NS (100 * NS_PER_MS)

static bool has_header(const ProtobufCMessage *m)
{
    const void *header;

    memcpy(&header, (const char *)m + m->descriptor->fields[0].offset, sizeof header);
    return header;
}

/* Returns NULL if the response is invalid. */
static void *decode(const struct rpc_method_row *row, struct slice response, struct arena *arena)
{
    void *message = proto_unpack_masked(row->response, response, arena);

    return message && (row->rule != RPC_HAS_HEADER || has_header(message)) ? message : NULL;
}

enum status rpc_call(struct client *c, enum rpc_method method, struct slice request, struct arena *arena, void *ret_response,
                     struct error *ret_error)
{
    const struct rpc_method_row *row = &rpc_methods[method];
    CLEANUP(buf_fini) struct buf response = {0};
    void *message;
    enum status st;

    st = client_call(c, row->path, request, &response, ret_error);
    if (st == ST_PERMISSION_DENIED && row->rule == RPC_NEEDS_ROOT && !c->scope.len)
        return error_set(ret_error, st, RPC_NEEDS_ROOT_TEXT);
    if (st != ST_OK || !ret_response)
        return st;
    message = decode(row, buf_slice(&response), arena);
    if (!message)
        return error_set(ret_error, ST_BAD_MESSAGE, "cannot decode the response to %s; check that the endpoint is raftd or etcd",
                         row->path);
    memcpy(ret_response, &message, sizeof message);
    return ST_OK;
}

struct batch {
    const struct rpc_method_row *row;
    struct arena *arena;
    size_t pending;
};

struct batch_call {
    struct batch *batch;
    struct rpc_read *read;
};

static void on_batch_response(void *arg, enum status st, struct slice message, struct slice)
{
    struct batch_call *call = arg;

    call->batch->pending--;
    call->read->status = st;
    call->read->response = st == ST_OK ? decode(call->batch->row, message, call->batch->arena) : NULL;
}

static void send_batch(struct client *c, struct batch *b, struct rpc_read *list, size_t count)
{
    struct grpc_timeout timeout = client_timeout(c, clock_monotonic_ns());
    struct batch_call calls[READS_AT_ONCE];

    b->pending = count;
    for (size_t i = 0; i < count; i++) {
        calls[i] = (struct batch_call){b, &list[i]};
        grpc_unary_start(c->channel, UNARY_PLAIN, b->row->path, list[i].request, timeout, on_batch_response, &calls[i]);
    }
    while (b->pending)
        loop_run_once(c->loop, -1);
}

/* A failed request is sent again by itself, which renews the token, changes the member, or explains the failure. */
enum status rpc_read_all(struct client *c, enum rpc_method method, struct rpc_read *list, size_t count, enum status tolerated,
                         struct arena *arena, struct error *ret_error)
{
    struct batch b = {.row = &rpc_methods[method], .arena = arena};

    for (size_t i = 0; i < count; i++) {
        struct rpc_read *r = &list[i];

        if (i % READS_AT_ONCE == 0)
            send_batch(c, &b, r, MIN(count - i, READS_AT_ONCE));
        if (r->response || (r->status != ST_OK && r->status == tolerated))
            continue;
        r->status = rpc_call(c, method, r->request, arena, &r->response, ret_error);
        if (r->status != ST_OK && r->status != tolerated)
            return r->status;
    }
    return ST_OK;
}

enum status rpc_send(struct client *c, enum rpc_method method, struct slice request, struct error *ret_error)
{
    return rpc_call(c, method, request, NULL, NULL, ret_error);
}

/* A store that shows no sign of life gets one more attempt, because each can take the whole timeout. */
bool rpc_should_repeat(struct client *c, enum status st, unsigned *repeats)
{
    bool is_alive = st == ST_TIMEOUT || st == ST_TOO_MANY_REQUESTS || c->quorum == QUORUM_HAS_LEADER;

    if (!status_has_rule(st, RETRY_LATER) || c->quorum == QUORUM_LOST || *repeats >= (is_alive ? REPEATS_MAX : 1))
        return false;
    ++*repeats;
    retry_pause(c->loop, *repeats * REPEAT_PAUSE_NS);
    return true;
}

enum status rpc_revoke_lease(struct client *c, int64_t id, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    struct error ignored;

    wire_int(&request, PB_LEASE_REVOKE_ID, id);
    return rpc_send(c, RPC_LEASE_REVOKE, buf_slice(&request), ret_error ? ret_error : &ignored);
}

enum status rpc_get_status(struct client *c, Etcdserverpb__StatusResponse *ret_status, struct error *ret_error)
{
    const Etcdserverpb__StatusResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(rpc_call(c, RPC_STATUS, slice_of(NULL, 0), &arena, &r, ret_error));
    if (r)
        *ret_status = *r;
    return ST_OK;
}
