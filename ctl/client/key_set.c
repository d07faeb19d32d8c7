/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/key_set.h"

#include <stdlib.h>

#include "common/mem.h"
#include "ctl/client/rpc.h"
#include "fskeys/request.h"

#define PAGE_KEYS 16 /* small, because each key may have a value of the maximum size */
#define PAGE_KEYS_MAX 2048
#define PAGE_BYTES (8u << 20) /* pages grow while they stay below this size */
#define BATCH_KEYS 64         /* single keys per transaction */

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

static void append_response(struct key_set *k, const Etcdserverpb__RangeResponse *r)
{
    k->is_raftd = r->attributes;
    k->list = mem_grow(k->list, &k->cap, k->count + r->n_kvs + 1, sizeof *k->list);
    for (size_t i = 0; i < r->n_kvs; i++)
        k->list[k->count++] = r->kvs[i];
}

static enum status unreadable(struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_MESSAGE, "cannot decode a response; check that the endpoint is raftd or etcd");
}

static void show_progress(struct key_set *k, uint64_t done, uint64_t total)
{
    progress_update(&k->progress, "reading the store", done, total ? total : 1);
}

/* Reads one page. *ret_last is its last key, or NULL if it is the last page. */
static enum status read_page(struct key_set *k, struct client *c, const struct range_args *a, const Mvccpb__KeyValue **ret_last,
                             struct error *ret_error)
{
    struct buf request = {0};
    const Etcdserverpb__RangeResponse *r = NULL;
    enum status st;

    request_range(&request, a);
    st = rpc_call_as_any_user(c, PATH_RANGE, buf_slice(&request), &etcdserverpb__range_response__descriptor, &k->arena, &r, ret_error);
    if (st == ST_OK && !r->header)
        st = unreadable(ret_error);
    if (st == ST_OK) {
        k->rev = k->rev ? k->rev : r->header->revision;
        append_response(k, r);
        show_progress(k, k->count, k->count + (uint64_t)(r->more ? r->count - (int64_t)r->n_kvs : 0));
        *ret_last = r->more && r->n_kvs ? r->kvs[r->n_kvs - 1] : NULL;
    }
    buf_fini(&request);
    return st;
}

/* Returns the size of the next page, given the last one, which starts at index `first`. */
static int64_t next_page_keys(const struct key_set *k, size_t first, int64_t page)
{
    size_t bytes = 0;

    for (size_t i = first; i < k->count; i++)
        bytes += k->list[i]->key.len + k->list[i]->value.len;
    if (bytes > PAGE_BYTES)
        return PAGE_KEYS;
    return 2 * bytes <= PAGE_BYTES && page < PAGE_KEYS_MAX ? 2 * page : page;
}

enum status key_set_read(struct key_set *k, struct client *c, struct slice from, struct slice end, struct error *ret_error)
{
    struct buf next = {0};
    const Mvccpb__KeyValue *last = NULL;
    int64_t page = PAGE_KEYS;
    enum status st;

    do {
        struct range_args a = {
            .key = last ? buf_slice(&next) : from, .end = end, .limit = end.len ? page : 0, .rev = k->rev, .keys_only = k->is_keys_only};
        size_t first = k->count;
        st = read_page(k, c, &a, &last, ret_error);
        if (page > PAGE_KEYS && (st == ST_ANSWER_TOO_LARGE || st == ST_MESSAGE_TOO_LARGE || st == ST_DEADLINE)) {
            a.limit = page = PAGE_KEYS; /* large values follow small ones */
            st = read_page(k, c, &a, &last, ret_error);
        }
        page = next_page_keys(k, first, page);
        buf_clear(&next);
        if (st == ST_OK && last) {
            buf_append_slice(&next, key_of(last));
            buf_append_byte(&next, 0);
        }
    } while (st == ST_OK && last);
    progress_end(&k->progress);
    buf_fini(&next);
    return st;
}

static enum status read_batch(struct key_set *k, struct client *c, const struct slice *list, size_t count, struct error *ret_error)
{
    struct buf request = {0};
    const Etcdserverpb__TxnResponse *r = NULL;
    enum status st;

    for (size_t i = 0; i < count; i++)
        txn_range(&request, TXN_THEN, &(struct range_args){.key = list[i], .rev = k->rev, .keys_only = k->is_keys_only});
    st = rpc_call_as_any_user(c, PATH_TXN, buf_slice(&request), &etcdserverpb__txn_response__descriptor, &k->arena, &r, ret_error);
    if (st == ST_OK && !r->header)
        st = unreadable(ret_error);
    if (st == ST_OK)
        k->rev = k->rev ? k->rev : r->header->revision;
    for (size_t i = 0; st == ST_OK && i < count; i++)
        if (txn_answer(r, i))
            append_response(k, txn_answer(r, i));
    buf_fini(&request);
    return st;
}

static int compare_slices(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

enum status key_set_read_each(struct key_set *k, struct client *c, struct slice *list, size_t count, struct error *ret_error)
{
    size_t page = BATCH_KEYS;
    enum status st = ST_OK;

    qsort(list, count, sizeof *list, compare_slices);
    for (size_t done = 0; st == ST_OK && done < count;) {
        size_t batch = count - done < page ? count - done : page;
        st = read_batch(k, c, list + done, batch, ret_error);
        /* The members have a lower --max-txn-ops than the default, or the values are large. */
        if ((st == ST_TOO_MANY_OPS || st == ST_ANSWER_TOO_LARGE) && batch > 1) {
            page = batch / 2;
            st = ST_OK;
            continue;
        }
        done += batch;
        show_progress(k, done, count);
    }
    progress_end(&k->progress);
    return st;
}

enum status read_current_revision(struct client *c, struct slice key, int64_t *ret_rev, struct error *ret_error)
{
    struct buf directory = {0};
    struct key_set k;
    enum status st;

    key_set_init(&k);
    st = key_set_read(&k, c, key, slice_of(NULL, 0), ret_error);
    if (st == ST_PERMISSION_DENIED && key.data[key.len - 1] != '/') {
        buf_append_slice(&directory, key);
        buf_append_byte(&directory, '/');
        st = key_set_read(&k, c, buf_slice(&directory), slice_of(NULL, 0), ret_error);
    }
    if (st == ST_OK)
        *ret_rev = k.rev;
    key_set_fini(&k);
    buf_fini(&directory);
    return st;
}

size_t key_set_lower_bound(const struct key_set *k, struct slice key)
{
    size_t low = 0, high = k->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(key_of(k->list[middle]), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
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
