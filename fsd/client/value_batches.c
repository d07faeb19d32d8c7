/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/value_batches.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "fsd/client/store.h"
#include "fskeys/call.h"

#define BATCH_VALUES_MAX 64u
#define BATCH_BYTES_MAX (1u << 20) /* unless it has only one value */
#define RUNNING_MAX 4u
#define RETRY_NS (200 * NS_PER_MS)
#define IDLE_TIMEOUT_NS (10 * NS_PER_S) /* not -o timeout: on a slow link, a batch might never meet that deadline */

struct batched_value {
    UT_hash_handle hh;
    const Mvccpb__KeyValue *kv; /* in the batch's response, or NULL */
    size_t key_len;
    int64_t rev; /* the hash key begins here */
    uint8_t key[];
};

struct value_batch {
    struct value_batches *owner;
    struct batched_value *values[BATCH_VALUES_MAX];
    unsigned count;
    size_t bytes;
    int64_t last_rev;
    bool is_compacted, has_ended;
    struct grpc_request *rpc;            /* or NULL */
    Etcdserverpb__TxnResponse *response; /* or NULL */
    TAILQ_ENTRY(value_batch) link;
};

static struct batched_value *value_new(const Mvccpb__KeyValue *kv)
{
    struct batched_value *value = mem_zero(sizeof *value + kv->key.len);

    value->rev = kv->mod_revision;
    value->key_len = kv->key.len;
    if (kv->key.len)
        memcpy(value->key, kv->key.data, kv->key.len);
    return value;
}

static struct slice hash_key(const struct batched_value *value)
{
    return slice_of((const uint8_t *)value + offsetof(struct batched_value, rev), sizeof value->rev + value->key_len);
}

static void send_after(struct value_batches *v, int64_t pause_ns)
{
    loop_timer_set(v->fs->loop, &v->send, loop_now_ns(v->fs->loop) + pause_ns);
}

static void on_response(void *arg, enum status st, struct slice message, struct slice text)
{
    struct value_batch *b = arg;
    struct value_batches *v = b->owner;

    (void)text;
    b->rpc = NULL;
    if (store_may_recover(st) || st == ST_TOO_MANY_REQUESTS) {
        send_after(v, RETRY_NS);
        return;
    }
    send_after(v, 0);
    if (st == ST_COMPACTED && !b->is_compacted) {
        b->is_compacted = true;
        return;
    }
    b->response = call_decode(st, message, &etcdserverpb__txn_response__descriptor);
    for (unsigned n = 0; b->response && n < b->count; n++)
        b->values[n]->kv = txn_kv(b->response, n);
    b->has_ended = true;
    if (!--v->unfinished)
        loop_task_queue(v->fs->loop, v->on_fetched);
}

static void send_batch(struct value_batch *b)
{
    struct fs *fs = b->owner->fs;
    struct grpc_timeout timeout = {loop_now_ns(fs->loop) + IDLE_TIMEOUT_NS, IDLE_TIMEOUT_NS};
    CLEANUP(buf_fini) struct buf request = {0};

    for (unsigned n = 0; n < b->count; n++) {
        const struct batched_value *value = b->values[n];
        struct range_args a = {.key = slice_of(value->key, value->key_len), .rev = b->is_compacted ? 0 : value->rev, .serializable = true};
        txn_range(&request, TXN_THEN, &a);
    }
    b->rpc = grpc_unary_start(fs->channel, UNARY_PLAIN, PATH_TXN, buf_slice(&request), timeout, on_response, b);
}

static void send_waiting(void *arg)
{
    struct value_batches *v = arg;
    unsigned running = 0;

    for (struct value_batch *b = TAILQ_FIRST(&v->all); b && running < RUNNING_MAX; b = TAILQ_NEXT(b, link)) {
        if (!b->has_ended && !b->rpc)
            send_batch(b);
        running += !b->has_ended;
    }
}

void value_batches_init(struct value_batches *v, struct fs *fs, struct loop_task *on_fetched)
{
    *v = (struct value_batches){.fs = fs, .on_fetched = on_fetched};
    TAILQ_INIT(&v->all);
    loop_timer_init(&v->send, send_waiting, v);
}

static struct value_batch *batch_with_space(struct value_batches *v, size_t bytes)
{
    struct value_batch *b = TAILQ_LAST(&v->all, value_batch_list);
    bool is_unsent = b && !b->rpc && !b->has_ended;

    if (is_unsent && b->count < BATCH_VALUES_MAX && b->bytes + bytes <= BATCH_BYTES_MAX)
        return b;
    b = mem_zero(sizeof *b);
    b->owner = v;
    TAILQ_INSERT_TAIL(&v->all, b, link);
    v->unfinished++;
    send_after(v, 0);
    return b;
}

void value_batches_add(struct value_batches *v, const Mvccpb__KeyValue *kv)
{
    size_t bytes = kv->key.len + kv->value_size;
    struct value_batch *b = batch_with_space(v, bytes);
    struct batched_value *value = value_new(kv);
    struct slice key = hash_key(value);

    HASH_ADD_KEYPTR(hh, v->values, key.data, key.len, value);
    b->values[b->count++] = value;
    b->bytes += bytes;
    v->bytes += bytes;
    if (value->rev > b->last_rev)
        b->last_rev = value->rev;
}

/* The time tells the event from one of a restored store that has reused the revision. */
static bool is_value_of(const Mvccpb__KeyValue *read, const Mvccpb__KeyValue *event)
{
    if (!read || read->value.len != event->value_size)
        return false;
    return read->mod_revision == event->mod_revision && read->version == event->version && read->mod_time == event->mod_time;
}

bool value_batches_fill(const struct value_batches *v, Mvccpb__KeyValue *kv)
{
    struct batched_value *wanted = value_new(kv), *found;
    struct slice key = hash_key(wanted);

    HASH_FIND(hh, v->values, key.data, key.len, found);
    free(wanted);
    if (found && is_value_of(found->kv, kv))
        kv->value = found->kv->value;
    return found != NULL;
}

static void batch_free(struct value_batches *v, struct value_batch *b)
{
    if (b->rpc)
        grpc_cancel(b->rpc);
    if (b->response)
        etcdserverpb__txn_response__free_unpacked(b->response, NULL);
    for (unsigned n = 0; n < b->count; n++) {
        INVARIANT(v->values);
        HASH_DELETE(hh, v->values, b->values[n]);
        free(b->values[n]);
    }
    v->unfinished -= !b->has_ended;
    v->bytes -= b->bytes;
    TAILQ_REMOVE(&v->all, b, link);
    free(b);
    if (!v->unfinished)
        loop_timer_cancel(v->fs->loop, &v->send);
}

void value_batches_release(struct value_batches *v, int64_t rev)
{
    for (struct value_batch *b = TAILQ_FIRST(&v->all), *next; b; b = next) {
        next = TAILQ_NEXT(b, link);
        if (b->last_rev <= rev)
            batch_free(v, b);
    }
}

void value_batches_cancel(struct value_batches *v)
{
    for (struct value_batch *b = TAILQ_FIRST(&v->all), *next; b; b = next) {
        next = TAILQ_NEXT(b, link);
        if (!b->response)
            batch_free(v, b);
    }
}
