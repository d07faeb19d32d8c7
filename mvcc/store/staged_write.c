/* SPDX-License-Identifier: Apache-2.0 */
/* Writes in two phases. Changes are first staged in the memtable, where reads do not see them, and then added to the index. */
#include "mvcc/store/internal.h"
#include "mvcc/record/record.h"

#include "common/cleanup.h"

static void stage(struct mvcc *s, const struct mvcc_kv *kv, bool tombstone)
{
    size_t len = record_bytes(kv);
    int64_t sub = s->txn.staged++;

    INVARIANT(s->txn.writing && !s->txn.rests && !s->txn.subs);
    INVARIANT(sub < 1u << 31);
    record_encode(memtable_add(s->memtable, s->revision + 1, sub, len), kv, sub, tombstone ? RECORD_TOMBSTONE : 0);
    s->txn.staged_bytes += len;
}

static void stage_tombstone(struct mvcc *s, const struct keyindex *k)
{
    struct mvcc_kv kv = {
        .key = keyindex_key(k), .mod_rev = s->revision + 1, .mod_time_ns = s->txn.write_time_ns, .author = buf_slice(&s->txn.author)};

    if (keyindex_is_alive(k))
        stage(s, &kv, true);
}

void mvcc_stage_delete(struct mvcc *s, struct slice key)
{
    const struct keyindex *k = index_find(s->index, key);

    if (k)
        stage_tombstone(s, k);
}

bool mvcc_stage_deletes(struct mvcc *s, const struct mvcc_span *span, unsigned *keys_left, struct buf *ret_next)
{
    struct scan c;
    const struct keyindex *k = scan_from(&c, s->index, 0, span->from);

    for (; k && mvcc_span_contains(span, keyindex_key(k)); k = scan_next(&c)) {
        if (!*keys_left) {
            buf_clear(ret_next);
            buf_append_slice(ret_next, keyindex_key(k));
            return false;
        }
        (*keys_left)--;
        stage_tombstone(s, k);
    }
    return true;
}

void mvcc_stage_put(struct mvcc *s, struct slice key, struct slice value, int64_t lease)
{
    stage(s,
          &(struct mvcc_kv){.key = key,
                            .value = value,
                            .create_rev = s->revision + 1,
                            .mod_rev = s->revision + 1,
                            .version = 1,
                            .lease = lease,
                            .create_time_ns = s->txn.write_time_ns,
                            .mod_time_ns = s->txn.write_time_ns,
                            .author = buf_slice(&s->txn.author)},
          false);
}

enum status mvcc_stage_update(struct mvcc *s, struct slice key, struct slice value)
{
    struct mvcc_kv kv;

    RETURN_IF_ERROR(store_next_version(s, key, 0, &kv));
    kv.value = value;
    stage(s, &kv, false);
    return ST_OK;
}

bool mvcc_scan_mod_range(const struct mvcc *s, const struct mvcc_span *span, unsigned *keys_left, struct mvcc_mod_range *range,
                         struct buf *ret_next)
{
    struct scan c;
    const struct keyindex *k = scan_from(&c, s->index, 0, span->from);

    for (; k && mvcc_span_contains(span, keyindex_key(k)); k = scan_next(&c)) {
        if (!*keys_left) {
            buf_clear(ret_next);
            buf_append_slice(ret_next, keyindex_key(k));
            return false;
        }
        (*keys_left)--;
        if (!range->keys++ || k->main < range->min)
            range->min = k->main;
        if (k->main > range->max)
            range->max = k->main;
    }
    return true;
}

uint64_t mvcc_staged_bytes(const struct mvcc *s)
{
    return s->txn.staged_bytes;
}

void mvcc_unstage(struct mvcc *s)
{
    INVARIANT(s->txn.writing && !s->txn.subs);
    if (s->txn.staged)
        memtable_drop_newest(s->memtable);
    s->txn.staged = 0;
    s->txn.staged_bytes = 0;
}

bool mvcc_make(struct mvcc *s, unsigned *keys_left)
{
    INVARIANT(s->txn.writing && !s->txn.rests);
    for (; s->txn.staged && *keys_left; (*keys_left)--) {
        struct mvcc_kv kv;
        uint32_t flags;
        int64_t sub;
        record_decode(memtable_get(s->memtable, s->revision + 1, s->txn.subs), &kv, &sub, &flags);
        store_count_record(s, index_add(s->index, kv.key, s->revision + 1, (uint32_t)sub, flags & RECORD_TOMBSTONE), kv.value.len, false);
        s->last_time_ns = kv.mod_time_ns;
        store_notify_change(s, &kv, flags & RECORD_TOMBSTONE);
        s->counters.deletes += (flags & RECORD_TOMBSTONE) != 0;
        s->txn.subs++;
        s->txn.staged--;
    }
    if (!s->txn.staged)
        s->txn.staged_bytes = 0;
    return !s->txn.staged;
}

void mvcc_rest(struct mvcc *s)
{
    INVARIANT(s->txn.writing && !s->txn.rests);
    s->txn.rests = true;
}

void mvcc_resume(struct mvcc *s)
{
    INVARIANT(s->txn.rests);
    s->txn.rests = false;
}
