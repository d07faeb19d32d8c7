/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/store_view.h"

#include "common/cleanup.h"
#include "fskeys/ns.h"

#define PAGE_KEYS 16         /* small, because each key may have a value of the maximum size */
#define PAGE_KEYS_SMALL 1024 /* the first page if the values are small or left out */
#define PAGE_KEYS_MAX 4096
#define PAGE_BYTES (8u << 20) /* pages grow while they stay below this size */

void store_view_init(struct store_view *v, struct client *c)
{
    *v = (struct store_view){.client = c};
    arena_init(&v->arena);
}

void store_view_fini(struct store_view *v)
{
    arena_fini(&v->arena);
}

static enum status read_into(struct store_view *v, enum rpc_method method, struct range_args a, struct arena *arena,
                             Etcdserverpb__RangeResponse **ret_response, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;
    CLEANUP(buf_fini) struct buf request = {0};

    a.rev = a.rev ? a.rev : v->rev;
    request_range(&request, &a);
    RETURN_IF_ERROR(rpc_call(v->client, method, buf_slice(&request), arena, &r, ret_error));
    RETURN_IF_ERROR(client_note_read(v->client, r->header->cluster_id, a.rev || a.serializable ? 0 : r->header->revision, ret_error));
    v->rev = v->rev ? v->rev : r->header->revision;
    v->is_raftd = r->attributes;
    *ret_response = r;
    return ST_OK;
}

enum status store_view_range(struct store_view *v, const struct range_args *a, Etcdserverpb__RangeResponse **ret_response,
                             struct error *ret_error)
{
    return read_into(v, RPC_RANGE, *a, &v->arena, ret_response, ret_error);
}

enum status store_view_get(struct store_view *v, struct slice key, const Mvccpb__KeyValue **ret_kv, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;

    RETURN_IF_ERROR(store_view_range(v, &(struct range_args){.key = key}, &r, ret_error));
    *ret_kv = r->n_kvs ? r->kvs[0] : NULL;
    return ST_OK;
}

/* Builds the first key of the page after `last`. */
static void next_page(const struct store_scan *s, struct slice last, struct buf *ret_key)
{
    struct slice rest = slice_behind(last, last.len < s->prefix.len ? last.len : s->prefix.len);
    size_t name_len = slice_cut_at(&rest, '/').len;

    if (s->only_children && s->prefix.len + name_len < last.len) {
        ns_prefix_end(slice_of(last.data, s->prefix.len + name_len + 1), ret_key);
        return;
    }
    buf_clear(ret_key);
    buf_append_slice(ret_key, last);
    buf_append_byte(ret_key, 0);
}

/* Changes the method or the limit, also for later pages, if the store cannot serve them. */
static enum status read_page(struct store_view *v, enum rpc_method *method, struct range_args *a, struct arena *arena,
                             Etcdserverpb__RangeResponse **ret_response, struct error *ret_error)
{
    enum status st = read_into(v, *method, *a, arena, ret_response, ret_error);

    if (st == ST_UNKNOWN_METHOD && *method == RPC_DIGESTS) /* etcd */
        *method = RPC_RANGE;
    else if (a->limit <= PAGE_KEYS || (st != ST_ANSWER_TOO_LARGE && st != ST_MESSAGE_TOO_LARGE && st != ST_DEADLINE))
        return st;
    a->limit = PAGE_KEYS; /* large values may follow small ones */
    return read_into(v, *method, *a, arena, ret_response, ret_error);
}

/* Passes a page to key_fn, and returns the number of keys for the next one. */
static int64_t deliver_page(const struct store_scan *s, const Etcdserverpb__RangeResponse *r, int64_t limit)
{
    size_t bytes = 0;

    for (size_t i = 0; i < r->n_kvs; i++) {
        bytes += r->kvs[i]->key.len + r->kvs[i]->value.len;
        s->key_fn(s->arg, r->kvs[i]);
    }
    if (bytes > PAGE_BYTES)
        return PAGE_KEYS;
    return 2 * bytes <= PAGE_BYTES && limit < PAGE_KEYS_MAX ? 2 * limit : limit;
}

enum status store_view_scan(struct store_view *v, const struct store_scan *s, struct error *ret_error)
{
    struct range_args a = {.limit = s->is_keys_only || s->expects_small_values ? PAGE_KEYS_SMALL : PAGE_KEYS,
                           .authors = !s->omits_authors,
                           .rev = s->rev,
                           .min_mod_rev = s->min_mod_rev,
                           .children = s->only_children,
                           .group_offset = (uint32_t)s->prefix.len};
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};
    CLEANUP(arena_fini) struct arena page = {0};
    struct arena *arena = s->arena ? s->arena : &v->arena;
    enum rpc_method method = s->accepts_digests ? RPC_DIGESTS : RPC_RANGE;
    uint64_t done = 0;
    bool has_more = true;

    arena_init(&page);
    if (s->is_transient)
        arena = &page;
    buf_append_slice(&from, s->prefix.len ? s->prefix : s->from);
    ns_prefix_end(s->prefix, &end);
    a.end = s->prefix.len ? buf_slice(&end) : s->end;
    while (has_more) {
        Etcdserverpb__RangeResponse *r = NULL;
        a.key = buf_slice(&from);
        a.keys_only = s->is_keys_only || (v->is_raftd && !s->needs_values); /* etcd reports a size only by sending the value */
        RETURN_IF_ERROR(read_page(v, &method, &a, arena, &r, ret_error));
        if (!done)
            v->range_count = r->count;
        a.limit = deliver_page(s, r, a.limit);
        has_more = r->more && (r->n_kvs || r->next.len);
        if (r->next.len) {
            buf_clear(&from);
            buf_append_slice(&from, slice_of_field(r->next));
        } else if (has_more) {
            next_page(s, slice_of_field(r->kvs[r->n_kvs - 1]->key), &from);
        }
        if (has_more && s->progress && r->count > 0)
            progress_update(s->progress, "reading the store", done + r->n_kvs, done + (uint64_t)r->count);
        done += r->n_kvs;
        arena_reset(&page);
    }
    return ST_OK;
}
