/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/leases.h"

#include "common/cleanup.h"
#include "common/mem.h"
#include "proto/attributes.h"
#include "proto/field_numbers.h"
#include "proto/lock_keys.h"
#include "proto/wire.h"

/* Requests each lease that has no response yet. */
static enum status read_missing(struct store_view *v, struct lease_info *list, size_t count, bool with_keys, struct error *ret_error)
{
    CLEANUP(free_cleanup) struct rpc_read *reads = mem_zero((count + 1) * sizeof *reads);
    CLEANUP(buf_fini) struct buf request = {0};
    size_t used = 0;

    for (size_t i = 0; i < count; i++) {
        if (list[i].lease)
            continue;
        buf_clear(&request);
        wire_int(&request, PB_LEASE_TIME_TO_LIVE_ID, list[i].id);
        wire_bool(&request, PB_LEASE_TIME_TO_LIVE_KEYS, with_keys);
        reads[used++].request = arena_copy(&v->arena, buf_slice(&request));
    }
    RETURN_IF_ERROR(rpc_read_all(v->client, RPC_LEASE_TTL, reads, used, with_keys ? ST_PERMISSION_DENIED : ST_OK, &v->arena, ret_error));
    for (size_t i = 0, next = 0; i < count; i++)
        if (!list[i].lease)
            list[i] = (struct lease_info){list[i].id, reads[next++].response, with_keys};
    return ST_OK;
}

enum status lease_read_all(struct store_view *v, struct lease_info *list, size_t count, struct error *ret_error)
{
    RETURN_IF_ERROR(read_missing(v, list, count, true, ret_error));
    return read_missing(v, list, count, false, ret_error);
}

enum status lease_read(struct store_view *v, int64_t id, const Etcdserverpb__LeaseTimeToLiveResponse **ret_lease, bool *ret_has_keys,
                       struct error *ret_error)
{
    struct lease_info info = {.id = id};

    RETURN_IF_ERROR(lease_read_all(v, &info, 1, ret_error));
    *ret_lease = info.lease;
    *ret_has_keys = info.has_keys;
    return ST_OK;
}

struct slice locked_file_of(struct slice key)
{
    int64_t session;

    if (!lock_key_parse(key, &session))
        return slice_of(NULL, 0);
    return slice_of(key.data + LOCK_KEY_BEGIN_BYTES, key.len - LOCK_KEY_BEGIN_BYTES - 2 - LOCK_NAME_BYTES); /* 2: NUL and the kind */
}
