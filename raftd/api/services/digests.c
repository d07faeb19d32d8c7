/* SPDX-License-Identifier: Apache-2.0 */
/* raftfs.Tree/Digests (proto/tree.proto). A call reads one batch, like the first one of a long Range, and keeps no state. */
#include <sys/param.h>

#include "net/tls/digest.h"
#include "proto/view.h"
#include "proto/wire.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/services/services.h"
#include "raftd/state/kv/kv_range.h"

#include "common/cleanup.h"

/* Field numbers of RangeResponse. */
enum { RANGE_HEADER = 1, RANGE_KVS = 2, RANGE_MORE = 3, RANGE_COUNT = 4, RANGE_ATTRIBUTES = 1000, RANGE_NEXT = 1001 };

static const Etcdserverpb__RangeRequest *view_request(struct api *a, struct slice message)
{
    return (const Etcdserverpb__RangeRequest *)proto_view(&etcdserverpb__range_request__descriptor, message, 0, &a->arena);
}

static bool append_key(const struct mvcc_kv *kv, void *out)
{
    uint8_t digest[DIGEST_SHA256_BYTES];
    struct mvcc_kv copy = *kv;

    if (kv->value.len > sizeof digest) {
        digest_sha256(kv->value, digest);
        copy.value = slice_of(digest, sizeof digest);
    }
    kv_encode(out, RANGE_KVS, &copy, KV_ATTRIBUTES);
    return true;
}

static enum status encode_response(struct api *a, const struct mvcc_query *q, struct buf *out, uint64_t *ret_read_bytes)
{
    struct mvcc *store = node_store(a->node);
    struct mvcc_range_result result;
    struct kv_header header;

    node_get_header(a->node, &header);
    kv_encode_header(out, RANGE_HEADER, &header, mvcc_pending_revision(store));
    wire_int(out, RANGE_COUNT, mvcc_counts_at(store, q->rev) ? mvcc_count(store, &q->span) : 0);
    RETURN_IF_ERROR(mvcc_range(store, q, append_key, out, &result));
    wire_bool(out, RANGE_MORE, result.unfinished);
    wire_bool(out, RANGE_ATTRIBUTES, true);
    if (result.unfinished)
        wire_bytes(out, RANGE_NEXT, result.next);
    *ret_read_bytes = result.bytes;
    return ST_OK;
}

static void answer(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__RangeRequest *r = view_request(a, message);
    struct mvcc_query q = {.values = true, .no_count = true, .visit_max = KV_RANGE_SLICE_KEYS, .visit_bytes_max = KV_RANGE_SLICE_BYTES};
    uint64_t read_bytes = 0;
    enum status st;

    INVARIANT(r != NULL); /* it was decoded before */
    q.span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end));
    q.rev = MAX(r->revision, 0);
    q.min_mod = r->min_mod_revision;
    arena_reset(&a->arena); /* the span points into the message */
    if (api_should_prefetch(a) && api_defer_for_prefetch(a, call, message, mvcc_prefetch_add(NULL, node_store(a->node), &q), answer))
        return;
    st = encode_response(a, &q, api_response_buffer(a), &read_bytes);
    api_charge_work(a, call, 0, read_bytes); /* hashing a value costs the member about as much as sending it */
    if (st != ST_OK)
        api_fail(call, st);
    else if (!api_defer_large_response(a, call, message, answer, buf_len(&a->answer)))
        api_reply(call, buf_slice(&a->answer));
}

void api_tree_digests(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__RangeRequest *r = view_request(a, message);
    enum status st = r ? kv_check_range(r) : ST_BAD_MESSAGE;
    bool is_serializable = r && r->serializable;

    arena_reset(&a->arena);
    if (st != ST_OK)
        api_fail(call, st);
    else if (!is_serializable)
        api_read(a, call, message, answer);
    else if (!api_defer_if_loop_busy(a, call, message, answer))
        answer(a, call, message);
}
