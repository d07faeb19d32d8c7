/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.KV */
#include "proto/nesting.h"
#include "proto/view.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/dispatch/long_range.h"
#include "raftd/api/services/services.h"
#include "raftd/state/kv/kv_commit.h"
#include "raftd/state/kv/kv_move.h"

static const Etcdserverpb__RangeRequest *see_range(struct api *a, struct slice message)
{
    return (const Etcdserverpb__RangeRequest *)proto_view(&etcdserverpb__range_request__descriptor, message, 0, &a->arena);
}

/* Returns true if the call waits until the records of the first batch are in memory. */
static bool defer_for_first_batch(struct api *a, struct grpc_call *call, struct slice message, struct kv_range *x, api_handler *then_fn)
{
    return api_should_prefetch(a) && api_defer_for_prefetch(a, call, message, kv_range_prefetch(x, KV_RANGE_SLICE_KEYS, NULL), then_fn);
}

/* Most reads are one slice, and answered at once. Takes x; then_fn gets the message when it is to be read again. */
static void read_in_slices(struct api *a, struct grpc_call *call, struct slice message, struct kv_range *x, api_handler *then_fn)
{
    enum status st;
    bool is_long, is_txn = x->txn != NULL;

    if (defer_for_first_batch(a, call, message, x, then_fn))
        return;
    st = kv_range_step(x, KV_RANGE_SLICE_KEYS, api_response_buffer(a));
    is_long = st == ST_OK && !kv_range_is_done(x);
    if (st == ST_OK && (api_defer_large_response(a, call, message, then_fn, is_long ? SIZE_MAX : buf_len(&a->answer)) ||
                        (is_long && x->txn && api_defer_long_txn(a, call, message, then_fn)))) {
        kv_range_fini(x);
        return;
    }
    a->counters.txns += is_txn;
    a->counters.ranges += !is_txn;
    if (is_long) {
        api_range_continue(a, call, x);
        return;
    }
    kv_range_fini(x);
    if (st == ST_OK)
        api_reply(call, buf_slice(&a->answer));
    else
        api_fail(call, st);
}

static void answer_range(struct api *a, struct grpc_call *call, struct slice message);

static void read_range(struct api *a, struct grpc_call *call, struct slice message, const Etcdserverpb__RangeRequest *r)
{
    struct kv_header h;
    struct kv_range x;

    node_get_header(a->node, &h);
    kv_range_init(&x, node_store(a->node), &h, r);
    kv_range_skip_older(&x);
    read_in_slices(a, call, message, &x, answer_range);
}

static void answer_range(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__RangeRequest *r = see_range(a, message);

    INVARIANT(r != NULL); /* it was decoded before */
    read_range(a, call, message, r);
    arena_reset(&a->arena);
}

void api_kv_range(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__RangeRequest *r = see_range(a, message);
    enum status st = r ? kv_check_range(r) : ST_BAD_MESSAGE;

    if (r && !r->serializable && node_is_plain_learner(a->node))
        st = ST_NOT_FOR_LEARNER;
    if (st != ST_OK)
        api_fail(call, st);
    else if (!r->serializable)
        api_read(a, call, message, answer_range);
    else if (!api_defer_if_loop_busy(a, call, message, answer_range))
        read_range(a, call, message, r);
    arena_reset(&a->arena);
}

static void answer_range_stream(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__RangeRequest *r = see_range(a, message);
    struct kv_header h;
    struct kv_range x;

    INVARIANT(r != NULL); /* it was decoded before */
    node_get_header(a->node, &h);
    kv_range_init(&x, node_store(a->node), &h, r);
    if (!defer_for_first_batch(a, call, message, &x, answer_range_stream)) {
        a->counters.ranges++;
        api_range_stream(a, call, &x);
    }
    arena_reset(&a->arena);
}

/* NULL if it can be answered in parts. The texts are etcd 3.7's. */
static const char *judge_stream(const Etcdserverpb__RangeRequest *r)
{
    bool in_key_order = r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE ||
                        (r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND &&
                         r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY);

    if (!in_key_order)
        return "RangeStream does not support custom sort orders";
    if (r->min_mod_revision || r->max_mod_revision || r->min_create_revision || r->max_create_revision)
        return "RangeStream does not support revision filters";
    return NULL;
}

