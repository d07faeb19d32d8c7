/* SPDX-License-Identifier: Apache-2.0 */
/* Segments of format 3: records in blocks (block.h). What tells where those begin is small, and stays in memory. */
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "common/crc32c.h"
#include "common/mapped.h"
#include "common/mem.h"
#include "mvcc/segment/block.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/layout.h"

#define PLACE_BYTES 16u /* as the meta has it: a position (SEGMENT_POSITION_BYTES), 4 place in the file */
#define BLOCK_BYTES_LIKELY 4096u
#define MAP_UNIT_BYTES 65536u /* no page is larger */
#define BEGIN_LINES 2u
#define ROW_LINES 2u
#define VALUE_LINES 4u

struct segment_blocks {
    atomic_uint refs; /* who reads the file on another thread has one */
    size_t count;
    double per_rev; /* so many of them a revision, on average */
    uint64_t end;   /* of the file: it is not far behind the last block */
    struct block_place {
        mvcc_rev main;
        uint32_t sub, place;
    } at[];
};

/* ---- where blocks begin ---- */

void segment_blocks_append(struct buf *list, struct mvcc_position first)
{
    put_le32(put_le32(put_le64(buf_reserve(list, PLACE_BYTES), (uint64_t)first.main), (uint32_t)first.sub), 0);
    buf_commit(list, PLACE_BYTES);
}

void segment_blocks_place(struct buf *list, size_t i, uint32_t place)
{
    put_le32(list->data + list->start + i * PLACE_BYTES + SEGMENT_POSITION_BYTES, place);
}

static bool read_places(struct segment *s, struct reader *r)
{
    struct mvcc_position last = {0};
    uint64_t count;

    s->meta.base = (mvcc_rev)read_le64(r);
    count = read_le64(r);
    if (r->bad || s->meta.base < 0 || count > reader_left(r) / PLACE_BYTES)
        return false;
    s->blocks = mem_alloc(sizeof *s->blocks + count * sizeof *s->blocks->at);
    atomic_init(&s->blocks->refs, 1);
    s->blocks->count = count;
    s->blocks->end = s->map.len;
    for (size_t i = 0; i < count; i++) {
        struct block_place *b = &s->blocks->at[i];
        b->main = (mvcc_rev)read_le64(r);
        b->sub = read_le32(r);
        b->place = read_le32(r);
        if (!position_is_before(last, (struct mvcc_position){b->main, b->sub}))
            return false;
        last = (struct mvcc_position){b->main, b->sub};
    }
    if (count)
        s->blocks->per_rev = (double)count / ((double)s->blocks->at[count - 1].main - (double)s->blocks->at[0].main + 1);
    return true;
}

/* No more than so many bytes are the block's, whatever it says of itself. */
static uint64_t room_of(const struct segment_blocks *b, size_t i)
{
    uint64_t end = i + 1 < b->count ? b->at[i + 1].place : b->end;

    return end > b->at[i].place ? end - b->at[i].place : 0;
}

struct segment_blocks *segment_blocks_ref(struct segment_blocks *b)
{
    if (b)
        atomic_fetch_add(&b->refs, 1);
    return b;
}

void segment_blocks_unref(struct segment_blocks *b)
{
    if (b && atomic_fetch_sub(&b->refs, 1) == 1)
        free(b);
}

static bool begins_behind(const struct block_place *b, struct mvcc_position at)
{
    return position_is_before(at, (struct mvcc_position){b->main, b->sub});
}

static size_t guess_block(const struct segment_blocks *b, struct mvcc_position at)
{
    double guess = ((double)at.main - (double)b->at[0].main) * b->per_rev;

    return guess <= 0 ? 0 : guess >= (double)b->count ? b->count - 1 : (size_t)guess;
}

/*
 * The last block that does not begin behind a position, or the first of all. Revisions are spread evenly, mostly: so the search begins where it would be
 * then, and takes greater and greater steps from there.
 */
static size_t find_block(const struct segment_blocks *b, struct mvcc_position at)
{
    size_t low = guess_block(b, at), high = low, step = 1;

    if (begins_behind(&b->at[low], at)) {
        for (; low && begins_behind(&b->at[low], at); step *= 2) {
            high = low;
            low = low > step ? low - step : 0;
        }
    } else {
        for (; high < b->count && !begins_behind(&b->at[high], at); step *= 2) {
            low = high;
            high = b->count - high > step ? high + step : b->count;
        }
    }
    while (low + 1 < high) {
        size_t mid = low + (high - low) / 2;
        if (begins_behind(&b->at[mid], at))
            high = mid;
        else
            low = mid;
    }
    return low;
}

