/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/key_set.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/client/sorted.h"
#include "net/tls/digest.h"

#define BATCH_KEYS 64                   /* single keys per transaction */
#define ETCD_VALUE_BYTES_MAX (8u << 20) /* that a set keeps if it accepts digests */

void key_set_init(struct key_set *k)
{
    *k = (struct key_set){.progress = {.in_percent = true}};
    arena_init(&k->arena);
}

void key_set_fini(struct key_set *k)
{
    free(k->list);
    arena_fini(&k->arena);
}

void key_set_append(struct key_set *k, Mvccpb__KeyValue *kv)
{
    k->list = mem_grow(k->list, &k->cap, k->count + 1, sizeof(Mvccpb__KeyValue *));
    k->list[k->count++] = kv;
}

static void on_key(void *arg, Mvccpb__KeyValue *kv)
{
    key_set_append(arg, kv);
}

/* etcd computes no digests. Without them, the memory would grow with the contents. */
static void on_transient_key(void *arg, Mvccpb__KeyValue *kv)
{
    struct key_set *k = arg;
    Mvccpb__KeyValue *copy = arena_alloc(&k->arena, sizeof *copy);
    uint8_t sha256[DIGEST_SHA256_BYTES];
    struct slice value = value_of(kv);

    *copy = *kv;
    copy->base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&mvccpb__key_value__descriptor); /* without the unknown fields */
    copy->author = copy->rollback_author = NULL;
    copy->part = NULL;
    k->value_bytes += value.len;
    if (k->value_bytes > ETCD_VALUE_BYTES_MAX && value.len > sizeof sha256) {
        digest_sha256(value, sha256);
        copy->value_size = value.len;
        value = slice_of(sha256, sizeof sha256);
    }
    copy->key = field_of_slice(arena_copy(&k->arena, key_of(kv)));
    copy->value = field_of_slice(arena_copy(&k->arena, value));
    key_set_append(k, copy);
}

enum status key_set_scan(struct key_set *k, struct store_view *v, struct store_scan s, struct error *ret_error)
{
    s.key_fn = on_key;
    s.arg = k;
    return store_view_scan(v, &s, ret_error);
}

enum status key_set_read(struct key_set *k, struct client *c, struct slice from, struct slice end, struct error *ret_error)
{
    struct store_view v = {.client = c, .rev = k->rev, .is_raftd = k->is_raftd};
    bool computes_digests = k->accepts_digests && !k->is_raftd;
    struct store_scan s = {.from = from,
                           .end = end,
                           .min_mod_rev = k->min_mod_rev,
                           .needs_values = true,
                           .is_keys_only = k->is_keys_only,
                           .expects_small_values = k->expects_small_values,
                           .accepts_digests = k->accepts_digests,
                           .omits_authors = !k->has_authors,
                           .arena = &k->arena,
                           .is_transient = computes_digests,
                           .progress = &k->progress,
                           .key_fn = computes_digests ? on_transient_key : on_key,
                           .arg = k};
    enum status st = store_view_scan(&v, &s, ret_error);

    progress_end(&k->progress);
    k->rev = v.rev;
    k->range_count = v.range_count;
    k->is_raftd = v.is_raftd;
    return st;
}

static enum status read_batch(struct key_set *k, struct client *c, const struct slice *list, size_t count, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    const Etcdserverpb__TxnResponse *r = NULL;

    for (size_t i = 0; i < count; i++)
        txn_range(&request, TXN_THEN,
                  &(struct range_args){.key = list[i], .rev = k->rev, .keys_only = k->is_keys_only, .authors = k->has_authors});
    RETURN_IF_ERROR(rpc_call(c, RPC_TXN, buf_slice(&request), &k->arena, &r, ret_error));
    RETURN_IF_ERROR(client_note_read(c, r->header->cluster_id, k->rev ? 0 : r->header->revision, ret_error));
    k->rev = k->rev ? k->rev : r->header->revision;
    for (size_t i = 0; i < count; i++)
        if (txn_answer(r, i) && txn_answer(r, i)->n_kvs)
            key_set_append(k, txn_answer(r, i)->kvs[0]);
    return ST_OK;
}

