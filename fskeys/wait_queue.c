/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/wait_queue.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fskeys/ns.h"
#include "proto/lock_keys.h"

#define OWNER_BYTES (2 * LOCK_NUMBER_DIGITS)
#define EXCERPT_ENTRIES 4 /* the waiter, its blocker, and two entries that the waiter's owner is still releasing */

void wait_queue_prefix(struct slice file, bool is_fcntl, struct buf *ret_prefix)
{
    buf_clear(ret_prefix);
    buf_append(ret_prefix, LOCK_KEY_BEGIN, LOCK_KEY_BEGIN_BYTES);
    buf_append_slice(ret_prefix, file);
    buf_append_byte(ret_prefix, 0);
    buf_append_byte(ret_prefix, is_fcntl ? 'p' : 'f');
}

void wait_queue_entry_key(struct slice prefix, uint64_t session, uint64_t owner, uint64_t number, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append_slice(ret_key, prefix);
    buf_printf(ret_key, "%016" PRIx64 "%016" PRIx64 "%016" PRIx64, session, owner, number);
}

void wait_queue_entry_value(const struct ranges *r, bool is_held, struct buf *out)
{
    buf_append_text(out, is_held ? LOCK_VALUE_HELD : "");
    ranges_write(r, out);
}

static void add_read(struct buf *txn, enum txn_branch b, struct range_args range)
{
    CLEANUP(buf_fini) struct buf end = {0};

    ns_prefix_end(range.key, &end);
    range.end = buf_slice(&end);
    txn_range(txn, b, &range);
}

void wait_queue_txn_read(struct buf *txn, enum txn_branch b, struct slice prefix)
{
    add_read(txn, b, (struct range_args){.key = prefix});
}

void wait_queue_txn_read_excerpt(struct buf *txn, enum txn_branch b, struct slice prefix, int64_t create_rev)
{
    add_read(txn, b, (struct range_args){.key = prefix, .limit = EXCERPT_ENTRIES, .max_create_rev = create_rev, .newest_first = true});
}

/* Without "held", a value starts with 's' or 'x', so it sorts after all values that have that prefix. */
void wait_queue_txn_if_none_held(struct buf *txn, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf end = {0}, after_held = {0};

    ns_prefix_end(prefix, &end);
    ns_prefix_end(slice_of_text(LOCK_VALUE_HELD), &after_held);
    txn_if_all_values_above(txn, prefix, buf_slice(&end), buf_slice(&after_held));
}

static int compare_entries(const void *a, const void *b)
{
    const struct wait_queue_entry *one = a, *other = b;

    return (one->create_rev > other->create_rev) - (one->create_rev < other->create_rev);
}

/* Skips longer keys under the prefix: they belong to the queue of another file, whose key contains a NUL. */
void wait_queue_read(struct wait_queue *l, const Etcdserverpb__RangeResponse *r, struct slice prefix)
{
    *l = (struct wait_queue){.rev = r->header ? r->header->revision : 0};
    if (r->n_kvs)
        l->list = mem_zero(r->n_kvs * sizeof *l->list);
    for (size_t i = 0; i < r->n_kvs; i++) {
        const Mvccpb__KeyValue *kv = r->kvs[i];
        struct slice value = slice_of(kv->value.data, kv->value.len), held = slice_of_text(LOCK_VALUE_HELD);
        struct wait_queue_entry *p = &l->list[l->count];
        if (kv->key.len != prefix.len + LOCK_NAME_BYTES)
            continue;
        p->key = slice_of(kv->key.data, kv->key.len);
        p->owner = slice_of(kv->key.data + prefix.len, OWNER_BYTES);
        p->create_rev = kv->create_revision;
        p->is_held = slice_has_prefix(value, held);
        if (p->is_held)
            value = slice_of(value.data + held.len, value.len - held.len);
        ranges_read(&p->ranges, value);
        l->count++;
    }
    if (l->count)
        qsort(l->list, l->count, sizeof *l->list, compare_entries);
}

void wait_queue_fini(struct wait_queue *l)
{
    for (size_t i = 0; i < l->count; i++)
        ranges_fini(&l->list[i].ranges);
    free(l->list);
    *l = (struct wait_queue){0};
}

struct wait_queue_entry *wait_queue_find(const struct wait_queue *l, struct slice key)
{
    for (size_t i = 0; i < l->count; i++)
        if (slice_equal(l->list[i].key, key))
            return &l->list[i];
    return NULL;
}

struct wait_queue_entry *wait_queue_blocker(const struct wait_queue *l, const struct wait_queue_entry *p)
{
    size_t place = (size_t)(p - l->list);

    if (p->is_held)
        return NULL;
    for (size_t i = l->count; i-- > 0;) {
        struct wait_queue_entry *other = &l->list[i];
        bool has_priority = i < place || other->is_held;
        if (has_priority && !slice_equal(other->owner, p->owner) && !ranges_are_compatible(&other->ranges, &p->ranges))
            return other;
    }
    return NULL;
}

/* Returns whether the entry belongs to another owner and conflicts with the range. */
static bool conflicts(const struct wait_queue_entry *p, struct slice own, const struct range *wanted)
{
    size_t name = p->key.len - LOCK_NAME_BYTES;

    if (own.len == p->key.len && slice_equal(slice_of(own.data + name, OWNER_BYTES), p->owner))
        return false;
    return ranges_find_conflict(&p->ranges, wanted) != NULL;
}

const struct wait_queue_entry *wait_queue_find_conflict(const struct wait_queue *l, struct slice own, const struct range *wanted)
{
    for (size_t i = 0; i < l->count; i++)
        if (conflicts(&l->list[i], own, wanted))
            return &l->list[i];
    return NULL;
}

const struct wait_queue_entry *wait_queue_find_holder(struct wait_queue *l, struct slice own, const struct range *wanted)
{
    struct wait_queue_entry *blocker;

    for (size_t i = 0; i < l->count; i++)
        l->list[i].blocks_waiter = false;
    for (size_t i = 0; i < l->count; i++) {
        if (!conflicts(&l->list[i], own, wanted))
            continue;
        blocker = wait_queue_blocker(l, &l->list[i]);
        if (!blocker)
            return &l->list[i];
        blocker->blocks_waiter = true;
    }
    return NULL;
}