/* ---- reading through the map ---- */

/* Empty: it is damaged. */
static struct slice block_at(const struct fill_map *map, const struct segment_blocks *b, size_t i)
{
    uint32_t place = b->at[i].place;
    struct slice rest = place < map->len ? slice_of(map->bytes + place, map->len - place) : slice_of(NULL, 0);

    return slice_of(rest.data, packed_len(rest));
}

struct finding {
    const struct segment *s;
    struct mvcc_position at;
    bool value;
    struct buf *out;
    enum status status;
};

static bool is_at(struct slice block, unsigned i, struct mvcc_position at)
{
    struct mvcc_position there = packed_position(block, i);

    return there.main == at.main && there.sub == at.sub;
}

static enum status read_row(const struct finding *f, struct slice block, unsigned i)
{
    const struct fill_map *map = &f->s->map;
    struct packed_value value;

    if (!f->value)
        return packed_record(block, i, NULL, f->out);
    value = packed_value(block, i);
    if (value.at > map->len || value.len > map->len - value.at)
        return ST_CORRUPT;
    return packed_record(block, i, map->bytes + value.at, f->out);
}

static void find_record(void *arg)
{
    struct finding *f = arg;
    const struct segment_blocks *b = f->s->blocks;
    struct slice block = b->count ? block_at(&f->s->map, b, find_block(b, f->at)) : slice_of(NULL, 0);
    unsigned i = block.len ? packed_seek(block, f->at) : 0;

    if (!block.len)
        f->status = b->count ? ST_CORRUPT : ST_NOT_FOUND;
    else
        f->status = i < packed_count(block) && is_at(block, i, f->at) ? read_row(f, block, i) : ST_NOT_FOUND;
}

static enum status get(struct segment *s, struct mvcc_position at, bool value, struct buf *out)
{
    struct finding f = {.s = s, .at = at, .value = value, .out = out};

    return mapped_read(find_record, &f) ? f.status : ST_CORRUPT;
}

struct copying {
    struct segment *s;
    size_t i;
};

static void copy_block(void *arg)
{
    const struct copying *c = arg;
    const struct fill_map *map = &c->s->map;
    struct slice block = block_at(map, c->s->blocks, c->i);

    if (block.len && block.len + SEGMENT_BLOCK_CRC_BYTES <= room_of(c->s->blocks, c->i))
        buf_append(&c->s->block, block.data, block.len + SEGMENT_BLOCK_CRC_BYTES);
}

static bool is_sealed(struct slice block)
{
    size_t len = packed_len(block);

    return len && len + SEGMENT_BLOCK_CRC_BYTES == block.len && get_le32(block.data + len) == crc32c(0, block.data, len);
}

/* A copy, with its checksum. */
static bool copy_sealed(struct segment *s, size_t i)
{
    buf_clear(&s->block);
    return mapped_read(copy_block, &(struct copying){s, i}) && is_sealed(buf_slice(&s->block));
}

/* A sum without all of its blocks but this one, or without all of them. False: one cannot be read. */
static bool take_from_sum(struct segment *s, size_t which, size_t but, struct buf *sum)
{
    uint8_t key[SEGMENT_BLOCK_KEY_BYTES];
    bool ok;

    segment_part_key(key, which, PART_PARITY);
    ok = segment_fetch(s, key, sizeof key, SIZE_MAX, sum) == ST_OK;
    for (size_t i = which; ok && i < s->blocks->count; i += segment_parity_groups(s->blocks->count))
        if (i != but && (ok = copy_sealed(s, i)))
            packed_xor(sum, buf_slice(&s->block));
    return ok;
}

static bool mend(struct segment *s, size_t i)
{
    struct buf sum = {0};
    bool ok = take_from_sum(s, i % segment_parity_groups(s->blocks->count), i, &sum);
    size_t len;

    len = ok ? packed_len(buf_slice(&sum)) + SEGMENT_BLOCK_CRC_BYTES : 0;
    buf_clear(&s->block);
    buf_append(&s->block, buf_slice(&sum).data, len < buf_len(&sum) ? len : buf_len(&sum));
    buf_fini(&sum);
    return is_sealed(buf_slice(&s->block));
}

