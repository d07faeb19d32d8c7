/* SPDX-License-Identifier: Apache-2.0 */
/* Reads segments of formats 1 and 2, which have one TDB record per change. Format 2 lists the existing positions in blocks. */
#include "common/crc32c.h"
#include "common/planted.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/layout.h"

#include "common/cleanup.h"

static enum status get_whole(const struct segment *s, struct mvcc_position at, struct buf *out)
{
    uint8_t key[SEGMENT_KEY_BYTES];

    segment_key(key, at);
    RETURN_IF_ERROR(dbfile_fetch(s->db, slice_of(key, sizeof key), out));
    return PLANTED(record_checksum_ignored) || record_is_valid(buf_slice(out), at.main, at.sub) ? ST_OK : ST_CORRUPT;
}

static void copy_if_short(void *out, struct slice record)
{
    if (record.len <= SEGMENT_LONG_RECORD_BYTES)
        buf_append_slice(out, record);
}

/* Reads only the head if the value is not wanted. Falls back to the whole record if the head is missing or corrupt. */
static enum status get(struct segment *s, struct mvcc_position at, bool value, struct buf *out)
{
    uint8_t key[SEGMENT_HEAD_KEY_BYTES] = {0};
    bool ok = !value;

    segment_key(key, at);
    buf_clear(out);
    ok = ok && dbfile_parse(s->db, slice_of(key, SEGMENT_KEY_BYTES), copy_if_short, out) == ST_OK;
    if (ok && !buf_len(out))
        ok = dbfile_fetch(s->db, slice_of(key, sizeof key), out) == ST_OK;
    if (ok && record_is_valid(buf_slice(out), at.main, at.sub))
        return ST_OK;
    return get_whole(s, at, out);
}

static void note_len(void *len, struct slice record)
{
    *(uint64_t *)len = record.len;
}

static uint64_t weigh(struct segment *s, struct mvcc_position at)
{
    uint8_t key[SEGMENT_KEY_BYTES];
    uint64_t len = 0;

    segment_key(key, at);
    return dbfile_parse(s->db, slice_of(key, sizeof key), note_len, &len) == ST_OK ? len : 0;
}

/* ---- lists of positions ---- */

static struct mvcc_position position_at(const struct buf *list, size_t i)
{
    const uint8_t *p = list->data + list->start + i * SEGMENT_POSITION_BYTES;

    return (struct mvcc_position){.main = (mvcc_rev)get_le64(p), .sub = get_le32(p + 8)};
}

/* Returns how many positions of the list are before `at`. */
static size_t count_before(const struct buf *list, struct mvcc_position at)
{
    size_t low = 0, high = buf_len(list) / SEGMENT_POSITION_BYTES;

    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (position_is_before(position_at(list, mid), at))
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

/* A block is a checksum of 4 bytes, followed by positions. */
static bool is_valid_block(const struct buf *block)
{
    if (buf_len(block) < 4 || buf_len(block) % SEGMENT_POSITION_BYTES != 4)
        return false;
    return get_le32(block->data) == crc32c(0, block->data + 4, buf_len(block) - 4);
}

static enum status read_block(struct segment *s, size_t number)
{
    uint8_t key[SEGMENT_POSITIONS_KEY_BYTES];

    if (buf_len(&s->block) && s->block_at == number)
        return ST_OK;
    put_le64(key, number);
    if (dbfile_fetch(s->db, slice_of(key, sizeof key), &s->block) != ST_OK || !is_valid_block(&s->block)) {
        buf_clear(&s->block);
        return ST_CORRUPT;
    }
    buf_consume(&s->block, 4);
    s->block_at = number;
    return ST_OK;
}

static enum status seek(struct segment *s, struct mvcc_position *at)
{
    size_t block = segment_find_block(s, *at), i;

    RETURN_IF_ERROR(read_block(s, block));
    i = count_before(&s->block, *at);
    *at = i < buf_len(&s->block) / SEGMENT_POSITION_BYTES ? position_at(&s->block, i) : segment_block_start(s, block + 1);
    return ST_OK;
}

/* These formats have no parity, so only the separate head of a long record can be left. */
static enum status salvage(struct segment *s, struct mvcc_position at, struct buf *out)
{
    return get(s, at, false, out);
}

const struct segment_ops segment_unpacked = {get, seek, salvage, weigh};
