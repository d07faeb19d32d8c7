/* SPDX-License-Identifier: Apache-2.0 */
/* Records to bytes and back. */
#include "mvcc/record/record.h"

#include "common/codec.h"
#include "common/crc32c.h"
#include "mvcc/record/delta.h"

void record_encode_fixed(uint8_t *out, const struct mvcc_kv *kv, int64_t sub, uint32_t flags)
{
    uint8_t *p = put_le32(out, 0);

    p = put_le32(p, flags | (uint32_t)kv->author.len << 16);
    p = put_le32(put_le32(p, (uint32_t)kv->key.len), (uint32_t)kv->value.len);
    p = put_le64(put_le64(p, (uint64_t)kv->mod_rev), (uint64_t)sub);
    p = put_le64(put_le64(p, (uint64_t)kv->create_rev), (uint64_t)kv->version);
    p = put_le64(p, (uint64_t)kv->lease);
    p = put_le64(put_le64(p, (uint64_t)kv->create_time_ns), (uint64_t)kv->mod_time_ns);
    INVARIANT(p == out + RECORD_FIXED_BYTES);
}

void record_encode(uint8_t *out, const struct mvcc_kv *kv, int64_t sub, uint32_t flags)
{
    uint8_t *p = out + RECORD_FIXED_BYTES;

    record_encode_fixed(out, kv, sub, flags);
    p = put_bytes(p, kv->key.data, kv->key.len);
    p = put_bytes(p, kv->value.data, kv->value.len);
    put_bytes(p, kv->author.data, kv->author.len);
}

void record_make_head(const uint8_t *record, struct buf *out)
{
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;
    uint8_t len[RECORD_HEAD_VALUE_BYTES], *head;

    record_decode(record, &kv, &sub, &flags);
    put_le64(len, kv.value_len);
    kv.value = slice_of(len, sizeof len);
    head = buf_reserve(out, record_bytes(&kv));
    record_encode(head, &kv, sub, (flags & ~(uint32_t)RECORD_FORMS) | RECORD_HEAD);
    record_seal(head, record_bytes(&kv));
    buf_commit(out, record_bytes(&kv));
}

void record_set_last(uint8_t *record)
{
    put_le32(record + 4, get_le32(record + 4) | RECORD_LAST);
}

bool record_is_last(const uint8_t *record)
{
    return get_le32(record + 4) & RECORD_LAST;
}

void record_seal(uint8_t *record, size_t len)
{
    uint32_t crc = crc32c(0, record + 4, len - 4);

    if (get_le32(record) != crc) /* a store would copy the page of a spilled record back into memory */
        put_le32(record, crc);
}

size_t record_len(const uint8_t *record)
{
    return (size_t)RECORD_FIXED_BYTES + get_le32(record + 8) + get_le32(record + 12) + (get_le32(record + 4) >> 16);
}

bool record_is_delta(const uint8_t *record)
{
    return get_le32(record + 4) & RECORD_PATCH;
}

bool record_has_change(const uint8_t *record)
{
    return get_le32(record + 4) & RECORD_CHANGE;
}

bool record_may_be_sent(const uint8_t *record)
{
    return !(get_le32(record + 4) & 0xffff & ~(uint32_t)(RECORD_TOMBSTONE | RECORD_LAST | RECORD_BASE | RECORD_FORMS));
}

struct slice record_stored_value(const uint8_t *record)
{
    return slice_of(record + RECORD_FIXED_BYTES + get_le32(record + 8), get_le32(record + 12));
}

struct slice record_change(const uint8_t *record)
{
    struct slice all = record_stored_value(record);
    size_t end, len;

    if (!record_has_change(record) || all.len < RECORD_CHANGE_LEN_BYTES)
        return slice_of(NULL, 0);
    end = all.len - RECORD_CHANGE_LEN_BYTES;
    len = get_le32(all.data + end);
    return len <= end ? slice_of(all.data + end - len, len) : slice_of(NULL, 0);
}

struct slice record_own_value(const uint8_t *record)
{
    struct slice all = record_stored_value(record), change = record_change(record);

    return change.len ? slice_of(all.data, (size_t)(change.data - all.data)) : all;
}

void record_decode(const uint8_t *record, struct mvcc_kv *ret_kv, int64_t *ret_sub, uint32_t *ret_flags)
{
    uint32_t flags = get_le32(record + 4), key_len = get_le32(record + 8), value_len = get_le32(record + 12);
    struct delta p;

    *ret_flags = flags & 0xffff;
    *ret_sub = (int64_t)get_le64(record + 24);
    *ret_kv = (struct mvcc_kv){
        .key = slice_of(record + RECORD_FIXED_BYTES, key_len),
        .value = slice_of(record + RECORD_FIXED_BYTES + key_len, value_len),
        .value_len = value_len,
        .author = slice_of(record + RECORD_FIXED_BYTES + key_len + value_len, flags >> 16),
        .mod_rev = (mvcc_rev)get_le64(record + 16),
        .create_rev = (mvcc_rev)get_le64(record + 32),
        .version = (int64_t)get_le64(record + 40),
        .lease = (int64_t)get_le64(record + 48),
        .create_time_ns = (int64_t)get_le64(record + 56),
        .mod_time_ns = (int64_t)get_le64(record + 64),
    };
    if (flags & RECORD_HEAD && value_len == RECORD_HEAD_VALUE_BYTES) {
        ret_kv->value_len = get_le64(ret_kv->value.data);
        ret_kv->value.len = 0;
    }
    if (!(flags & RECORD_FORMS)) /* few are */
        return;
    ret_kv->value = record_own_value(record);
    ret_kv->value_len = ret_kv->value.len;
    if (!delta_decode(record, &p))
        return;
    ret_kv->value.len = 0;
    ret_kv->value_len = p.len;
}

struct mvcc_position record_position(const uint8_t *record)
{
    return (struct mvcc_position){(mvcc_rev)get_le64(record + 16), (int64_t)get_le64(record + 24)};
}

bool record_is_valid(struct slice bytes, int64_t main, int64_t sub)
{
    return bytes.len >= RECORD_FIXED_BYTES && get_le32(bytes.data) == crc32c(0, bytes.data + 4, bytes.len - 4) &&
           record_len(bytes.data) == bytes.len && get_le64(bytes.data + 16) == (uint64_t)main && get_le64(bytes.data + 24) == (uint64_t)sub;
}
