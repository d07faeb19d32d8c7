/* SPDX-License-Identifier: Apache-2.0 */
/* Chunks of rows: a list of them, and in each the rows side by side. */
#include "raftd/node/leases/rows.h"

#include <stdalign.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/codec.h"
#include "common/mem.h"

#define CHUNK_ROWS 256u
#define CHUNK_BYTES 16384u /* of rows; more only in a single one */
#define CHUNK_BYTES_MIN 512u

struct rows_chunk {
    _Atomic uint32_t owners;
    uint32_t count;
    uint32_t cap;                /* bytes */
    uint32_t at[CHUNK_ROWS + 1]; /* where each begins, and where the last one ends */
    alignas(8) uint8_t bytes[];
};

/* ---- one chunk ---- */

static struct rows_chunk *chunk_new(uint32_t cap)
{
    struct rows_chunk *c = mem_alloc(sizeof *c + cap);

    c->owners = 1;
    c->count = 0;
    c->cap = cap;
    c->at[0] = 0;
    return c;
}

static void chunk_unref(struct rows_chunk *c)
{
    if (atomic_fetch_sub(&c->owners, 1) == 1)
        free(c);
}

static uint32_t used(const struct rows_chunk *c)
{
    return c->at[c->count];
}

static struct slice key_at(const struct rows *r, const struct rows_chunk *c, unsigned row)
{
    return slice_of(c->bytes + c->at[row], c->at[row + 1] - c->at[row] - r->tail_bytes);
}

/* As slice_compare; most keys differ in the first bytes, or are numbers. */
static int compare(struct slice a, struct slice b)
{
    if (a.len >= 8 && b.len >= 8) {
        uint64_t x = get_be64(a.data), y = get_be64(b.data);
        if (x != y || (a.len == 8 && b.len == 8))
            return (x > y) - (x < y);
    }
    return slice_compare(a, b);
}

/* From one chunk behind the last row of another. */
static void append(struct rows_chunk *to, const struct rows_chunk *from, unsigned row, unsigned count)
{
    uint32_t begin = from->at[row], end = used(to);

    memcpy(to->bytes + end, from->bytes + begin, from->at[row + count] - begin);
    for (unsigned i = 1; i <= count; i++)
        to->at[to->count + i] = end + from->at[row + i] - begin;
    to->count += count;
}

/* ---- places ---- */

/* Its first bytes as a number. Of two keys the greater one has no smaller number. */
static uint64_t head_of(struct slice key)
{
    uint8_t first[8] = {0};

    if (key.len >= sizeof first)
        return get_be64(key.data);
    put_bytes(first, key.data, key.len);
    return get_be64(first);
}

/* Does the chunk begin behind the key? */
static bool begins_behind(const struct rows *r, size_t chunk, struct slice key, uint64_t head)
{
    return r->heads[chunk] != head ? r->heads[chunk] > head : compare(key_at(r, r->chunks[chunk], 0), key) > 0;
}

/* The last chunk that begins at the key or below it, else the first one. */
static size_t chunk_of(const struct rows *r, struct slice key)
{
    uint64_t head = head_of(key);
    size_t low = 0, high = r->chunk_count, last = r->last.chunk;

    if (last < high && !begins_behind(r, last, key, head)) {
        if (last + 1 == high || begins_behind(r, last + 1, key, head))
            return last;
        low = last + 1;
    } else if (last < high) {
        high = last;
    }
    while (low + 1 < high) {
        size_t mid = low + (high - low) / 2;
        if (begins_behind(r, mid, key, head))
            high = mid;
        else
            low = mid;
    }
    return low;
}

/* The first row that is not below the key. */
struct rows_cursor rows_seek(const struct rows *r, struct slice key)
{
    struct rows_cursor place = {.chunk = chunk_of(r, key)};
    const struct rows_chunk *c = r->chunk_count ? r->chunks[place.chunk] : NULL;
    unsigned high = c ? c->count : 0, behind = r->last.row + 1;

