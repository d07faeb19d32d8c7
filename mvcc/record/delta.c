/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes deltas, and rebuilds whole values from them. */
#include "mvcc/record/delta.h"

#include "common/cleanup.h"
#include "common/codec.h"
#include "mvcc/record/record.h"

/* A length field. One follows each record in a collected chain, so that the chain can be walked backward. */
#define LEN_BYTES 4
/* A patch that changes the length moves the rest of the value. Moving this many bytes costs as much as reading one. */
#define MOVED_PER_READ 8
/* A flag in the `replaced` field. No value is that long, so a release that does not know the flag rejects the record. */
#define HAS_OVERWRITES (1u << 31)

static uint64_t cost_of(const struct patch *patch, uint64_t len)
{
    uint64_t moved = patch->bytes.len == patch->replaced ? 0 : len - patch->offset - patch->replaced;
    uint64_t cut = patch->replaced > patch->bytes.len ? patch->replaced - patch->bytes.len : 0; /* read and stored, but unused */

    return patch->overwrites.len + patch->bytes.len + moved / MOVED_PER_READ + cut;
}

bool delta_next(const uint8_t *before, const struct patch *patch, uint64_t step_bytes, struct delta *ret_next)
{
    struct delta p = {0};
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;

    record_decode(before, &kv, &sub, &flags);
    if (!patch_fits(patch, kv.value_len) || (flags & RECORD_PATCH && !delta_decode(before, &p)))
        return false;
    *ret_next = (struct delta){.before = {kv.mod_rev, sub},
                               .patch = *patch,
                               .len = kv.value_len - patch->replaced + patch->bytes.len,
                               .cost = p.cost + step_bytes + cost_of(patch, kv.value_len)};
    return true;
}

void delta_encode(const struct delta *p, struct buf *out)
{
    struct slice overwrites = p->patch.overwrites;
    size_t len = DELTA_HEADER_BYTES + (overwrites.len ? LEN_BYTES + overwrites.len : 0) + p->patch.bytes.len;
    uint8_t *at = buf_reserve(out, len);

    at = put_le32(put_le64(at, (uint64_t)p->before.main), (uint32_t)p->before.sub);
    at = put_le32(put_le32(at, (uint32_t)p->patch.offset), (uint32_t)p->patch.replaced | (overwrites.len ? HAS_OVERWRITES : 0));
    at = put_le32(put_le32(at, (uint32_t)p->len), (uint32_t)p->cost);
    if (overwrites.len)
        at = put_bytes(put_le32(at, (uint32_t)overwrites.len), overwrites.data, overwrites.len);
    put_bytes(at, p->patch.bytes.data, p->patch.bytes.len);
    buf_commit(out, len);
}

void delta_append_change(const struct delta *change, struct buf *out)
{
    size_t begin = buf_len(out), len;

    delta_encode(change, out);
    len = buf_len(out) - begin;
    put_le32(buf_reserve(out, RECORD_CHANGE_LEN_BYTES), (uint32_t)len);
    buf_commit(out, RECORD_CHANGE_LEN_BYTES);
}

static bool decode(struct slice bytes, struct delta *ret_delta)
{
    struct reader r = reader_of(bytes);
    struct delta p = {0};

    p.before.main = (mvcc_rev)read_le64(&r);
    p.before.sub = read_le32(&r);
    p.patch.offset = read_le32(&r);
    p.patch.replaced = read_le32(&r);
    p.len = read_le32(&r);
    p.cost = read_le32(&r);
    if (p.patch.replaced & HAS_OVERWRITES) {
        p.patch.replaced -= HAS_OVERWRITES;
        p.patch.overwrites = read_slice(&r, read_le32(&r));
    }
    if (r.bad)
        return false;
    p.patch.bytes = slice_of(r.next, reader_left(&r));
    *ret_delta = p;
    return true;
}

bool delta_decode(const uint8_t *record, struct delta *ret_delta)
{
    return record_is_delta(record) && decode(record_own_value(record), ret_delta);
}

bool delta_get_change(const uint8_t *record, struct delta *ret_change)
{
    return record_has_change(record) ? decode(record_change(record), ret_change) : delta_decode(record, ret_change);
}

bool delta_follows(const uint8_t *record, const struct delta *p, const uint8_t *before)
{
    struct mvcc_kv kv, old;
    uint32_t flags, old_flags;
    int64_t sub;

    record_decode(record, &kv, &sub, &flags);
    record_decode(before, &old, &sub, &old_flags);
    if (old_flags & RECORD_TOMBSTONE || !slice_equal(kv.key, old.key))
        return false;
    if (!patch_fits(&p->patch, old.value_len))
        return false;
    return p->len == old.value_len - p->patch.replaced + p->patch.bytes.len && p->len == kv.value_len;
}

/* Copies the delta and the deltas that it builds on into `chain`, newest first. *ret_whole is the whole record at the chain's start. */
static enum status collect_chain(const uint8_t *record, delta_find_fn find_fn, void *arg, struct buf *chain, const uint8_t **ret_whole)
{
    while (record_is_delta(record)) {
        size_t len = record_len(record);
        struct delta p;
        enum status st;
        if (!delta_decode(record, &p) || !position_is_before(p.before, record_position(record)))
            return ST_CORRUPT;
        /* Without its checksum, which another thread may be writing. */
        put_le32(put_bytes(put_le32(buf_reserve(chain, len + LEN_BYTES), 0), record + 4, len - 4), (uint32_t)len);
        buf_commit(chain, len + LEN_BYTES);
        st = find_fn(arg, p.before, &record);
        if (st != ST_OK)
            return st == ST_NOT_FOUND ? ST_CORRUPT : st;
    }
    *ret_whole = record;
    return ST_OK;
}

/* Applies the chain, oldest delta first, to the value at offset `start` of `value`. Returns false if a delta does not fit. */
static bool apply_chain(struct buf *chain, struct buf *value, size_t start)
{
    while (buf_len(chain)) {
        const uint8_t *end = chain->data + chain->end;
        uint32_t len = get_le32(end - LEN_BYTES);
        struct delta p;
        if (!delta_decode(end - LEN_BYTES - len, &p) || !patch_fits(&p.patch, buf_len(value) - start))
            return false;
        patch_apply(&p.patch, value, start);
        if (buf_len(value) - start != p.len)
            return false;
        chain->end -= len + LEN_BYTES;
    }
    return true;
}

enum status delta_materialize(const uint8_t *record, delta_find_fn find_fn, void *arg, struct buf *ret_record)
{
    CLEANUP(buf_fini) struct buf chain = {0};
    const uint8_t *whole;
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;
    size_t end;

    RETURN_IF_ERROR(collect_chain(record, find_fn, arg, &chain, &whole));
    end = chain.end;
    record_decode(chain.data, &kv, &sub, &flags); /* use the copy: find_fn may have overwritten `record` */
    buf_clear(ret_record);
    buf_reserve(ret_record, record_bytes(&kv) + kv.value_len);
    buf_commit(ret_record, RECORD_FIXED_BYTES);
    buf_append_slice(ret_record, kv.key);
    buf_append_slice(ret_record, record_own_value(whole));
    if (!apply_chain(&chain, ret_record, RECORD_FIXED_BYTES + kv.key.len))
        return ST_CORRUPT;
    chain.end = end;
    kv.value.len = kv.value_len;
    buf_append_slice(ret_record, kv.author);
    record_encode_fixed(ret_record->data + ret_record->start, &kv, sub, flags & ~(uint32_t)RECORD_FORMS);
    return ST_OK;
}
