/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maintenance.Hash and HashKV: what a replica holds, as one number. Made in slices, one of one request in a round, in turn: the
 * largest store holds up nobody else by more than a slice. The store is asked for anew each time, for a snapshot may replace it.
 * What is not in memory is read ahead (raftd/node/core/read_ahead.h); whose turn it is waits for that, and the others with it.
 * Of revisions that were compacted lately the node keeps it, or is making it (raftd/node/compaction/kept_hashes.h): then it is gone on with here.
 */
#include <stdlib.h>

#include "common/clock.h"
#include "common/mem.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/services/services.h"
#include "raftd/node/core/read_ahead.h"

struct hashing {
    struct api_pending pending;
    struct grpc_call *call;
    struct mvcc_hasher hasher;
    struct read_ahead ahead;
    mvcc_rev header_rev, compact_rev; /* when it began */
    int64_t begun_ns;
    bool plain;                       /* Hash: an answer of the number alone */
    TAILQ_ENTRY(hashing) link;
    struct mvcc_hold hold; /* a compaction waits with what is hashed */
};

struct hashes {
    TAILQ_HEAD(, hashing) list;
    unsigned count;
    struct task next_slice;
};

static void go_on_soon(struct api *a)
{
    if (!TAILQ_EMPTY(&a->hashes->list))
        task_queue(&a->hashes->next_slice);
}

static void on_read(void *arg)
{
    go_on_soon(arg);
}

static void hashing_free(struct api *a, struct hashing *x)
{
    TAILQ_REMOVE(&a->hashes->list, x, link);
    a->hashes->count--;
    read_ahead_fini(&x->ahead);
    mvcc_release(&x->hold);
    free(x);
    go_on_soon(a); /* the others may have waited for what this one was reading */
}

static void hashing_cancel(struct api *a, struct api_pending *p)
{
    hashing_free(a, (struct hashing *)p);
}

static void answer(struct api *a, const struct hashing *x)
{
    Etcdserverpb__HashKVResponse kv = ETCDSERVERPB__HASH_KVRESPONSE__INIT;
    Etcdserverpb__HashResponse plain = ETCDSERVERPB__HASH_RESPONSE__INIT;
    Etcdserverpb__ResponseHeader header;

    api_counters_observe(&a->counters, x->plain ? TIMING_HASH : TIMING_HASH_KV, clock_monotonic_ns() - x->begun_ns);
    api_fill_header(a, &header, x->header_rev);
    if (x->plain) {
        plain.header = &header;
        plain.hash = x->hasher.crc;
        api_reply_message(x->call, &plain.base);
        return;
    }
    kv.header = &header;
    kv.hash = x->hasher.crc;
    kv.compact_revision = x->compact_rev;
    kv.hash_revision = x->hasher.rev;
    api_reply_message(x->call, &kv.base);
}

static void hashing_end(struct api *a, struct hashing *x, enum status st)
{
    grpc_call_set_data(x->call, NULL);
    if (st == ST_OK)
        answer(a, x);
    else
        api_fail(x->call, st);
    hashing_free(a, x);
}

static void on_next_slice(void *arg)
{
    struct api *a = arg;
    struct hashing *x = TAILQ_FIRST(&a->hashes->list);
    enum hash_progress progress;
    enum status st;

    if (!x)
        return; /* the last one was canceled meanwhile */
    progress = read_ahead_hash(a->node, &x->ahead, &x->hasher, &st);
    if (progress == HASH_WAITS)
        return;
    if (progress == HASH_ENDED) {
        hashing_end(a, x, st);
        return;
    }
    TAILQ_REMOVE(&a->hashes->list, x, link);
    TAILQ_INSERT_TAIL(&a->hashes->list, x, link);
    go_on_soon(a);
}

static void go_on_later(struct api *a, const struct hashing *begun)
{
    struct hashing *x = mem_zero(sizeof *x);

    *x = *begun;
    x->pending.cancel_fn = hashing_cancel;
    mvcc_hold(node_store(a->node), &x->hold, x->hasher.base);
    x->ahead.done_fn = on_read;
    x->ahead.arg = a;
    grpc_call_set_data(x->call, x);
    TAILQ_INSERT_TAIL(&a->hashes->list, x, link);
    a->hashes->count++;
    go_on_soon(a);
}

static void begin(struct api *a, struct grpc_call *call, mvcc_rev rev, bool plain)
{
    struct mvcc *store = node_store(a->node);
    struct hashing x = {.call = call, .header_rev = mvcc_revision(store), .compact_rev = mvcc_compact_revision(store), .plain = plain};
    enum status st = node_kept_hash(a->node, rev, &x.hasher, &x.compact_rev) ? ST_OK : mvcc_hash_begin(store, rev, &x.hasher);

    x.begun_ns = clock_monotonic_ns();
    if (st == ST_OK && mvcc_hash_is_done(&x.hasher)) {
        answer(a, &x);
        return;
    }
    if (st == ST_OK && a->hashes->count >= HASHES_MAX) {
        api_count_rejection(a, call, "hashes");
        st = ST_TOO_MANY_REQUESTS;
    }
    if (st == ST_OK)
        go_on_later(a, &x);
    else
        api_fail(call, st);
}

void api_hash(struct api *a, struct grpc_call *call, struct slice message)
{
    bool decoded = etcdserverpb__hash_request__unpack(&a->arena.allocator, message.len, message.data) != NULL;

    arena_reset(&a->arena);
    if (decoded)
        begin(a, call, 0, true);
    else
        api_fail(call, ST_BAD_MESSAGE);
}

void api_hash_kv(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__HashKVRequest *r =
        etcdserverpb__hash_kvrequest__unpack(&a->arena.allocator, message.len, message.data);
    mvcc_rev rev = r ? r->revision : 0;

    arena_reset(&a->arena);
    if (r)
        begin(a, call, rev, false);
    else
        api_fail(call, ST_BAD_MESSAGE);
}

void api_hash_init(struct api *a)
{
    a->hashes = mem_zero(sizeof *a->hashes);
    TAILQ_INIT(&a->hashes->list);
    task_init(&a->hashes->next_slice, node_scheduler(a->node), TASK_BACKGROUND, on_next_slice, a);
}

void api_hash_fini(struct api *a)
{
    INVARIANT(TAILQ_EMPTY(&a->hashes->list)); /* the calls are gone */
    task_cancel(&a->hashes->next_slice);
    free(a->hashes);
}
