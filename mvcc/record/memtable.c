/* SPDX-License-Identifier: Apache-2.0 */
/* Records in memory. */
#include "mvcc/record/memtable.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "common/mem.h"
#include "mvcc/record/record.h"

#define FREED_BYTES (4u << 20) /* at once */
#define CHUNK_BYTES (1u << 20)
#define EXPECTED_BYTES 512u /* of the next record, which is likely as long as the last, and whose room is in no cache yet */

struct chunk {
    SLIST_ENTRY(chunk) link;
    size_t used, size;
    uint8_t data[];
};

struct memtable {
    SLIST_HEAD(, chunk) chunks; /* newest first */
    uint8_t **records;
    size_t count, cap;
    size_t *mains; /* first_main + i begins at records[mains[i]] */
    size_t main_count, main_cap;
    mvcc_rev first_main;
    bool is_sparse;
    mvcc_rev next_main; /* of a sparse one, which has no mains */
    uint64_t bytes;
};

struct memtable *memtable_new(mvcc_rev first_main)
{
    struct memtable *t = mem_zero(sizeof *t);

    SLIST_INIT(&t->chunks);
    t->first_main = first_main;
    return t;
}

struct memtable *memtable_new_sparse(mvcc_rev first_main)
{
    struct memtable *t = memtable_new(first_main);

    t->is_sparse = true;
    t->next_main = first_main;
    return t;
}

bool memtable_free_part(struct memtable *t)
{
    for (size_t bytes = 0; bytes < FREED_BYTES && !SLIST_EMPTY(&t->chunks);) {
        struct chunk *c = SLIST_FIRST(&t->chunks);
        bytes += c->size;
        SLIST_REMOVE_HEAD(&t->chunks, link);
        free(c);
    }
    if (!SLIST_EMPTY(&t->chunks))
        return true;
    memtable_free(t);
    return false;
}

void memtable_free(struct memtable *t)
{
    struct chunk *c;

    if (!t)
        return;
    while ((c = SLIST_FIRST(&t->chunks))) {
        SLIST_REMOVE_HEAD(&t->chunks, link);
        free(c);
    }
    free(t->records);
    free(t->mains);
    free(t);
}

static uint8_t *take_room(struct memtable *t, size_t len)
{
    struct chunk *c = SLIST_FIRST(&t->chunks);

    len = (len + 7) & ~(size_t)7;
    if (!c || c->size - c->used < len) {
        size_t size = len > CHUNK_BYTES ? len : CHUNK_BYTES;
        c = mem_alloc(sizeof *c + size);
        c->used = 0;
        c->size = size;
        SLIST_INSERT_HEAD(&t->chunks, c, link);
    }
    c->used += len;
    mem_expect(c->data + c->used, len < EXPECTED_BYTES ? len : EXPECTED_BYTES);
    t->bytes += len + sizeof *t->records;
    return c->data + c->used - len;
}

uint8_t *memtable_add(struct memtable *t, mvcc_rev main, int64_t sub, size_t len)
{
    if (t->is_sparse) {
        INVARIANT(main >= t->next_main - 1);
        t->next_main = main + 1;
    } else if (sub == 0) {
        INVARIANT(main == memtable_next_main(t));
        t->mains = mem_grow(t->mains, &t->main_cap, t->main_count + 1, sizeof *t->mains);
        t->mains[t->main_count++] = t->count;
    }
    INVARIANT(t->is_sparse || (main == memtable_next_main(t) - 1 && t->mains[t->main_count - 1] + (size_t)sub == t->count));
    t->records = mem_grow(t->records, &t->cap, t->count + 1, sizeof *t->records);
    return t->records[t->count++] = take_room(t, len);
}

/* The record at the end of the newest chunk; its chunk goes when it was the only one there. */
static void give_room_back(struct memtable *t, const uint8_t *record, size_t len)
{
    struct chunk *c = SLIST_FIRST(&t->chunks);

    len = (len + 7) & ~(size_t)7;
    INVARIANT(record == c->data + c->used - len);
    c->used -= len;
    t->bytes -= len + sizeof *t->records;
    if (!c->used) {
        SLIST_REMOVE_HEAD(&t->chunks, link);
        free(c);
    }
}

/* Where its newest revision begins. */
static size_t newest_begin(const struct memtable *t)
{
    size_t begin = t->count;

    if (!t->is_sparse)
        return t->mains[t->main_count - 1];
    while (begin && record_position(t->records[begin - 1]).main == t->next_main - 1)
        begin--;
    return begin;
}

void memtable_drop_newest(struct memtable *t)
{
    size_t begin = newest_begin(t);

    if (t->is_sparse)
        t->next_main--;
    else
        t->main_count--;
    while (t->count > begin) {
        const uint8_t *record = t->records[--t->count];
        give_room_back(t, record, record_len(record));
    }
}

static const uint8_t *find_in_gaps(const struct memtable *t, struct mvcc_position at)
{
    size_t low = 0, high = t->count;

    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (position_is_before(record_position(t->records[mid]), at))
            low = mid + 1;
        else
            high = mid;
    }
    return low < t->count && !position_is_before(at, record_position(t->records[low])) ? t->records[low] : NULL;
}

const uint8_t *memtable_get(const struct memtable *t, mvcc_rev main, int64_t sub)
{
    size_t at, end;

    if (t->is_sparse)
        return find_in_gaps(t, (struct mvcc_position){main, sub});
    if (main < t->first_main || main >= memtable_next_main(t))
        return NULL;
    at = t->mains[main - t->first_main] + (size_t)sub;
    end = main + 1 < memtable_next_main(t) ? t->mains[main + 1 - t->first_main] : t->count;
    return at < end ? t->records[at] : NULL;
}

size_t memtable_count(const struct memtable *t)
{
    return t->count;
}

uint8_t *memtable_record(const struct memtable *t, size_t at)
{
    return t->records[at];
}

mvcc_rev memtable_first_main(const struct memtable *t)
{
    return t->first_main;
}

mvcc_rev memtable_next_main(const struct memtable *t)
{
    return t->is_sparse ? t->next_main : t->first_main + (mvcc_rev)t->main_count;
}

uint64_t memtable_bytes(const struct memtable *t)
{
    return t->bytes;
}