void api_kv_range_stream(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__RangeRequest *r = see_range(a, message);
    enum status st = r ? kv_check_range(r) : ST_BAD_MESSAGE;
    const char *refusal = st == ST_OK ? judge_stream(r) : NULL;
    bool serializable = r && r->serializable;

    arena_reset(&a->arena);
    if (st != ST_OK)
        api_fail(call, st);
    else if (refusal)
        grpc_call_finish(call, ST_UNKNOWN_METHOD, refusal);
    else if (!serializable)
        api_read(a, call, message, answer_range_stream);
    else if (!api_defer_if_loop_busy(a, call, message, answer_range_stream))
        answer_range_stream(a, call, message);
}

void api_kv_put(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__PutRequest *r = (const Etcdserverpb__PutRequest *)decoded_get(&a->write, COMMAND_PUT, message)->request;
    enum status st = r ? kv_check_put(r) : ST_BAD_MESSAGE;

    if (st == ST_OK)
        api_propose_decoded(a, call);
    else
        api_fail(call, st);
}

void api_kv_delete(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__DeleteRangeRequest *r =
        (const Etcdserverpb__DeleteRangeRequest *)decoded_get(&a->write, COMMAND_DELETE_RANGE, message)->request;
    enum status st = r ? kv_check_delete(r) : ST_BAD_MESSAGE;

    if (st == ST_OK)
        api_propose_decoded(a, call);
    else
        api_fail(call, st);
}

static void answer_txn(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__TxnRequest *r = kv_unpack_txn(&a->arena, message);
    struct kv_header h;
    struct kv_range x;

    INVARIANT(r != NULL);
    node_get_header(a->node, &h);
    kv_range_init_txn(&x, node_store(a->node), &h, r, &a->arena);
    read_in_slices(a, call, message, &x, answer_txn);
    arena_reset(&a->arena);
}

/* As etcd says it, as far as one can look without decoding. */
static enum status why_undecodable(struct slice message)
{
    const ProtobufCMessageDescriptor *txn = &etcdserverpb__txn_request__descriptor;
    bool is_over_limit = !proto_nests_within(txn, message, NESTING_MAX) || !proto_has_few_parts(txn, message);

    return is_over_limit && proto_nests_within(txn, message, 10 * NESTING_MAX) ? ST_TOO_MANY_OPS : ST_BAD_MESSAGE;
}

void api_kv_txn(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__TxnRequest *r = (const Etcdserverpb__TxnRequest *)decoded_get(&a->write, COMMAND_TXN, message)->request;
    enum status st = r ? kv_check_txn(r, node_limits(a->node)) : why_undecodable(message);
    bool serializable = false, read_only = st == ST_OK && kv_txn_is_read_only(r, &serializable);

    if (st != ST_OK)
        api_fail(call, st);
    else if (!read_only)
        api_propose_decoded(a, call);
    if (read_only && !serializable)
        api_read(a, call, message, answer_txn);
    else if (read_only && !api_defer_if_loop_busy(a, call, message, answer_txn))
        answer_txn(a, call, message);
}

/* raftfs.Tree/Move, the extension that renames a directory of a mount (proto/tree.proto). */
void api_tree_move(struct api *a, struct grpc_call *call, struct slice message)
{
    const struct proposal *p = decoded_get(&a->write, COMMAND_MOVE, message);
    enum status st = p->request ? kv_check_move((const Raftfs__MoveRequest *)p->request, node_limits(a->node)) : ST_BAD_MESSAGE;

    if (st == ST_OK)
        api_propose_then(a, call, p, NULL); /* not kept decoded: a move is applied in slices, between which its client may go */
    else
        api_fail(call, st);
}

/* raftfs.Tree/Commit, the extension that applies staged changes (proto/tree.proto). Like a move, it is not kept decoded. */
void api_tree_commit(struct api *a, struct grpc_call *call, struct slice message)
{
    const struct proposal *p = decoded_get(&a->write, COMMAND_COMMIT, message);
    enum status st = p->request ? kv_check_commit((const Raftfs__CommitRequest *)p->request) : ST_BAD_MESSAGE;

    if (st == ST_OK)
        api_propose_then(a, call, p, NULL);
    else
        api_fail(call, st);
}
