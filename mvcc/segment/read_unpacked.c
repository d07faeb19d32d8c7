/* SPDX-License-Identifier: Apache-2.0 */
/* Segments of formats 1 and 2: each record has a place of its own in the TDB file. Where some are missing, blocks of positions tell which are there. */
#include "common/crc32c.h"
#include "common/planted.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/layout.h"

static enum status get_whole(const struct segment *s, struct mvcc_position at, struct buf *out)
{
    uint8_t key[SEGMENT_KEY_BYTES];
    enum status st;

    segment_key(key, at);
    st = segment_fetch(s, key, sizeof key, SIZE_MAX, out);
    if (st != ST_OK)
        return st;
    return PLANTED(record_checksum_ignored) || record_is_valid(buf_slice(out), at.main, at.sub) ? ST_OK : ST_CORRUPT;
}

/* A record without a head, or with a damaged one, is read whole. */
static enum status get(struct segment *s, struct mvcc_position at, bool value, struct buf *out)
{
    uint8_t key[SEGMENT_HEAD_KEY_BYTES] = {0};
    bool ok = !value;

    segment_key(key, at);
    ok = ok && segment_fetch(s, key, SEGMENT_KEY_BYTES, SEGMENT_LONG_RECORD_BYTES, out) == ST_OK;
    if (ok && !buf_len(out))
        ok = segment_fetch(s, key, sizeof key, SIZE_MAX, out) == ST_OK;
    return ok && record_is_valid(buf_slice(out), at.main, at.sub) ? ST_OK : get_whole(s, at, out);
}

static void expect_chain(struct segment_expected *e)
{
    uint8_t key[SEGMENT_KEY_BYTES];

    segment_key(key, e->at);
    e->place = segment_hash(key, sizeof key);
    fill_map_expect(&e->map, (uint32_t)e->place);
}

static void expect_record(struct segment_expected *e)
{
    fill_map_expect_record(&e->map, (uint32_t)e->place);
}

static bool touch(const struct fill_file *f, uint8_t *key, size_t key_len, uint32_t len_max, struct fill_touch *t, bool *waited)
{
    unsigned hash = segment_hash(key, key_len);
    bool found = fill_touch(f, hash, slice_of(key, key_len), len_max, t);

    *waited = *waited || t->waited;
    return found;
}

/* Which one it builds on, if it does. Nothing of it is checked yet. */
static bool get_base(const struct fill_touch *t, struct mvcc_position *at)
{
    struct slice bytes = slice_of(t->bytes, t->got);
    struct mvcc_position base;
    uint64_t place;

    if (bytes.len < RECORD_FIXED_BYTES || !record_is_delta(bytes.data))
        return false;
    place = RECORD_FIXED_BYTES + (uint64_t)get_le32(bytes.data + 8);
    if (place + DELTA_HEADER_BYTES > bytes.len)
        return false;
    base = (struct mvcc_position){(mvcc_rev)get_le64(bytes.data + place), get_le32(bytes.data + place + 8)};
    if (!position_is_before(base, *at))
        return false;
    *at = base;
    return true;
}

static uint64_t touch_value(const struct fill_file *f, struct mvcc_position at, bool *waited)
{
    uint8_t key[SEGMENT_KEY_BYTES];
    struct fill_touch t;
    uint64_t sum = 0;

    do {
        segment_key(key, at);
        if (!touch(f, key, sizeof key, UINT32_MAX, &t, waited))
            break;
        sum += t.len;
    } while (get_base(&t, &at));
    return sum;
}

uint64_t single_weigh(const struct fill_file *f, struct mvcc_position at)
{
    uint8_t key[SEGMENT_KEY_BYTES];
    struct fill_touch t;
    bool waited = false;

    segment_key(key, at);
    return touch(f, key, sizeof key, 0, &t, &waited) ? t.len : 0;
}

uint64_t single_touch(const struct fill_file *f, struct mvcc_position at, bool value, bool *waited)
{
    uint8_t key[SEGMENT_HEAD_KEY_BYTES] = {0};
    struct fill_touch t;

    if (value)
        return touch_value(f, at, waited);
    segment_key(key, at);
    if (!touch(f, key, SEGMENT_KEY_BYTES, SEGMENT_LONG_RECORD_BYTES, &t, waited))
        return 0;
    if (t.len <= SEGMENT_LONG_RECORD_BYTES || touch(f, key, sizeof key, UINT32_MAX, &t, waited))
        return t.len;
    return touch_value(f, at, waited);
}

/* ---- where records are ---- */

static struct mvcc_position position_at(const struct buf *list, size_t i)
{
    const uint8_t *p = list->data + list->start + i * SEGMENT_POSITION_BYTES;

    return (struct mvcc_position){.main = (mvcc_rev)get_le64(p), .sub = get_le32(p + 8)};
}

/* How many of the list are before `at`. */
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

static enum status read_block(struct segment *s, size_t number)
{
    uint8_t key[SEGMENT_POSITIONS_KEY_BYTES];

    if (buf_len(&s->block) && s->block_at == number)
        return ST_OK;
    put_le64(key, number);
    if (segment_fetch(s, key, sizeof key, SIZE_MAX, &s->block) != ST_OK || buf_len(&s->block) < 4 ||
        buf_len(&s->block) % SEGMENT_POSITION_BYTES != 4 ||
        get_le32(s->block.data) != crc32c(0, s->block.data + 4, buf_len(&s->block) - 4)) {
        buf_clear(&s->block);
        return ST_CORRUPT;
    }
    buf_consume(&s->block, 4);
    s->block_at = number;
    return ST_OK;
}

static enum status seek(struct segment *s, struct mvcc_position *at)
{
    size_t blocks = buf_len(&s->heads) / SEGMENT_POSITION_BYTES, block, i;
    enum status st;

    block = count_before(&s->heads, *at); /* the first that begins at it or behind; what is wanted may be in the one before */
    if (block) {
        st = read_block(s, block - 1);
        if (st != ST_OK)
            return st;
        i = count_before(&s->block, *at);
        if (i < buf_len(&s->block) / SEGMENT_POSITION_BYTES) {
            *at = position_at(&s->block, i);
            return ST_OK;
        }
    }
    *at = block < blocks ? position_at(&s->heads, block) : (struct mvcc_position){.main = s->meta.next_rev};
    return ST_OK;
}

static bool read_places(struct segment *s, struct reader *r)
{
    uint64_t blocks;

    if (s->meta.format == SEGMENT_FORMAT)
        return true;
    s->meta.base = (mvcc_rev)read_le64(r);
    blocks = read_le64(r);
    if (r->bad || s->meta.base < 0 || blocks > reader_left(r) / SEGMENT_POSITION_BYTES)
        return false;
    buf_append_slice(&s->heads, read_slice(r, blocks * SEGMENT_POSITION_BYTES));
    return true;
}

const struct segment_ops segment_unpacked = {get, seek, read_places, {expect_chain, expect_record}};