    if (place.chunk == r->last.chunk && behind <= high && compare(key_at(r, c, behind - 1), key) < 0) {
        if (behind == high || compare(key_at(r, c, behind), key) >= 0)
            high = behind;
        place.row = behind;
    }
    while (place.row < high) {
        unsigned mid = (place.row + high) / 2;
        if (compare(key_at(r, c, mid), key) < 0)
            place.row = mid + 1;
        else
            high = mid;
    }
    return place;
}

/* The same to change it. */
static struct rows_cursor seek_to_change(struct rows *r, struct slice key)
{
    return r->last = rows_seek(r, key);
}

static bool is_at(const struct rows *r, struct rows_cursor place, struct slice key)
{
    return place.chunk < r->chunk_count && place.row < r->chunks[place.chunk]->count &&
           slice_equal(key_at(r, r->chunks[place.chunk], place.row), key);
}

bool rows_next(const struct rows *r, struct rows_cursor *place, struct slice *ret_key, const uint8_t **ret_tail)
{
    if (place->chunk < r->chunk_count && place->row == r->chunks[place->chunk]->count)
        *place = (struct rows_cursor){.chunk = place->chunk + 1};
    if (place->chunk >= r->chunk_count)
        return false;
    *ret_key = key_at(r, r->chunks[place->chunk], place->row++);
    if (ret_tail)
        *ret_tail = ret_key->data + ret_key->len;
    return true;
}

/* ---- changing ---- */

static void insert_chunk(struct rows *r, size_t at, struct rows_chunk *c)
{
    size_t behind = r->chunk_count - at;

    r->chunks = mem_grow(r->chunks, &r->chunk_cap, r->chunk_count + 1, sizeof *r->chunks);
    r->heads = mem_grow(r->heads, &r->head_cap, r->chunk_count + 1, sizeof *r->heads);
    memmove(r->chunks + at + 1, r->chunks + at, behind * sizeof *r->chunks);
    memmove(r->heads + at + 1, r->heads + at, behind * sizeof *r->heads);
    r->chunks[at] = c;
    r->chunk_count++;
}

static void remove_chunk(struct rows *r, size_t at)
{
    size_t behind = --r->chunk_count - at;

    chunk_unref(r->chunks[at]);
    memmove(r->chunks + at, r->chunks + at + 1, behind * sizeof *r->chunks);
    memmove(r->heads + at, r->heads + at + 1, behind * sizeof *r->heads);
}

/* Its first row is another one. */
static void note_head(struct rows *r, size_t at)
{
    r->heads[at] = head_of(key_at(r, r->chunks[at], 0));
}

/* A chunk that nobody else has, with room for so many bytes more. */
static struct rows_chunk *own(struct rows *r, size_t at, size_t more)
{
    struct rows_chunk *old = r->chunks[at], *c;
    size_t need = used(old) + more, cap = old->cap;

    if (old->owners == 1 && need <= cap)
        return old;
    while (cap < need)
        cap *= 2;
    if (cap > CHUNK_BYTES)
        cap = need > CHUNK_BYTES ? need : CHUNK_BYTES;
    c = chunk_new((uint32_t)cap);
    append(c, old, 0, old->count);
    chunk_unref(old);
    r->chunks[at] = c;
    return c;
}

static bool has_room(const struct rows_chunk *c, size_t len)
{
    return !c->count || (c->count < CHUNK_ROWS && used(c) + len <= CHUNK_BYTES);
}

/* Behind rows that come in order full chunks are left. Returns where the place is then. */
static struct rows_cursor divide(struct rows *r, struct rows_cursor place)
{
    struct rows_chunk *c = own(r, place.chunk, 0), *behind;
    unsigned keep = place.row * 4 >= c->count * 3 ? place.row : c->count / 2, moved = c->count - keep;

    behind = chunk_new(moved ? CHUNK_BYTES > used(c) ? CHUNK_BYTES : used(c) : CHUNK_BYTES_MIN);
    append(behind, c, keep, moved);
    c->count = keep;
    insert_chunk(r, place.chunk + 1, behind);
    if (moved)
        note_head(r, place.chunk + 1);
    if (moved && place.row <= keep)
        return place;
    return (struct rows_cursor){.chunk = place.chunk + 1, .row = place.row - keep};
}