static enum status read_batches(struct key_set *k, struct client *c, const struct slice *list, size_t count, struct error *ret_error)
{
    size_t page = BATCH_KEYS;

    for (size_t done = 0; done < count;) {
        size_t batch = count - done < page ? count - done : page;
        enum status st = read_batch(k, c, list + done, batch, ret_error);

        /* The members have a lower --max-txn-ops than the default, or the values are large. */
        if ((st == ST_TOO_MANY_OPS || st == ST_ANSWER_TOO_LARGE) && batch > 1) {
            page = batch / 2;
            continue;
        }
        RETURN_IF_ERROR(st);
        done += batch;
        progress_update(&k->progress, "reading the store", done, count);
    }
    return ST_OK;
}

enum status key_set_read_each(struct key_set *k, struct client *c, struct slice *list, size_t count, struct error *ret_error)
{
    enum status st;

    qsort(list, count, sizeof *list, order_slices);
    st = read_batches(k, c, list, count, ret_error);
    progress_end(&k->progress);
    return st;
}

enum status key_set_fetch_values(struct key_set *k, struct client *c, struct slice *list, size_t count, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set values = {0};
    size_t missing = 0;

    for (size_t i = 0; i < count; i++) {
        const Mvccpb__KeyValue *kv = key_set_find(k, list[i]);
        if (kv && value_is_digest(kv))
            list[missing++] = list[i];
    }
    key_set_init(&values);
    values.rev = k->rev;
    if (missing)
        RETURN_IF_ERROR(key_set_read_each(&values, c, list, missing, ret_error));
    for (size_t i = 0; i < missing; i++) {
        Mvccpb__KeyValue *kv = k->list[key_set_lower_bound(k, list[i])];
        const Mvccpb__KeyValue *whole = key_set_find(&values, list[i]);
        if (!whole || whole->value.len != kv->value_size)
            return error_set(ret_error, ST_BAD_MESSAGE, "the store returned two different states of one revision; run the command again");
        kv->value = field_of_slice(arena_copy(&k->arena, value_of(whole)));
    }
    return ST_OK;
}

enum status read_current_state(struct client *c, struct slice key, int64_t *ret_rev, bool *ret_exists, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf directory = {0};
    CLEANUP(key_set_fini) struct key_set k = {0};
    enum status st;

    key_set_init(&k);
    k.is_keys_only = true;
    st = key_set_read(&k, c, key, slice_of(NULL, 0), ret_error);
    if (st == ST_PERMISSION_DENIED && !slice_ends_with_slash(key)) {
        buf_append_slice(&directory, key);
        buf_append_byte(&directory, '/');
        st = key_set_read(&k, c, buf_slice(&directory), slice_of(NULL, 0), ret_error);
    }
    RETURN_IF_ERROR(st);
    *ret_rev = k.rev;
    *ret_exists = key_set_find(&k, key);
    return ST_OK;
}

enum status read_current_revision(struct client *c, struct slice key, int64_t *ret_rev, struct error *ret_error)
{
    bool exists;

    return read_current_state(c, key, ret_rev, &exists, ret_error);
}

static struct slice key_at(const void *list, size_t at)
{
    return key_of(((Mvccpb__KeyValue *const *)list)[at]);
}

static int compare_keys(const void *a, const void *b)
{
    return slice_compare(key_of(*(Mvccpb__KeyValue *const *)a), key_of(*(Mvccpb__KeyValue *const *)b));
}

void key_set_sort(struct key_set *k)
{
    if (k->count)
        qsort(k->list, k->count, sizeof(Mvccpb__KeyValue *), compare_keys);
}

size_t key_set_lower_bound(const struct key_set *k, struct slice key)
{
    return sorted_lower_bound(k->list, k->count, key_at, key);
}

const Mvccpb__KeyValue *key_set_find(const struct key_set *k, struct slice key)
{
    size_t at = key_set_lower_bound(k, key);

    return at < k->count && slice_equal(key_of(k->list[at]), key) ? k->list[at] : NULL;
}

bool key_set_has_prefix(const struct key_set *k, struct slice prefix)
{
    size_t at = key_set_lower_bound(k, prefix);

    return at < k->count && slice_has_prefix(key_of(k->list[at]), prefix);
}
