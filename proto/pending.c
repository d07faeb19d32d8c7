/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/pending.h"

#include <inttypes.h>

#include "common/decimal.h"

void pending_key(struct slice prefix, int64_t seconds, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append(ret_key, PENDING_BEGIN, PENDING_BEGIN_BYTES);
    buf_append_slice(ret_key, prefix);
    buf_append_byte(ret_key, 0);
    buf_printf(ret_key, "%" PRId64, seconds);
}

/* The start key ends with ':' or '/', so incrementing its last byte gives the range end. */
void pending_range(struct slice prefix, struct buf *ret_from, struct buf *ret_end)
{
    buf_clear(ret_from);
    buf_append(ret_from, PENDING_BEGIN, PENDING_BEGIN_BYTES);
    buf_append_slice(ret_from, prefix);
    buf_clear(ret_end);
    buf_append_slice(ret_end, buf_slice(ret_from));
    ret_end->data[ret_end->end - 1]++;
}

void pending_range_of_one(struct slice prefix, struct buf *ret_from, struct buf *ret_end)
{
    pending_range(prefix, ret_from, ret_end);
    buf_clear(ret_end);
    buf_append_slice(ret_end, buf_slice(ret_from));
    buf_append_byte(ret_from, 0);
    buf_append_byte(ret_end, 1);
}

bool pending_parse(struct slice key, struct slice *ret_prefix, int64_t *ret_seconds)
{
    size_t at = key.len;
    uint64_t seconds;

    if (!slice_has_prefix(key, slice_of(PENDING_BEGIN, PENDING_BEGIN_BYTES)))
        return false;
    while (key.data[at - 1] >= '0' && key.data[at - 1] <= '9')
        at--;
    if (!decimal_parse(slice_behind(key, at), PENDING_SECONDS_MAX, &seconds) || !seconds)
        return false;
    if (at < PENDING_BEGIN_BYTES + 2 || key.data[at - 1] || key.data[at - 2] != '/')
        return false;
    *ret_prefix = slice_of(key.data + PENDING_BEGIN_BYTES, at - 1 - PENDING_BEGIN_BYTES);
    *ret_seconds = (int64_t)seconds;
    return true;
}
