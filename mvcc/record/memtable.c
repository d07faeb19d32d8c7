/* SPDX-License-Identifier: Apache-2.0 */
/* Records in memory. */
#include "mvcc/record/memtable.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/codec.h"
#include "common/mem.h"
#include "mvcc/record/record.h"
#include "mvcc/record/spill_file.h"

#define FREED_BYTES (4u << 20) /* at once */
#define CHUNK_BYTES (1u << 20)
#define EXPECTED_BYTES 512u /* of the next record, which is likely as long as the last, and whose room is in no cache yet */

struct chunk {
    SLIST_ENTRY(chunk) link;
    size_t used, size;
    uint8_t *data;
    size_t first, count;  /* its records */
    mvcc_rev excess_of;   /* the revision that began it after spill_bytes; 0: none did, and it stays in memory */
    uint64_t file_offset; /* reserved if excess_of is set */
    bool is_spilled;      /* data is a mapping of the spill file */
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
    mvcc_rev newest_main;
    uint64_t newest_bytes; /* of that revision */
    const char *spill_dir; /* NULL: nothing is spilled */
    uint64_t spill_bytes;
    struct spill_file spill;
    struct mvcc_spill_backlog backlog;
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

void memtable_allow_spill(struct memtable *t, const char *dir, uint64_t spill_bytes)
{
    t->spill_dir = spill_bytes ? dir : NULL;
    t->spill_bytes = spill_bytes;
}

static void free_newest_chunk(struct memtable *t)
{
    struct chunk *c = SLIST_FIRST(&t->chunks);

    SLIST_REMOVE_HEAD(&t->chunks, link);
    if (c->excess_of)
        spill_file_release(&t->spill, c->file_offset, c->is_spilled ? c->data : NULL, c->used);
    if (!c->is_spilled)
        free(c->data);
    free(c);
}

bool memtable_free_part(struct memtable *t)
{
    for (size_t bytes = 0; bytes < FREED_BYTES && !SLIST_EMPTY(&t->chunks);) {
        bytes += SLIST_FIRST(&t->chunks)->size;
        free_newest_chunk(t);
    }
    if (!SLIST_EMPTY(&t->chunks))
        return true;
    memtable_free(t);
    return false;
}

void memtable_free(struct memtable *t)
{
    if (!t)
        return;
    while (!SLIST_EMPTY(&t->chunks))
        free_newest_chunk(t);
    free(t->records);
    free(t->mains);
    free(t);
}

/* The records get their checksums first, so that a flush can verify them and need not write to the mapping. Returns 0 or an errno. */
static int spill_chunk(struct memtable *t, struct chunk *c)
{
    uint8_t **records = t->records + c->first, *map = NULL;
    int error;

    for (size_t i = 0; i < c->count; i++)
        if (!get_le32(records[i]))
            record_seal(records[i], record_len(records[i]));
    error = spill_file_store(&t->spill, t->spill_dir, c->file_offset, slice_of(c->data, c->used), &map);
    if (error)
        return error;
    for (size_t i = 0; i < c->count; i++)
        records[i] = map + (records[i] - c->data);
    free(c->data);
    c->data = map;
    c->is_spilled = true;
    return 0;
}

/* The newest chunk is still being filled. So a spilled chunk holds records of one revision only, and never changes. */
void memtable_spill(struct memtable *t)
{
    struct chunk *c = SLIST_FIRST(&t->chunks);

    t->backlog = (struct mvcc_spill_backlog){0};
    while (c && (c = SLIST_NEXT(c, link)) && c->excess_of && c->excess_of == t->newest_main) {
        if (!c->is_spilled && !t->backlog.error)
            t->backlog.error = spill_chunk(t, c);
        if (!c->is_spilled)
            t->backlog.bytes += c->used;
    }
    t->backlog.is_disk_full = t->backlog.error == ENOSPC || t->backlog.error == EDQUOT;
}

struct mvcc_spill_backlog memtable_spill_backlog(const struct memtable *t)
{
    return t->backlog;
}

bool memtable_is_intact(const struct memtable *t)
{
    const struct chunk *c;

    SLIST_FOREACH (c, &t->chunks, link)
        for (size_t i = c->first; c->is_spilled && i < c->first + c->count; i++) {
            const uint8_t *record = t->records[i];
            size_t len = record_len(record);
            if (len > (size_t)(c->data + c->used - record) ||
                !record_is_valid(slice_of(record, len), c->excess_of, record_position(record).sub))
                return false;
        }
    return true;
}

static struct chunk *add_chunk(struct memtable *t, size_t size)
{
    struct chunk *c = mem_alloc(sizeof *c);

    *c = (struct chunk){.size = size, .data = mem_alloc(size), .first = t->count};
    SLIST_INSERT_HEAD(&t->chunks, c, link);
    if (t->spill_dir && t->newest_bytes >= t->spill_bytes) {
        c->excess_of = t->newest_main;
        c->file_offset = spill_file_reserve(&t->spill, size);
        memtable_spill(t);
    }
    return c;
}

static void set_newest(struct memtable *t, mvcc_rev main)
{
    t->newest_main = main;
    t->newest_bytes = 0;
    t->backlog = (struct mvcc_spill_backlog){0};
}

static uint8_t *take_room(struct memtable *t, mvcc_rev main, size_t len)
{
    struct chunk *c = SLIST_FIRST(&t->chunks);

    len = (len + 7) & ~(size_t)7;
    if (main != t->newest_main)
        set_newest(t, main);
    if (!c || c->size - c->used < len)
        c = add_chunk(t, len > CHUNK_BYTES ? len : CHUNK_BYTES);
    t->newest_bytes += len;
    c->count++;
    c->used += len;
    mem_expect(c->data + c->used, len < EXPECTED_BYTES ? len : EXPECTED_BYTES);
    t->bytes += len + sizeof *t->records;
    return c->data + c->used - len;
}

uint8_t *memtable_add(struct memtable *t, mvcc_rev main, int64_t sub, size_t len)
{
    uint8_t *room;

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
    room = take_room(t, main, len);
    return t->records[t->count++] = room;
}

/* Forgets the records from `begin` on that are in the newest chunk. It reads none of them, because they may be on disk. */
static void give_room_back(struct memtable *t, size_t begin)
{
    struct chunk *c = SLIST_FIRST(&t->chunks);
    size_t kept = begin > c->first ? begin - c->first : 0, used = (size_t)(t->records[c->first + kept] - c->data);

    t->bytes -= c->used - used + (c->count - kept) * sizeof *t->records;
    t->count = c->first + kept;
    if (!kept) {
        free_newest_chunk(t);
        return;
    }
    c->count = kept;
    c->used = used;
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
    while (t->count > begin)
        give_room_back(t, begin);
    set_newest(t, 0);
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
