/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes blocks. doc/formats/segment.md has the byte layout. */
#include "mvcc/segment/block.h"

#include <string.h>

#include "common/codec.h"
#include "mvcc/record/record.h"

#define MAIN_AT 8u /* offsets of the header's fields */
#define TIME_AT 16u
#define ROWS_AT 24u  /* offset of the first row */
#define COUNT_AT 28u /* number of rows */
#define FIXED_BYTES 30u
#define ROW_OFFSET_BYTES 2u
#define CRCS_BYTES 8u
#define ROW_BYTES_MAX 140u /* without key and author */

/* Flags of a row. */
enum {
    ROW_RECORD_FLAGS = RECORD_TOMBSTONE | RECORD_LAST | RECORD_PATCH, /* copied from the record */
    ROW_CHANGE = 4,                                                   /* stands for RECORD_CHANGE */
    ROW_SAME_AUTHOR = 32,                                             /* as in the block's first record */
    ROW_SAME_LEASE = 64,
    ROW_IS_FIRST_VERSION = 128, /* the fields about creation are implied; see is_first_version */
};

static uint64_t zigzag(uint64_t difference)
{
    return difference << 1 ^ (0 - (difference >> 63));
}

static uint64_t unzigzag(uint64_t v)
{
    return v >> 1 ^ (0 - (v & 1));
}

/* ---- writing ---- */

/* Returns whether create revision, version and create time are those of a new key or of a tombstone, and can be omitted. */
static bool is_first_version(const struct mvcc_kv *kv, uint32_t flags)
{
    if (flags & RECORD_TOMBSTONE)
        return !kv->create_rev && !kv->version && !kv->create_time_ns;
    return kv->create_rev == kv->mod_rev && kv->version == 1 && kv->create_time_ns == kv->mod_time_ns;
}

static void begin_block(struct packer *p, const struct mvcc_kv *kv)
{
    p->main = kv->mod_rev;
    p->time = (uint64_t)kv->mod_time_ns;
    p->lease = (uint64_t)kv->lease;
    buf_append_slice(&p->key, kv->key);
    buf_append_slice(&p->author, kv->author);
}

static size_t shared_len(struct slice a, struct slice b)
{
    size_t n = 0;

    while (n < a.len && n < b.len && a.data[n] == b.data[n])
        n++;
    return n;
}

static uint32_t head_crc(struct packer *p, const uint8_t *record)
{
    buf_clear(&p->head);
    record_make_head(record, &p->head);
    return get_le32(p->head.data + p->head.start);
}

static uint8_t *put_le16(uint8_t *p, size_t v)
{
    return put_u8(put_u8(p, (uint8_t)v), (uint8_t)(v >> 8));
}

static uint8_t *put_row(uint8_t *at, const struct packer *p, const struct mvcc_kv *kv, uint32_t flags)
{
    size_t shared = shared_len(kv->key, buf_slice(&p->key));

    at = put_varint(at, zigzag((uint64_t)kv->mod_time_ns - p->time));
    if (!(flags & ROW_IS_FIRST_VERSION)) {
        at = put_varint(put_varint(at, zigzag((uint64_t)kv->mod_rev - (uint64_t)kv->create_rev)), (uint64_t)kv->version);
        at = put_varint(at, zigzag((uint64_t)kv->mod_time_ns - (uint64_t)kv->create_time_ns));
    }
    if (!(flags & ROW_SAME_LEASE))
        at = put_varint(at, (uint64_t)kv->lease);
    if (!(flags & ROW_SAME_AUTHOR))
        at = put_bytes(put_varint(at, kv->author.len), kv->author.data, kv->author.len);
    if (flags & (RECORD_PATCH | ROW_CHANGE))
        at = put_varint(at, kv->value_len);
    at = put_varint(put_varint(at, shared), kv->key.len - shared);
    return put_bytes(at, kv->key.data + shared, kv->key.len - shared);
}

void packer_add(struct packer *p, const uint8_t *record)
{
    struct slice value = record_stored_value(record);
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;
    uint8_t *at;

    record_decode(record, &kv, &sub, &flags);
    INVARIANT(!(flags & ~(uint32_t)(ROW_RECORD_FLAGS | RECORD_CHANGE)) && !packer_is_full(p));
    flags = (flags & ROW_RECORD_FLAGS) | (flags & RECORD_CHANGE ? ROW_CHANGE : 0);
    if (!p->count)
        begin_block(p, &kv);
    flags |= slice_equal(kv.author, buf_slice(&p->author)) ? ROW_SAME_AUTHOR : 0;
    flags |= (uint64_t)kv.lease == p->lease ? ROW_SAME_LEASE : 0;
    flags |= is_first_version(&kv, flags) ? ROW_IS_FIRST_VERSION : 0;
    p->places[p->count++] = (uint16_t)buf_len(&p->rows);
    at = buf_reserve(&p->rows, ROW_BYTES_MAX + kv.author.len + kv.key.len);
    at = put_varint(put_varint(at, (uint64_t)(kv.mod_rev - p->main)), (uint64_t)sub);
    at = put_u8(put_le32(put_le32(at, get_le32(record)), head_crc(p, record)), (uint8_t)flags);
    at = put_varint(put_varint(at, buf_len(&p->values)), value.len);
    at = put_row(at, p, &kv, flags);
    buf_commit(&p->rows, (size_t)(at - (p->rows.data + p->rows.end)));
    buf_append_slice(&p->values, value);
}

