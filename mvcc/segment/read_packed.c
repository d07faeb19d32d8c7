/* SPDX-License-Identifier: Apache-2.0 */
/* Reads segments of formats 3 and 4. A record takes one lookup for its block (block.h) and one for each chunk of its value. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/segment/block.h"
#include "mvcc/segment/layout.h"

#define PREFETCH_BYTES 2048u /* a whole block, unless its keys are long */

/* ---- single records ---- */

struct row_lookup {
    struct mvcc_position at;
    bool with_value;
    uint64_t value_max;
    struct buf *out; /* NULL: only measure the record */
    enum status status;
    uint64_t value_offset, stored_bytes;
};

static void read_row(void *arg, struct slice bytes)
{
    struct row_lookup *l = arg;
    struct slice block = slice_of(bytes.data, packed_len(bytes));
    unsigned row;

    if (!block.len)
        return;
    mem_expect(block.data, MIN(block.len, PREFETCH_BYTES)); /* the search would miss the cache at each step */
    if (!packed_find(block, l->at, &row)) {
        l->status = ST_NOT_FOUND;
    } else if (!l->out) {
        l->stored_bytes = block.len / packed_count(block) + packed_value_len(block, row);
        l->status = ST_OK;
    } else if (packed_record(block, row, l->with_value, l->value_max, l->out, &l->value_offset)) {
        l->status = ST_OK;
    }
}

static enum status find_row(struct segment *s, size_t block, struct row_lookup *l)
{
    uint8_t key[SEGMENT_BLOCK_KEY_BYTES];

    l->status = ST_CORRUPT;
    return dbfile_parse(s->db, segment_part_key(key, block, PART_BLOCK), read_row, l) == ST_OK ? l->status : ST_CORRUPT;
}

struct chunk_copy {
    uint8_t *to;
    uint64_t offset, len;
    bool is_done;
};

static void copy_from_chunk(void *arg, struct slice chunk)
{
    struct chunk_copy *c = arg;

    if (c->offset > chunk.len || c->len > chunk.len - c->offset)
        return;
    memcpy(c->to, chunk.data + c->offset, c->len);
    c->is_done = true;
}

/* Copies a range of a block's values. Format 3 stores them as a single chunk, whose key has no chunk number. */
static bool read_value(struct segment *s, size_t block, uint64_t offset, uint8_t *to, uint64_t len)
{
    bool is_chunked = s->meta.format == SEGMENT_FORMAT_CHUNKED;
    uint8_t bytes[SEGMENT_CHUNK_KEY_BYTES];

    while (len) {
        struct slice key =
            is_chunked ? segment_chunk_key(bytes, block, offset / SEGMENT_CHUNK_BYTES) : segment_part_key(bytes, block, PART_VALUES);
        struct chunk_copy c = {.to = to, .offset = is_chunked ? offset % SEGMENT_CHUNK_BYTES : offset, .len = len};
        if (is_chunked && c.len > SEGMENT_CHUNK_BYTES - c.offset)
            c.len = SEGMENT_CHUNK_BYTES - c.offset;
        if (dbfile_parse(s->db, key, copy_from_chunk, &c) != ST_OK || !c.is_done)
            return false;
        to += c.len;
        offset += c.len;
        len -= c.len;
    }
    return true;
}

static enum status get(struct segment *s, struct mvcc_position at, bool value, struct buf *out)
{
    struct row_lookup l = {.at = at, .with_value = value, .value_max = s->file_size, .out = out};
    size_t block = segment_find_block(s, at);
    struct slice gap;

    if (!s->block_count)
        return ST_NOT_FOUND;
    RETURN_IF_ERROR(find_row(s, block, &l));
    gap = record_stored_value(out->data + out->start);
    if (value && !read_value(s, block, l.value_offset, out->data + (gap.data - out->data), gap.len))
        return ST_CORRUPT;
    return record_is_valid(buf_slice(out), at.main, at.sub) || PLANTED(record_checksum_ignored) ? ST_OK : ST_CORRUPT;
}

static uint64_t weigh(struct segment *s, struct mvcc_position at)
{
    struct row_lookup l = {.at = at};

    return find_row(s, segment_find_block(s, at), &l) == ST_OK ? l.stored_bytes : 0;
}

/* ---- whole blocks ---- */

/* Checks the checksum, and that the bytes are block i and not a misplaced write of another one. */
static bool is_block(const struct segment *s, size_t i, struct slice bytes)
{
    size_t len = packed_len(bytes);
    unsigned row;

    if (!len || len + SEGMENT_BLOCK_CRC_BYTES != bytes.len)
        return false;
    if (get_le32(bytes.data + len) != crc32c(0, bytes.data, len))
        return false;
    return packed_find(slice_of(bytes.data, len), s->block_starts[i], &row) && row == 0;
}

/* Copies block i with its checksum into s->block. Returns false if it is corrupt. */
static bool copy_block(struct segment *s, size_t i)
{
    uint8_t key[SEGMENT_BLOCK_KEY_BYTES];

    if (s->rescued && buf_len(&s->rescued[i])) {
        buf_clear(&s->block);
        buf_append_slice(&s->block, buf_slice(&s->rescued[i]));
        return true;
    }
    return dbfile_fetch(s->db, segment_part_key(key, i, PART_BLOCK), &s->block) == ST_OK && is_block(s, i, buf_slice(&s->block));
}