/*
 * A copy, whole by its checksum: a record that a damaged row or place leads past would be taken for one that went with a compaction, by who writes the
 * segment anew, too. And a member that nobody else can tell which keys there are is to start.
 */
static bool read_whole(struct segment *s, size_t i, struct slice *ret_block)
{
    if (!buf_len(&s->block) || s->block_at != i) {
        if (!copy_sealed(s, i) && !mend(s, i))
            buf_clear(&s->block);
        else
            s->block.end -= SEGMENT_BLOCK_CRC_BYTES;
        s->block_at = i;
    }
    *ret_block = buf_slice(&s->block);
    return ret_block->len;
}

static enum status seek(struct segment *s, struct mvcc_position *at)
{
    const struct segment_blocks *b = s->blocks;
    struct slice block;
    unsigned row;
    size_t i;

    if (!b->count) {
        *at = (struct mvcc_position){.main = s->meta.next_rev};
        return ST_OK;
    }
    i = find_block(b, *at);
    if (!read_whole(s, i, &block))
        return ST_CORRUPT;
    row = packed_seek(block, *at);
    if (row < packed_count(block))
        *at = packed_position(block, row);
    else
        *at = i + 1 < b->count ? (struct mvcc_position){b->at[i + 1].main, b->at[i + 1].sub}
                               : (struct mvcc_position){.main = s->meta.next_rev};
    return ST_OK;
}

/* All of them, one behind the other, are in memory soon. */
static void expect_blocks(const struct segment *s)
{
    size_t begin = s->blocks->count ? s->blocks->at[0].place & ~(size_t)(MAP_UNIT_BYTES - 1) : s->map.len;

    if (begin < s->map.len)
        (void)madvise((void *)(uintptr_t)(s->map.bytes + begin), s->map.len - begin, MADV_WILLNEED);
}

enum status packed_read_keys(struct segment *s, segment_key_fn key_fn, void *arg, uint64_t *ret_count)
{
    struct buf key = {0};
    struct packed_key k;
    struct slice block;
    bool ok = true;

    expect_blocks(s);
    *ret_count = 0;
    for (size_t i = 0; ok && i < s->blocks->count && (ok = read_whole(s, i, &block)); i++)
        for (unsigned row = 0; row < packed_count(block) && (ok = packed_key(block, row, &k, &key)); row++, ++*ret_count)
            key_fn(arg, &(struct segment_key){.key = buf_slice(&key),
                                              .main = k.at.main,
                                              .sub = (uint32_t)k.at.sub,
                                              .tombstone = k.tombstone,
                                              .create_rev = k.create_rev,
                                              .number = k.version,
                                              .patch_bytes = k.patch_bytes});
    buf_fini(&key);
    return ok ? ST_NOT_FOUND : ST_CORRUPT;
}

bool segment_verify_parity(struct segment *s)
{
    size_t sums = segment_parity_groups(s->blocks->count);
    struct buf sum = {0};
    bool ok = true;

    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; ok && i < sums; i++) {
        ok = take_from_sum(s, i, SIZE_MAX, &sum);
        for (size_t at = sum.start; ok && at < sum.end; at++)
            ok = !sum.data[at];
    }
    buf_clear(&s->block);
    pthread_mutex_unlock(&s->lock);
    buf_fini(&sum);
    return ok;
}

/* ---- what is read next ---- */

static void prefetch(const struct fill_map *map, uint64_t at, unsigned lines)
{
    for (; lines && at < map->len; lines--, at += CACHE_LINE_BYTES)
        mem_expect_line(map->bytes + at);
}

static void expect_place(struct segment_expected *e)
{
    const struct segment_blocks *b = e->segment->blocks;

    if (b->count)
        mem_expect_line(&b->at[guess_block(b, e->at)]);
}

static void expect_block(struct segment_expected *e)
{
    const struct segment_blocks *b = e->segment->blocks;

    e->place = b->count ? b->at[find_block(b, e->at)].place : 0;
    prefetch(&e->map, e->place, BEGIN_LINES);
}

