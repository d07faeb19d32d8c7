/* SPDX-License-Identifier: Apache-2.0 */
/* A sorted array of chunks. Each chunk stores its rows contiguously. */
#include "raftd/state/lease/chunk_table.h"

#include <stdalign.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/codec.h"
#include "common/mem.h"

#define CHUNK_ROWS 256u
#define CHUNK_BYTES 16384u /* only a chunk with a single row may be larger */
#define CHUNK_BYTES_MIN 512u

struct chunk_table_chunk {
    _Atomic uint32_t refs;
    uint32_t count;
    uint32_t cap;                /* bytes */
    uint32_t at[CHUNK_ROWS + 1]; /* the offset of each row, and the end of the last one */
    alignas(8) uint8_t bytes[];
};

/* ---- one chunk ---- */

static struct chunk_table_chunk *chunk_new(uint32_t cap)
{
    struct chunk_table_chunk *c = mem_alloc(sizeof *c + cap);

    c->refs = 1;
    c->count = 0;
    c->cap = cap;
    c->at[0] = 0;
    return c;
}

static void chunk_unref(struct chunk_table_chunk *c)
{
    if (atomic_fetch_sub(&c->refs, 1) == 1)
        free(c);
}

static uint32_t used(const struct chunk_table_chunk *c)
{
    return c->at[c->count];
}

static struct slice key_at(const struct chunk_table *r, const struct chunk_table_chunk *c, unsigned row)
{
    return slice_of(c->bytes + c->at[row], c->at[row + 1] - c->at[row] - r->tail_bytes);
}

/* Appends count rows of another chunk. */
static void append(struct chunk_table_chunk *to, const struct chunk_table_chunk *from, unsigned row, unsigned count)
{
    uint32_t begin = from->at[row], end = used(to);

    memcpy(to->bytes + end, from->bytes + begin, from->at[row + count] - begin);
    for (unsigned i = 1; i <= count; i++)
        to->at[to->count + i] = end + from->at[row + i] - begin;
    to->count += count;
}

/* ---- searching ---- */

/* Returns the last chunk whose first key is <= key, or else the first chunk. */
static size_t chunk_of(const struct chunk_table *r, struct slice key)
{
    size_t low = 0, high = r->chunk_count;

    while (low + 1 < high) {
        size_t mid = low + (high - low) / 2;
        if (slice_compare(key_at(r, r->chunks[mid], 0), key) > 0)
            high = mid;
        else
            low = mid;
    }
    return low;
}

struct chunk_table_cursor chunk_table_seek(const struct chunk_table *r, struct slice key)
{
    struct chunk_table_cursor cursor = {.chunk = chunk_of(r, key)};
    const struct chunk_table_chunk *c = r->chunk_count ? r->chunks[cursor.chunk] : NULL;
    unsigned high = c ? c->count : 0;

    while (cursor.row < high) {
        unsigned mid = (cursor.row + high) / 2;
        if (slice_compare(key_at(r, c, mid), key) < 0)
            cursor.row = mid + 1;
        else
            high = mid;
    }
    return cursor;
}

static bool is_at(const struct chunk_table *r, struct chunk_table_cursor cursor, struct slice key)
{
    return cursor.chunk < r->chunk_count && cursor.row < r->chunks[cursor.chunk]->count &&
           slice_equal(key_at(r, r->chunks[cursor.chunk], cursor.row), key);
}

bool chunk_table_next(const struct chunk_table *r, struct chunk_table_cursor *cursor, struct slice *ret_key, const uint8_t **ret_value)
{
    if (cursor->chunk < r->chunk_count && cursor->row == r->chunks[cursor->chunk]->count)
        *cursor = (struct chunk_table_cursor){.chunk = cursor->chunk + 1};
    if (cursor->chunk >= r->chunk_count)
        return false;
    *ret_key = key_at(r, r->chunks[cursor->chunk], cursor->row++);
    if (ret_value)
        *ret_value = ret_key->data + ret_key->len;
    return true;
}

/* ---- changing ---- */

static void insert_chunk(struct chunk_table *r, size_t at, struct chunk_table_chunk *c)
{
    size_t after = r->chunk_count - at;

    r->chunks = mem_grow(r->chunks, &r->chunk_cap, r->chunk_count + 1, sizeof *r->chunks);
    memmove(r->chunks + at + 1, r->chunks + at, after * sizeof *r->chunks);
    r->chunks[at] = c;
    r->chunk_count++;
}

static void remove_chunk(struct chunk_table *r, size_t at)
{
    size_t after = --r->chunk_count - at;

    chunk_unref(r->chunks[at]);
    memmove(r->chunks + at, r->chunks + at + 1, after * sizeof *r->chunks);
}

/* Returns the chunk unshared and with space for `more` bytes, copying it if necessary. */
static struct chunk_table_chunk *make_writable(struct chunk_table *r, size_t at, size_t more)
{
    struct chunk_table_chunk *old = r->chunks[at], *c;
    size_t need = used(old) + more, cap = old->cap;

    if (old->refs == 1 && need <= cap)
        return old;
    while (cap < need)
        cap *= 2;
    if (cap > CHUNK_BYTES)
        cap = MAX(need, CHUNK_BYTES);
    c = chunk_new((uint32_t)cap);
    append(c, old, 0, old->count);
    chunk_unref(old);
    r->chunks[at] = c;
    return c;
}