/* Computes the exclusive or of a group's parity and all of its blocks except `skip`. Returns false if one is corrupt. */
static bool xor_group(struct segment *s, size_t group, size_t skip, struct buf *sum)
{
    uint8_t key[SEGMENT_BLOCK_KEY_BYTES];

    if (dbfile_fetch(s->db, segment_part_key(key, group, PART_PARITY), sum) != ST_OK)
        return false;
    for (size_t i = group; i < s->block_count; i += segment_parity_groups(s->block_count)) {
        if (i == skip)
            continue;
        if (!copy_block(s, i))
            return false;
        packed_xor(sum, buf_slice(&s->block));
    }
    return true;
}

static bool repair_block(struct segment *s, size_t i)
{
    CLEANUP(buf_fini) struct buf sum = {0};
    size_t len =
        xor_group(s, i % segment_parity_groups(s->block_count), i, &sum) ? packed_len(buf_slice(&sum)) + SEGMENT_BLOCK_CRC_BYTES : 0;

    buf_clear(&s->block);
    buf_append(&s->block, buf_slice(&sum).data, len < buf_len(&sum) ? len : buf_len(&sum));
    return is_block(s, i, buf_slice(&s->block));
}

/*
 * Loads a verified copy of block i into s->block, repairing it from parity if necessary. Without the verification, a record that a corrupt
 * row hides would look compacted, and a rewrite would drop it.
 */
static bool load_block(struct segment *s, size_t i)
{
    if (buf_len(&s->block) && s->block_at == i)
        return true;
    if (copy_block(s, i) || repair_block(s, i))
        s->block.end -= SEGMENT_BLOCK_CRC_BYTES;
    else
        buf_clear(&s->block);
    s->block_at = i;
    return buf_len(&s->block);
}

static enum status seek(struct segment *s, struct mvcc_position *at)
{
    size_t i = segment_find_block(s, *at);
    struct slice block;
    unsigned row;

    if (!load_block(s, i))
        return ST_CORRUPT;
    block = buf_slice(&s->block);
    row = packed_seek(block, *at);
    *at = row < packed_count(block) ? packed_position(block, row) : segment_block_start(s, i + 1);
    return ST_OK;
}

static enum status salvage(struct segment *s, struct mvcc_position at, struct buf *out)
{
    uint64_t value_offset;
    struct slice block;
    unsigned row;

    if (!s->block_count || !load_block(s, segment_find_block(s, at)))
        return ST_CORRUPT;
    block = buf_slice(&s->block);
    if (!packed_find(block, at, &row) || !packed_record(block, row, !packed_value_len(block, row), 0, out, &value_offset))
        return ST_CORRUPT;
    return record_is_valid(buf_slice(out), at.main, at.sub) ? ST_OK : ST_CORRUPT;
}

const struct segment_ops segment_packed = {get, seek, salvage, weigh};

/* ---- all keys, at startup ---- */

static void keep_rescued_block(void *arg, struct slice key, struct slice value)
{
    struct segment *s = arg;
    uint64_t i = key.len == SEGMENT_BLOCK_KEY_BYTES && key.data[key.len - 1] == PART_BLOCK ? get_le64(key.data) : UINT64_MAX;

    if (i < s->block_count && !buf_len(&s->rescued[i]) && is_block(s, i, value))
        buf_append_slice(&s->rescued[i], value);
}

/* A bad sector in TDB's hash table hides more blocks than parity can repair, yet a member without peers must still learn all its keys. */
static bool load_or_rescue_block(struct segment *s, size_t i)
{
    if (load_block(s, i))
        return true;
    if (s->rescued)
        return false;
    s->rescued = mem_zero(s->block_count * sizeof *s->rescued);
    dbfile_rescue(s->db, keep_rescued_block, s);
    return load_block(s, i);
}

static bool visit_keys(struct segment *s, segment_key_fn key_fn, void *arg, uint64_t *ret_count)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct segment_key k;

    *ret_count = 0;
    for (size_t i = 0; i < s->block_count; i++) {
        struct slice block;

        if (!load_or_rescue_block(s, i))
            return false;
        block = buf_slice(&s->block);
        for (unsigned row = 0; row < packed_count(block); row++) {
            if (!packed_key(block, row, &k, &key))
                return false;
            key_fn(arg, &k);
            ++*ret_count;
        }
    }
    return true;
}

enum status packed_read_keys(struct segment *s, segment_key_fn key_fn, void *arg, uint64_t *ret_count)
{
    bool ok = visit_keys(s, key_fn, arg, ret_count);

    for (size_t i = 0; s->rescued && i < s->block_count; i++)
        buf_fini(&s->rescued[i]);
    free(s->rescued);
    s->rescued = NULL;
    return ok ? ST_NOT_FOUND : ST_CORRUPT;
}

bool packed_verify_group(struct segment *s, size_t group)
{
    CLEANUP(buf_fini) struct buf sum = {0};
    bool ok = xor_group(s, group, SIZE_MAX, &sum);

    for (size_t at = sum.start; ok && at < sum.end; at++)
        ok = !sum.data[at];
    buf_clear(&s->block);
    return ok;
}

bool segment_verify_parity(struct segment *s)
{
    bool ok = true;

    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; ok && i < segment_parity_groups(s->block_count); i++)
        ok = packed_verify_group(s, i);
    pthread_mutex_unlock(&s->lock);
    return ok;
}