static struct slice expected_block(const struct segment_expected *e)
{
    struct slice rest = e->place < e->map.len ? slice_of(e->map.bytes + e->place, e->map.len - e->place) : slice_of(NULL, 0);

    return slice_of(rest.data, packed_len(rest));
}

static void expect_row(struct segment_expected *e)
{
    struct slice block = expected_block(e);

    if (block.len)
        prefetch(&e->map, e->place + packed_guess(block, e->at), ROW_LINES);
}

static void expect_value(struct segment_expected *e)
{
    struct slice block = e->value ? expected_block(e) : slice_of(NULL, 0);
    unsigned i = block.len ? packed_seek(block, e->at) : 0;

    if (block.len && i < packed_count(block))
        prefetch(&e->map, packed_value(block, i).at, VALUE_LINES);
}

const struct segment_ops segment_packed = {get, seek, read_places, {expect_place, expect_block, expect_row, expect_value}};

/* ---- past the map ---- */

/* False: that is no whole block. */
static bool read_bytes_at(struct segment_file *f, uint32_t place, size_t least, size_t len, bool *waited)
{
    buf_clear(&f->block);
    buf_commit(&f->block, fill_read(&f->file, buf_reserve(&f->block, len), least, len, place, waited));
    return packed_len(buf_slice(&f->block));
}

/* The block that holds this position, read unless it is there. */
static bool read_block(struct segment_file *f, struct mvcc_position at, bool *waited)
{
    size_t i = f->blocks->count ? find_block(f->blocks, at) : 0, len;
    uint32_t place = f->blocks->count ? f->blocks->at[i].place : 0;
    uint64_t room = place ? room_of(f->blocks, i) : 0;
    bool is_whole;

    if (!place || place == f->block_at)
        return place;
    f->block_at = 0;
    is_whole = read_bytes_at(f, place, sizeof(uint32_t), room < BLOCK_BYTES_LIKELY ? room : BLOCK_BYTES_LIKELY, waited);
    if (!is_whole && buf_len(&f->block)) { /* it is longer, or only a part of it was in memory */
        len = get_le32(f->block.data);
        is_whole = len <= room && read_bytes_at(f, place, len, len, waited);
    }
    if (is_whole)
        f->block.end = f->block.start + packed_len(buf_slice(&f->block)); /* without what stands behind it */
    f->block_at = is_whole ? place : 0;
    return is_whole;
}

/* Its row in the block that was read last. */
static bool find_row(struct segment_file *f, struct mvcc_position at, bool *waited, unsigned *ret_row)
{
    struct slice block;

    if (!read_block(f, at, waited))
        return false;
    block = buf_slice(&f->block);
    *ret_row = packed_seek(block, at);
    return *ret_row < packed_count(block) && is_at(block, *ret_row, at);
}

/* Which one it builds on. Nothing of it is checked yet. */
static bool get_base(const struct segment_file *f, const struct packed_value *value, struct mvcc_position *at, bool *waited)
{
    uint8_t head[DELTA_HEADER_BYTES];
    struct mvcc_position base;

    if (!value->is_patch || value->len < sizeof head || !fill_read(&f->file, head, sizeof head, sizeof head, value->at, waited))
        return false;
    base = (struct mvcc_position){(mvcc_rev)get_le64(head), get_le32(head + 8)};
    if (!position_is_before(base, *at))
        return false;
    *at = base;
    return true;
}

/* Of a block, with what of it is the row's. */
static uint64_t row_bytes(const struct segment_file *f)
{
    return buf_len(&f->block) / packed_count(buf_slice(&f->block));
}

uint64_t packed_touch(struct segment_file *f, struct mvcc_position at, bool value, bool *waited)
{
    struct packed_value v;
    uint64_t sum = 0;
    unsigned row;

    while (find_row(f, at, waited, &row)) {
        v = packed_value(buf_slice(&f->block), row);
        sum += row_bytes(f) + (value ? v.len : 0);
        if (!value || !fill_read_over(&f->file, v.at, v.len, waited) || !get_base(f, &v, &at, waited))
            break;
    }
    return sum;
}

uint64_t packed_weigh(struct segment_file *f, struct mvcc_position at)
{
    bool waited = false;
    unsigned row;

    return find_row(f, at, &waited, &row) ? row_bytes(f) + packed_value(buf_slice(&f->block), row).len : 0;
}
