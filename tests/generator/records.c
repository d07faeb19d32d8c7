/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/generator/records.h"

#include "mvcc/mvcc.h"
#include "proto/fields.h"
#include "proto/kv.pb-c.h"

struct slice bytes_join(struct arena *arena, struct slice a, struct slice b)
{
    uint8_t *both = arena_alloc(arena, a.len + b.len + 1);

    if (a.len)
        memcpy(both, a.data, a.len);
    if (b.len)
        memcpy(both + a.len, b.data, b.len);
    return slice_of(both, a.len + b.len);
}

bool bytes_contain(struct slice bytes, struct slice part)
{
    return !part.len || (bytes.len && memmem(bytes.data, bytes.len, part.data, part.len));
}

bool bytes_end_with(struct slice bytes, struct slice suffix)
{
    return bytes.len >= suffix.len && slice_equal(slice_behind(bytes, bytes.len - suffix.len), suffix);
}

const struct record *records_find(struct records all, struct slice key)
{
    for (size_t i = 0; i < all.count; i++)
        if (slice_equal(all.items[i].key, key))
            return &all.items[i];
    return NULL;
}

/* `r` is NULL to remove the key. */
static struct records replace(struct records all, struct slice key, const struct record *r, struct arena *arena)
{
    struct record *items = arena_alloc(arena, (all.count + 1) * sizeof *items);
    size_t count = 0, i = 0;

    while (i < all.count && slice_compare(all.items[i].key, key) < 0)
        items[count++] = all.items[i++];
    if (r)
        items[count++] = *r;
    for (; i < all.count; i++)
        if (!slice_equal(all.items[i].key, key))
            items[count++] = all.items[i];
    return (struct records){items, count};
}

struct records records_with(struct records all, const struct record *r, struct arena *arena)
{
    return replace(all, r->key, r, arena);
}

struct records records_without(struct records all, struct slice key, struct arena *arena)
{
    return replace(all, key, NULL, arena);
}

struct reading {
    struct slice part;
    struct arena *arena;
    struct buf items;
};

static bool add_record(const struct mvcc_kv *kv, void *arg)
{
    struct reading *reading = arg;
    const Mvccpb__Author *author;
    struct record r = {.lease = kv->lease, .create_rev = kv->create_rev, .mod_rev = kv->mod_rev, .version = kv->version};

    if (!bytes_contain(kv->key, reading->part))
        return true;
    r.key = arena_copy(reading->arena, kv->key);
    r.value = arena_copy(reading->arena, kv->value);
    author = mvccpb__author__unpack(&reading->arena->allocator, kv->author.len, kv->author.data);
    if (author && author->who_case == MVCCPB__AUTHOR__WHO_USER && !author->is_rollback)
        r.user = slice_of_field(author->user);
    buf_append(&reading->items, &r, sizeof r);
    return true;
}

enum status records_read(struct mvcc *store, struct slice part, struct arena *arena, struct records *ret_records)
{
    struct reading reading = {.part = part, .arena = arena};
    struct mvcc_query query = {.span = mvcc_span_of(BYTES("\0"), BYTES("\0")), .values = true};
    struct mvcc_range_result result;
    enum status st = mvcc_range(store, &query, add_record, &reading, &result);
    size_t bytes = buf_len(&reading.items);
    struct record *items = arena_alloc(arena, bytes + 1);

    if (bytes)
        memcpy(items, buf_slice(&reading.items).data, bytes);
    *ret_records = (struct records){items, bytes / sizeof *items};
    buf_fini(&reading.items);
    return st;
}
