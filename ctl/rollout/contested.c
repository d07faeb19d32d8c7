/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/contested.h"

#include <endian.h>

#include "ctl/rollout/plan.h"
#include "proto/wire.h"

enum status contested_read(struct client *c, struct slice prefix, struct contested *ret_list, struct error *ret_error)
{
    const Mvccpb__KeyValue *kv = NULL;
    struct buf key = {0};
    struct store_view v;
    enum status st;

    store_view_init(&v, c);
    plan_key(prefix, PART_CONTESTED, &key);
    st = store_view_get(&v, buf_slice(&key), &kv, ret_error);
    if (st == ST_OK)
        *ret_list = (struct contested){.mod_rev = kv ? kv->mod_revision : 0};
    for (size_t i = 0; kv && i < kv->value.len / sizeof(uint64_t) && i < CONTESTED_MAX; i++) {
        uint64_t stored;
        memcpy(&stored, kv->value.data + i * sizeof stored, sizeof stored);
        ret_list->revs[ret_list->count++] = (int64_t)be64toh(stored);
    }
    store_view_fini(&v);
    buf_fini(&key);
    return st;
}

static void encode_addition(struct slice prefix, const struct contested *list, int64_t rev, int64_t lease, struct buf *request)
{
    uint64_t stored[CONTESTED_MAX];
    struct buf key = {0};
    size_t at = 0, count = list->count + (list->count < CONTESTED_MAX);

    while (at < list->count && list->revs[at] > rev)
        at++;
    for (size_t i = 0; i < count; i++)
        stored[i] = htobe64((uint64_t)(i == at ? rev : list->revs[i - (i > at)]));
    plan_key(prefix, PART_CONTESTED, &key);
    txn_if_mod(request, buf_slice(&key), list->mod_rev);
    txn_put(request, TXN_THEN, buf_slice(&key), slice_of(stored, count * sizeof *stored), lease);
    buf_fini(&key);
}

enum status contested_add(struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    const Etcdserverpb__LeaseGrantResponse *granted = NULL;
    const Etcdserverpb__TxnResponse *result = NULL;
    struct contested list = {0};
    struct buf request = {0};
    struct arena arena;
    enum status st;

    arena_init(&arena);
    wire_int(&request, 1, (int64_t)CONTESTED_TTL_S);
    st = rpc_call(c, RPC_LEASE_GRANT, buf_slice(&request), &arena, &granted, ret_error);
    while (st == ST_OK && !(result && result->succeeded) && (st = contested_read(c, prefix, &list, ret_error)) == ST_OK) {
        buf_clear(&request);
        encode_addition(prefix, &list, rev, granted->id, &request);
        st = rpc_call(c, RPC_TXN, buf_slice(&request), &arena, &result, ret_error);
    }
    arena_fini(&arena);
    buf_fini(&request);
    return st;
}
