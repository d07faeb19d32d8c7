/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/kv/kv_budget.h"

#include "common/planted.h"

#define TOMBSTONE_BYTES 72u /* without its key */

static bool take(uint64_t *left, uint64_t amount)
{
    if (amount > *left)
        return false;
    *left -= amount;
    return true;
}

/* The first value is free: it is no larger than a request can be, and an append to a file must work wherever a put does. */
enum status kv_budget_copy(struct kv_budget *b, uint64_t value_len)
{
    bool is_first = !b->has_copied;

    b->has_copied = true;
    if (!b->is_limited || is_first)
        return ST_OK;
    if (!take(&b->copy_bytes, value_len))
        return ST_COPIES_TOO_LARGE;
    if (!take(&b->memory_bytes, value_len)) /* a transaction cannot wait for disk space halfway, so it may all stay in memory */
        return ST_OVER_MEMORY;
    return take(&b->disk_bytes, value_len) ? ST_OK : ST_NO_SPACE;
}

enum status kv_budget_scan(struct kv_budget *b, uint64_t keys, uint64_t bytes)
{
    if (!b->is_limited)
        return ST_OK;
    if (!take(&b->scan_keys, keys) || !take(&b->scan_bytes, bytes))
        return ST_SCAN_TOO_LARGE;
    return ST_OK;
}

/* Neither memory nor disk space limits a delete, because it is the way to get them back. */
enum status kv_budget_delete(struct kv_budget *b, const struct mvcc *store, const struct mvcc_span *span)
{
    uint64_t keys;

    if (!b->is_limited || span->point || mvcc_span_is_empty(span))
        return ST_OK;
    keys = (uint64_t)mvcc_count(store, span);
    if (!take(&b->delete_bytes, keys * TOMBSTONE_BYTES) || (keys && !take(&b->delete_bytes, mvcc_key_bytes(store, span))))
        return ST_DELETE_TOO_LARGE;
    return ST_OK;
}

enum status kv_budget_stage(struct kv_budget *b, const struct mvcc *store, size_t key_len)
{
    if (!b->is_limited)
        return ST_OK;
    if (!take(&b->memory_bytes, kv_key_memory(key_len) << PLANTED(budget_charged_twice)))
        return ST_OVER_MEMORY;
    return mvcc_staged_bytes(store) > b->disk_bytes ? ST_NO_SPACE : ST_OK;
}

bool kv_budget_is_exceeded(enum status st)
{
    return st == ST_COPIES_TOO_LARGE || st == ST_SCAN_TOO_LARGE || st == ST_DELETE_TOO_LARGE;
}