bool packer_is_full(const struct packer *p)
{
    return p->count == PACKED_ROWS || buf_len(&p->rows) >= PACKED_ROWS_BYTES || buf_len(&p->values) >= PACKED_VALUES_BYTES;
}

void packer_end(struct packer *p, struct buf *out)
{
    size_t rows_at = FIXED_BYTES + ROW_OFFSET_BYTES * p->count + varint_len(p->lease) + varint_len(buf_len(&p->key)) + buf_len(&p->key) +
                     varint_len(buf_len(&p->author)) + buf_len(&p->author);
    size_t len = rows_at + buf_len(&p->rows);
    uint8_t *block = buf_reserve(out, len), *at = put_le32(put_le32(block, (uint32_t)len), 0);

    at = put_le64(put_le64(at, (uint64_t)p->main), p->time);
    at = put_le16(put_le32(at, (uint32_t)rows_at), p->count);
    for (unsigned i = 0; i < p->count; i++)
        at = put_le16(at, p->places[i]);
    at = put_varint(at, p->lease);
    at = put_bytes(put_varint(at, buf_len(&p->key)), buf_slice(&p->key).data, buf_len(&p->key));
    at = put_bytes(put_varint(at, buf_len(&p->author)), buf_slice(&p->author).data, buf_len(&p->author));
    at = put_bytes(at, buf_slice(&p->rows).data, buf_len(&p->rows));
    INVARIANT(at == block + len);
    buf_commit(out, len);
    buf_clear(&p->key);
    buf_clear(&p->author);
    buf_clear(&p->rows);
    buf_clear(&p->values);
    p->count = 0;
}

void packer_fini(struct packer *p)
{
    buf_fini(&p->key);
    buf_fini(&p->author);
    buf_fini(&p->rows);
    buf_fini(&p->values);
    buf_fini(&p->head);
}

/* ---- reading ---- */

static unsigned get_le16(const uint8_t *p)
{
    return p[0] | (unsigned)p[1] << 8;
}

size_t packed_len(struct slice bytes)
{
    size_t len = bytes.len >= FIXED_BYTES ? get_le32(bytes.data) : 0;

    if (len < FIXED_BYTES || len > bytes.len)
        return 0;
    if (FIXED_BYTES + ROW_OFFSET_BYTES * get_le16(bytes.data + COUNT_AT) > len)
        return 0;
    return len;
}

unsigned packed_count(struct slice block)
{
    return get_le16(block.data + COUNT_AT);
}

/* Returns a reader for row i. It is empty if the row's offset is corrupt. */
static struct reader row_at(struct slice block, unsigned i)
{
    uint64_t at = (uint64_t)get_le32(block.data + ROWS_AT) + get_le16(block.data + FIXED_BYTES + ROW_OFFSET_BYTES * i);

    return reader_of(at < block.len ? slice_of(block.data + at, block.len - at) : slice_of(block.data + block.len, 0));
}

static inline struct mvcc_position read_position(struct slice block, struct reader *r)
{
    uint64_t main = get_le64(block.data + MAIN_AT) + read_varint(r);

    return (struct mvcc_position){(mvcc_rev)main, (int64_t)read_varint(r)};
}

struct mvcc_position packed_position(struct slice block, unsigned i)
{
    struct reader r = row_at(block, i);

    return read_position(block, &r);
}

