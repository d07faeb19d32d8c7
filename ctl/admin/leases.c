/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/leases.h"

#include "common/cleanup.h"
#include "proto/attributes.h"
#include "proto/field_numbers.h"
#include "proto/lock_keys.h"
#include "proto/wire.h"

static enum status request_ttl(struct store_view *v, int64_t id, bool with_keys, const Etcdserverpb__LeaseTimeToLiveResponse **ret_lease,
                               struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    wire_int(&request, PB_LEASE_TIME_TO_LIVE_ID, id);
    wire_bool(&request, PB_LEASE_TIME_TO_LIVE_KEYS, with_keys);
    return rpc_call(v->client, RPC_LEASE_TTL, buf_slice(&request), &v->arena, ret_lease, ret_error);
}

enum status lease_read(struct store_view *v, int64_t id, const Etcdserverpb__LeaseTimeToLiveResponse **ret_lease, bool *ret_has_keys,
                       struct error *ret_error)
{
    enum status st = request_ttl(v, id, true, ret_lease, ret_error);
    bool has_keys = st == ST_OK;

    if (st == ST_PERMISSION_DENIED)
        st = request_ttl(v, id, false, ret_lease, ret_error);
    RETURN_IF_ERROR(st);
    *ret_has_keys = has_keys;
    return ST_OK;
}

struct slice locked_file_of(struct slice key)
{
    int64_t session;

    if (!lock_key_parse(key, &session))
        return slice_of(NULL, 0);
    return slice_of(key.data + LOCK_KEY_BEGIN_BYTES, key.len - LOCK_KEY_BEGIN_BYTES - 2 - LOCK_NAME_BYTES); /* 2: NUL and the kind */
}