static bool has_space(const struct chunk_table_chunk *c, size_t len)
{
    return !c->count || (c->count < CHUNK_ROWS && used(c) + len <= CHUNK_BYTES);
}

/* Splits a full chunk and returns the new position of the cursor. Ascending inserts leave full chunks behind. */
static struct chunk_table_cursor split_chunk(struct chunk_table *r, struct chunk_table_cursor cursor)
{
    struct chunk_table_chunk *c = make_writable(r, cursor.chunk, 0), *after;
    unsigned keep = cursor.row * 4 >= c->count * 3 ? cursor.row : c->count / 2, moved = c->count - keep;

    after = chunk_new(moved ? MAX(CHUNK_BYTES, used(c)) : CHUNK_BYTES_MIN);
    append(after, c, keep, moved);
    c->count = keep;
    insert_chunk(r, cursor.chunk + 1, after);
    if (moved && cursor.row <= keep)
        return cursor;
    return (struct chunk_table_cursor){.chunk = cursor.chunk + 1, .row = cursor.row - keep};
}

uint8_t *chunk_table_put(struct chunk_table *r, struct slice key, bool *ret_is_new)
{
    struct chunk_table_cursor cursor = chunk_table_seek(r, key);
    uint32_t len = (uint32_t)(key.len + r->tail_bytes);
    struct chunk_table_chunk *c;
    uint8_t *row;

    *ret_is_new = !is_at(r, cursor, key);
    if (!*ret_is_new) {
        c = make_writable(r, cursor.chunk, 0);
        return c->bytes + c->at[cursor.row] + key.len;
    }
    if (!r->chunk_count)
        insert_chunk(r, 0, chunk_new(CHUNK_BYTES_MIN));
    while (!has_space(r->chunks[cursor.chunk], len))
        cursor = split_chunk(r, cursor);
    c = make_writable(r, cursor.chunk, len);
    row = c->bytes + c->at[cursor.row];
    memmove(row + len, row, used(c) - c->at[cursor.row]);
    for (unsigned i = ++c->count; i > cursor.row; i--)
        c->at[i] = c->at[i - 1] + len;
    memcpy(row, key.data, key.len);
    memset(row + key.len, 0, r->tail_bytes);
    r->count++;
    return row + key.len;
}

const uint8_t *chunk_table_get(const struct chunk_table *r, struct slice key)
{
    struct chunk_table_cursor cursor = chunk_table_seek(r, key);

    return is_at(r, cursor, key) ? r->chunks[cursor.chunk]->bytes + r->chunks[cursor.chunk]->at[cursor.row] + key.len : NULL;
}

uint8_t *chunk_table_edit(struct chunk_table *r, struct slice key)
{
    struct chunk_table_cursor cursor = chunk_table_seek(r, key);
    struct chunk_table_chunk *c;

    if (!is_at(r, cursor, key))
        return NULL;
    c = make_writable(r, cursor.chunk, 0);
    return c->bytes + c->at[cursor.row] + key.len;
}

/* Merges a chunk with the next one if the result is at most half full. */
static void merge_chunks(struct chunk_table *r, size_t at)
{
    const struct chunk_table_chunk *next;
    struct chunk_table_chunk *c;

    if (at + 1 >= r->chunk_count)
        return;
    next = r->chunks[at + 1];
    if (r->chunks[at]->count + next->count > CHUNK_ROWS / 2 || used(r->chunks[at]) + used(next) > CHUNK_BYTES / 2)
        return;
    c = make_writable(r, at, used(next));
    append(c, next, 0, next->count);
    remove_chunk(r, at + 1);
}

bool chunk_table_remove(struct chunk_table *r, struct slice key)
{
    struct chunk_table_cursor cursor = chunk_table_seek(r, key);
    struct chunk_table_chunk *c;
    uint32_t len;

    if (!is_at(r, cursor, key))
        return false;
    r->count--;
    if (r->chunks[cursor.chunk]->count == 1) {
        remove_chunk(r, cursor.chunk);
        return true;
    }
    c = make_writable(r, cursor.chunk, 0);
    len = c->at[cursor.row + 1] - c->at[cursor.row];
    memmove(c->bytes + c->at[cursor.row], c->bytes + c->at[cursor.row + 1], used(c) - c->at[cursor.row + 1]);
    for (unsigned i = cursor.row + 1; i < c->count; i++)
        c->at[i] = c->at[i + 1] - len;
    c->count--;
    merge_chunks(r, cursor.chunk);
    return true;
}

/* ---- copies ---- */

struct chunk_table chunk_table_copy(const struct chunk_table *r)
{
    struct chunk_table copy = *r;

    copy.chunks = r->chunk_count ? mem_copy(r->chunks, r->chunk_count * sizeof(struct chunk_table_chunk *)) : NULL;
    copy.chunk_cap = r->chunk_count;
    for (size_t i = 0; i < r->chunk_count; i++)
        atomic_fetch_add(&r->chunks[i]->refs, 1);
    return copy;
}

void chunk_table_fini(struct chunk_table *r)
{
    for (size_t i = 0; i < r->chunk_count; i++)
        chunk_unref(r->chunks[i]);
    free(r->chunks);
    *r = (struct chunk_table){.tail_bytes = r->tail_bytes};
}