uint8_t *rows_put(struct rows *r, struct slice key, bool *ret_is_new)
{
    struct rows_cursor place = seek_to_change(r, key);
    uint32_t len = (uint32_t)(key.len + r->tail_bytes);
    struct rows_chunk *c;
    uint8_t *row;

    *ret_is_new = !is_at(r, place, key);
    if (!*ret_is_new) {
        c = own(r, place.chunk, 0);
        return c->bytes + c->at[place.row] + key.len;
    }
    if (!r->chunk_count)
        insert_chunk(r, 0, chunk_new(CHUNK_BYTES_MIN));
    while (!has_room(r->chunks[place.chunk], len))
        place = divide(r, place);
    c = own(r, place.chunk, len);
    row = c->bytes + c->at[place.row];
    memmove(row + len, row, used(c) - c->at[place.row]);
    for (unsigned i = ++c->count; i > place.row; i--)
        c->at[i] = c->at[i - 1] + len;
    memcpy(row, key.data, key.len);
    memset(row + key.len, 0, r->tail_bytes);
    r->count++;
    r->last = place;
    if (!place.row)
        note_head(r, place.chunk);
    return row + key.len;
}

const uint8_t *rows_get(const struct rows *r, struct slice key)
{
    struct rows_cursor place = rows_seek(r, key);

    return is_at(r, place, key) ? r->chunks[place.chunk]->bytes + r->chunks[place.chunk]->at[place.row] + key.len : NULL;
}

uint8_t *rows_edit(struct rows *r, struct slice key)
{
    struct rows_cursor place = seek_to_change(r, key);
    struct rows_chunk *c;

    if (!is_at(r, place, key))
        return NULL;
    c = own(r, place.chunk, 0);
    return c->bytes + c->at[place.row] + key.len;
}

/* Two neighbours that are half empty together become one. */
static void join(struct rows *r, size_t at)
{
    const struct rows_chunk *next;
    struct rows_chunk *c;

    if (at + 1 >= r->chunk_count)
        return;
    next = r->chunks[at + 1];
    if (r->chunks[at]->count + next->count > CHUNK_ROWS / 2 || used(r->chunks[at]) + used(next) > CHUNK_BYTES / 2)
        return;
    c = own(r, at, used(next));
    append(c, next, 0, next->count);
    remove_chunk(r, at + 1);
}

bool rows_remove(struct rows *r, struct slice key)
{
    struct rows_cursor place = seek_to_change(r, key);
    struct rows_chunk *c;
    uint32_t len;

    if (!is_at(r, place, key))
        return false;
    r->count--;
    if (r->chunks[place.chunk]->count == 1) {
        remove_chunk(r, place.chunk);
        return true;
    }
    c = own(r, place.chunk, 0);
    len = c->at[place.row + 1] - c->at[place.row];
    memmove(c->bytes + c->at[place.row], c->bytes + c->at[place.row + 1], used(c) - c->at[place.row + 1]);
    for (unsigned i = place.row + 1; i < c->count; i++)
        c->at[i] = c->at[i + 1] - len;
    c->count--;
    if (!place.row)
        note_head(r, place.chunk);
    join(r, place.chunk);
    return true;
}

/* ---- copies ---- */

struct rows rows_copy(const struct rows *r)
{
    struct rows copy = *r;

    copy.chunks = r->chunk_count ? mem_copy(r->chunks, r->chunk_count * sizeof(struct rows_chunk *)) : NULL;
    copy.heads = r->chunk_count ? mem_copy(r->heads, r->chunk_count * sizeof *r->heads) : NULL;
    copy.chunk_cap = copy.head_cap = r->chunk_count;
    for (size_t i = 0; i < r->chunk_count; i++)
        atomic_fetch_add(&r->chunks[i]->owners, 1);
    return copy;
}

void rows_fini(struct rows *r)
{
    for (size_t i = 0; i < r->chunk_count; i++)
        chunk_unref(r->chunks[i]);
    free(r->chunks);
    free(r->heads);
    *r = (struct rows){.tail_bytes = r->tail_bytes};
}