unsigned packed_seek(struct slice block, struct mvcc_position at)
{
    unsigned low = 0, high = packed_count(block);

    while (low < high) {
        unsigned mid = low + (high - low) / 2;
        if (position_is_before(packed_position(block, mid), at))
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

bool packed_find(struct slice block, struct mvcc_position at, unsigned *ret_row)
{
    *ret_row = packed_seek(block, at);
    return *ret_row < packed_count(block) && !position_is_before(at, packed_position(block, *ret_row));
}

uint64_t packed_value_len(struct slice block, unsigned i)
{
    struct reader r = row_at(block, i);

    read_position(block, &r);
    read_bytes(&r, CRCS_BYTES + 1);
    read_varint(&r);
    return read_varint(&r);
}

/* The fields of the block's first record that other rows may refer to. */
struct shared {
    uint64_t lease;
    struct slice key, author;
};

static bool read_shared(struct slice block, struct shared *ret)
{
    struct reader r = reader_of(block);

    read_bytes(&r, FIXED_BYTES + (size_t)ROW_OFFSET_BYTES * packed_count(block));
    ret->lease = read_varint(&r);
    ret->key = read_slice(&r, read_varint(&r));
    ret->author = read_slice(&r, read_varint(&r));
    return !r.bad;
}

struct row {
    struct mvcc_position at;
    uint32_t crc, head_crc;
    uint8_t flags;
    uint64_t value_offset;
    uint64_t value_len, whole_len; /* stored length, and the length of the whole value after a delta */
    uint64_t time, create, version, create_time, lease;
    struct slice author, key_prefix, key_suffix;
};

/* Decodes row i. Returns false if it is malformed. The fields are trustworthy only after the record's or block's checksum is verified. */
static inline bool read_row(struct slice block, unsigned i, const struct shared *first, struct row *row)
{
    struct reader r = row_at(block, i);
    bool is_new;

    row->at = read_position(block, &r);
    row->crc = read_le32(&r);
    row->head_crc = read_le32(&r);
    row->flags = read_u8(&r);
    row->value_offset = read_varint(&r);
    row->value_len = read_varint(&r);
    row->time = get_le64(block.data + TIME_AT) + unzigzag(read_varint(&r));
    is_new = !(row->flags & RECORD_TOMBSTONE);
    row->create = is_new ? (uint64_t)row->at.main : 0;
    row->version = is_new;
    row->create_time = is_new ? row->time : 0;
    if (!(row->flags & ROW_IS_FIRST_VERSION)) {
        row->create = (uint64_t)row->at.main - unzigzag(read_varint(&r));
        row->version = read_varint(&r);
        row->create_time = row->time - unzigzag(read_varint(&r));
    }
    row->lease = row->flags & ROW_SAME_LEASE ? first->lease : read_varint(&r);
    row->author = row->flags & ROW_SAME_AUTHOR ? first->author : read_slice(&r, read_varint(&r));
    row->whole_len = row->flags & (RECORD_PATCH | ROW_CHANGE) ? read_varint(&r) : row->value_len;
    row->key_prefix = slice_of(first->key.data, read_varint(&r));
    row->key_suffix = read_slice(&r, read_varint(&r));
    return !r.bad && row->key_prefix.len <= first->key.len;
}

/* Writes the fields directly in the layout of record.h. */
bool packed_record(struct slice block, unsigned i, bool with_value, uint64_t value_max, struct buf *out, uint64_t *ret_value_offset)
{
    struct shared first;
    struct row row;
    uint32_t flags;
    size_t len, stored_len;
    uint8_t *p;

    if (!read_shared(block, &first) || !read_row(block, i, &first, &row))
        return false;
    if (with_value && row.value_len > value_max)
        return false;
    stored_len = with_value ? row.value_len : RECORD_HEAD_VALUE_BYTES;
    flags = (row.flags & ROW_RECORD_FLAGS) | (row.flags & ROW_CHANGE ? RECORD_CHANGE : 0);
    if (!with_value)
        flags = (flags & ~(uint32_t)RECORD_FORMS) | RECORD_HEAD;
    len = RECORD_FIXED_BYTES + row.key_prefix.len + row.key_suffix.len + stored_len + row.author.len;
    buf_clear(out);
    p = put_le32(buf_reserve(out, len), with_value ? row.crc : row.head_crc);
    p = put_le32(p, flags | (uint32_t)row.author.len << 16);
    p = put_le32(put_le32(p, (uint32_t)(row.key_prefix.len + row.key_suffix.len)), (uint32_t)stored_len);
    p = put_le64(put_le64(p, (uint64_t)row.at.main), (uint64_t)row.at.sub);
    p = put_le64(put_le64(put_le64(p, row.create), row.version), row.lease);
    p = put_le64(put_le64(p, row.create_time), row.time);
    p = put_bytes(put_bytes(p, row.key_prefix.data, row.key_prefix.len), row.key_suffix.data, row.key_suffix.len);
    if (!with_value)
        put_le64(p, row.whole_len);
    put_bytes(p + stored_len, row.author.data, row.author.len);
    buf_commit(out, len);
    *ret_value_offset = row.value_offset;
    return true;
}

bool packed_key(struct slice block, unsigned i, struct segment_key *ret, struct buf *key)
{
    struct shared first;
    struct row row;

    if (!read_shared(block, &first) || !read_row(block, i, &first, &row))
        return false;
    buf_clear(key);
    buf_append_slice(key, row.key_prefix);
    buf_append_slice(key, row.key_suffix);
    *ret = (struct segment_key){.key = buf_slice(key),
                                .main = row.at.main,
                                .sub = (uint32_t)row.at.sub,
                                .tombstone = row.flags & RECORD_TOMBSTONE,
                                .create_rev = (mvcc_rev)row.create,
                                .number = (int64_t)row.version,
                                .value_bytes = row.value_len};
    if (row.flags & RECORD_PATCH)
        ret->patch_bytes = RECORD_FIXED_BYTES + buf_len(key) + row.value_len + row.author.len;
    return true;
}

void packed_xor(struct buf *sum, struct slice block)
{
    size_t len = buf_len(sum);

    if (len < block.len) {
        memset(buf_reserve(sum, block.len - len), 0, block.len - len);
        buf_commit(sum, block.len - len);
    }
    for (size_t i = 0; i < block.len; i++)
        sum->data[sum->start + i] ^= block.data[i];
}
