/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/listing.h"

#include "common/mem.h"
#include "fskeys/ns.h"
#include "fskeys/request.h"
#include "proto/attributes.h"

#define PAGE_KEYS 4096

static void append_page(struct listing *l, const Etcdserverpb__RangeResponse *r)
{
    struct key_set *k = &l->keys;

    l->cluster_id = r->header->cluster_id;
    k->rev = k->rev ? k->rev : r->header->revision;
    k->is_raftd = r->attributes;
    k->list = mem_grow(k->list, &k->cap, k->count + r->n_kvs + 1, sizeof(Mvccpb__KeyValue *));
    for (size_t i = 0; i < r->n_kvs; i++)
        k->list[k->count++] = r->kvs[i];
}

static enum status read_range(struct listing *l, struct client *c, struct range_args a, struct error *ret_error)
{
    struct buf request = {0}, response = {0}, next = {0};
    enum status st;

    for (;;) {
        const Etcdserverpb__RangeResponse *r;
        a.rev = l->keys.rev;
        buf_clear(&request);
        request_range(&request, &a);
        st = client_call(c, PATH_RANGE, buf_slice(&request), &response, ret_error);
        if (st != ST_OK)
            break;
        r = etcdserverpb__range_response__unpack(&l->keys.arena.allocator, buf_len(&response), buf_slice(&response).data);
        if (!r || !r->header) {
            st = error_set(ret_error, ST_BAD_MESSAGE, "cannot decode a response; check that the endpoint is raftd or etcd");
            break;
        }
        append_page(l, r);
        if (!r->more || !r->n_kvs)
            break;
        buf_clear(&next);
        buf_append_slice(&next, key_of(r->kvs[r->n_kvs - 1]));
        buf_append_byte(&next, 0);
        a.key = buf_slice(&next);
    }
    buf_fini(&request);
    buf_fini(&response);
    buf_fini(&next);
    return st;
}

static enum status read_prefix(struct listing *l, struct client *c, struct slice prefix, bool keys_only, struct error *ret_error)
{
    struct buf end = {0};
    enum status st;

    ns_prefix_end(prefix, &end);
    st =
        read_range(l, c, (struct range_args){.key = prefix, .end = buf_slice(&end), .limit = PAGE_KEYS, .keys_only = keys_only}, ret_error);
    buf_fini(&end);
    return st;
}

static enum status read_attributes(struct listing *l, struct client *c, struct slice prefix, struct error *ret_error)
{
    struct buf key = {0};
    enum status st;

    attributes_key(true, prefix, &key);
    st = read_range(l, c, (struct range_args){.key = buf_slice(&key)}, ret_error);
    attributes_stamp_key(prefix, &key);
    if (st == ST_OK)
        st = read_range(l, c, (struct range_args){.key = buf_slice(&key)}, ret_error);
    attributes_below(prefix, &key);
    if (st == ST_OK)
        st = read_prefix(l, c, buf_slice(&key), false, ret_error);
    buf_fini(&key);
    return st;
}

enum status listing_read(struct listing *l, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    enum status st;

    *l = (struct listing){0};
    key_set_init(&l->keys);
    l->keys.rev = rev;
    st = read_attributes(l, c, prefix, ret_error);
    l->first_file = l->keys.count;
    if (st == ST_OK)
        st = read_prefix(l, c, prefix, true, ret_error);
    l->version = (struct tree_version){.read_rev = l->keys.rev, .key_count = (int64_t)l->keys.count};
    for (size_t i = 0; i < l->keys.count; i++)
        if (l->keys.list[i]->mod_revision > l->version.changed_rev)
            l->version.changed_rev = l->keys.list[i]->mod_revision;
    return st;
}

enum status listing_read_values(struct listing *l, struct client *c, struct slice prefix, struct error *ret_error)
{
    *l = (struct listing){0};
    key_set_init(&l->keys);
    return read_prefix(l, c, prefix, false, ret_error);
}

void listing_fini(struct listing *l)
{
    key_set_fini(&l->keys);
}
