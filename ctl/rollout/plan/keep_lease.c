/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan/keep_lease.h"

#include "common/cleanup.h"
#include "ctl/client/store_view.h"
#include "ctl/rollout/plan/plan.h"
#include "proto/field_numbers.h"
#include "proto/fields.h"
#include "proto/wire.h"

static int64_t lease_id(const struct client *c)
{
    return (int64_t)(c->cluster_id >> 1);
}

/* Any user may claim a free lease name. */
static bool is_valid(const struct client *c, const Mvccpb__KeyValue *kv)
{
    return kv->lease == lease_id(c) && kv->author && kv->author->who_case == MVCCPB__AUTHOR__WHO_USER &&
           slice_is(slice_of_field(kv->author->user), "root");
}

static enum status read_name(struct store_view *v, const Mvccpb__KeyValue **ret_kv, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;

    RETURN_IF_ERROR(store_view_range(v, &(struct range_args){.key = KEEP_LEASE_KEY, .authors = true}, &r, ret_error));
    *ret_kv = r->n_kvs ? r->kvs[0] : NULL;
    return ST_OK;
}

static enum status create(struct client *c, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    enum status st;

    wire_int(&request, PB_LEASE_GRANT_TTL, ENDLESS_TTL_S);
    wire_int(&request, PB_LEASE_GRANT_ID, lease_id(c));
    st = rpc_send(c, RPC_LEASE_GRANT, buf_slice(&request), ret_error);
    if (st != ST_OK && st != ST_LEASE_EXISTS)
        return st;
    buf_clear(&request);
    txn_put(&request, TXN_THEN, KEEP_LEASE_KEY, slice_of(NULL, 0), lease_id(c));
    return rpc_send(c, RPC_TXN, buf_slice(&request), ret_error);
}

enum status keep_lease_set(struct client *c, bool keeps, struct error *ret_error)
{
    const Mvccpb__KeyValue *old = NULL;
    CLEANUP(store_view_fini) struct store_view v = {0};

    store_view_init(&v, c);
    RETURN_IF_ERROR(read_name(&v, &old, ret_error));
    if (old && old->lease)
        RETURN_IF_ERROR(rpc_revoke_lease(c, old->lease, ret_error));
    return keeps ? create(c, ret_error) : ST_OK;
}

enum status keep_lease_read(struct client *c, int64_t rev, int64_t *ret_rev, struct error *ret_error)
{
    const Mvccpb__KeyValue *kv = NULL;
    CLEANUP(store_view_fini) struct store_view v = {0};
    enum status st;

    store_view_init(&v, c);
    v.rev = rev;
    st = read_name(&v, &kv, ret_error);
    if (st != ST_OK && st != ST_PERMISSION_DENIED) /* etcd denies it */
        return st;
    *ret_rev = kv && is_valid(c, kv) ? kv->mod_revision : 0;
    return ST_OK;
}
