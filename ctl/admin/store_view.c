/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/store_view.h"

#include "common/mem.h"
#include "fskeys/ns.h"

#define PAGE_KEYS 4096
#define PAGE_VALUES 64 /* small, because each value may have the maximum size */

void store_view_init(struct store_view *v, struct client *c)
{
    *v = (struct store_view){.client = c};
    arena_init(&v->arena);
}

void store_view_fini(struct store_view *v)
{
    arena_fini(&v->arena);
}

static enum status read_into(struct store_view *v, struct range_args a, struct arena *arena, Etcdserverpb__RangeResponse **ret_response,
                             struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;
    struct buf request = {0};
    enum status st;

    a.rev = a.rev ? a.rev : v->rev;
    request_range(&request, &a);
    st = rpc_call(v->client, PATH_RANGE, buf_slice(&request), &etcdserverpb__range_response__descriptor, arena, &r, ret_error);
    buf_fini(&request);
    if (st != ST_OK)
        return st;
    if (!v->rev && r->header)
        v->rev = r->header->revision;
    v->is_raftd = r->attributes;
    *ret_response = r;
    return ST_OK;
}

enum status store_view_range(struct store_view *v, const struct range_args *a, Etcdserverpb__RangeResponse **ret_response,
                             struct error *ret_error)
{
    return read_into(v, *a, &v->arena, ret_response, ret_error);
}

enum status store_view_get(struct store_view *v, struct slice key, const Mvccpb__KeyValue **ret_kv, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;
    enum status st = store_view_range(v, &(struct range_args){.key = key}, &r, ret_error);

    if (st == ST_OK)
        *ret_kv = r->n_kvs ? r->kvs[0] : NULL;
    return st;
}

/* Builds the first key of the page after `last`. */
static void next_page(const struct store_scan *s, struct slice last, struct buf *ret_key)
{
    struct slice rest = slice_behind(last, s->prefix.len);
    size_t name_len = slice_cut_at(&rest, '/').len;

    if (s->only_children && s->prefix.len + name_len < last.len) {
        ns_prefix_end(slice_of(last.data, s->prefix.len + name_len + 1), ret_key);
        return;
    }
    buf_clear(ret_key);
    buf_append_slice(ret_key, last);
    buf_append_byte(ret_key, 0);
}

enum status store_view_scan(struct store_view *v, const struct store_scan *s, struct error *ret_error)
{
    struct range_args a = {.authors = true, .rev = s->rev, .children = s->only_children, .group_offset = (uint32_t)s->prefix.len};
    struct buf from = {0}, end = {0};
    struct arena page;
    bool has_more = true;
    enum status st = ST_OK;

    arena_init(&page);
    buf_append_slice(&from, s->prefix);
    ns_prefix_end(s->prefix, &end);
    while (st == ST_OK && has_more) {
        Etcdserverpb__RangeResponse *r = NULL;
        a.key = buf_slice(&from);
        a.end = buf_slice(&end);
        a.keys_only = v->is_raftd && !s->needs_values; /* etcd reports a size only by sending the value */
        a.limit = a.keys_only ? PAGE_KEYS : PAGE_VALUES;
        st = read_into(v, a, s->is_transient ? &page : &v->arena, &r, ret_error);
        for (size_t i = 0; st == ST_OK && i < r->n_kvs; i++)
            s->key_fn(s->arg, r->kvs[i]);
        has_more = st == ST_OK && r->more && r->n_kvs;
        if (has_more)
            next_page(s, slice_of_field(r->kvs[r->n_kvs - 1]->key), &from);
        arena_reset(&page);
    }
    arena_fini(&page);
    buf_fini(&from);
    buf_fini(&end);
    return st;
}

void key_list_add(void *key_list, Mvccpb__KeyValue *kv)
{
    struct key_list *k = key_list;

    k->list = mem_grow(k->list, &k->cap, k->count + 1, sizeof(Mvccpb__KeyValue *));
    k->list[k->count++] = kv;
}
