/* SPDX-License-Identifier: Apache-2.0 */
/* A store as one number, to lay beside that of another replica. */
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"

#define FIRST_MAIN 2 /* revision 1 is the empty store */
#define SUM_SETS 1024u
#define SUM_WAYS 4u

/*
 * A cache of the CRCs of long values, each until the next version has used it. The hash covers the whole value of every version, so
 * without the cache a file that grows line by line would take quadratic time. Records never change, so all hashers share it.
 */
struct value_sum {
    struct mvcc_position at; /* main is 0 in a free slot */
    uint64_t len;
    uint32_t crc;
};

enum status mvcc_hash_begin(const struct mvcc *s, mvcc_rev rev, struct mvcc_hasher *ret_hash)
{
    enum status st = rev < 0 ? ST_OK : mvcc_check_rev(s, rev);

    if (st != ST_OK)
        return st;
    *ret_hash = (struct mvcc_hasher){
        .rev = rev ? rev : s->revision,
        .main = FIRST_MAIN,
        .base = s->compact_revision - 1,
        .crc = crc32c(0, "records", 7), /* not 0 for an empty store: in an answer that would be no hash */
    };
    return ST_OK;
}

/*
 * The bytes of a record without what only says how it is kept: its checksum, and that it is the last of its revision (the next
 * one's number says that).
 */
static uint32_t add_head(uint32_t crc, const struct change *c)
{
    struct mvcc_kv head = c->kv;
    uint8_t fixed[RECORD_FIXED_BYTES];

    head.key.len = head.value.len = head.author.len = 0; /* their bytes are hashed where they are */
    record_encode(fixed, &head, c->sub, c->flags & RECORD_TOMBSTONE);
    put_le32(put_le32(fixed + 8, (uint32_t)c->kv.key.len), (uint32_t)c->kv.value_len);
    return crc32c(crc32c(crc, fixed, sizeof fixed), c->kv.key.data, c->kv.key.len);
}

/* Returns the slot of a version, or else a free slot or the oldest one of its set. */
static struct value_sum *find_sum(struct mvcc *s, struct mvcc_position at)
{
    struct value_sum *set, *oldest;

    if (!s->value_sums)
        s->value_sums = mem_zero(sizeof *s->value_sums * SUM_SETS * SUM_WAYS);
    set = oldest = s->value_sums + (((uint64_t)at.main * 0x9e3779b97f4a7c15u >> 32) + (uint64_t)at.sub) % SUM_SETS * SUM_WAYS;
    for (struct value_sum *sum = set; sum < set + SUM_WAYS; sum++) {
        if (sum->at.main == at.main && sum->at.sub == at.sub)
            return sum;
        oldest = sum->at.main < oldest->at.main ? sum : oldest;
    }
    return oldest;
}

/* Computes the CRC of a value that was appended to from that of its previous version. Returns false if it cannot. */
static bool extend_sum(struct mvcc *s, const struct change *c, struct mvcc_hasher *h, uint32_t *ret_crc)
{
    struct value_sum *sum;
    struct delta d;

    if (!delta_decode(c->record, &d) || d.patch.replaced || d.patch.overwrites.len)
        return false;
    sum = find_sum(s, d.before);
    if (sum->at.main != d.before.main || sum->at.sub != d.before.sub || sum->len != d.patch.offset)
        return false;
    sum->at.main = 0;
    h->value_bytes += d.patch.bytes.len;
    *ret_crc = crc32c(sum->crc, d.patch.bytes.data, d.patch.bytes.len);
    return true;
}

/* Adds a version that is stored as a delta. Fails with ST_CORRUPT or ST_IO. */
static enum status add_delta(struct mvcc *s, struct change *c, struct mvcc_hasher *h)
{
    struct value_sum sum = {.at = {c->kv.mod_rev, c->sub}, .len = c->kv.value_len};

    if (!extend_sum(s, c, h, &sum.crc)) {
        enum status st = store_read(s, sum.at.main, sum.at.sub, RECORD_WHOLE, &c->kv, &c->flags);
        if (st != ST_OK)
            return st;
        h->value_bytes += sum.len;
        sum.crc = crc32c(0, c->kv.value.data, c->kv.value.len);
    }
    *find_sum(s, sum.at) = sum;
    h->crc = crc32c(crc32c_combine(add_head(h->crc, c), sum.crc, sum.len), c->kv.author.data, c->kv.author.len);
    return ST_OK;
}

static enum status add_change(struct mvcc *s, struct change *c, struct mvcc_hasher *h)
{
    h->value_bytes += c->kv.value.len; /* 0 for a delta */
    if (c->is_hidden)
        return ST_OK;
    if (c->flags & RECORD_PATCH)
        return add_delta(s, c, h);
    h->crc = crc32c(crc32c(add_head(h->crc, c), c->kv.value.data, c->kv.value.len), c->kv.author.data, c->kv.author.len);
    return ST_OK;
}

enum status mvcc_hash_step(struct mvcc *s, struct mvcc_hasher *h, mvcc_rev upto, unsigned records_max, size_t bytes_max)
{
    size_t bytes = 0;

    INVARIANT(h->rev <= s->revision);
    if (!mvcc_hash_is_done(h) && s->base > 0 && s->base > h->base)
        return ST_COMPACTED;
    for (unsigned i = 0; i < records_max && bytes < bytes_max && h->main <= upto && !mvcc_hash_is_done(h); i++) {
        struct mvcc_position at = {h->main, h->sub};
        struct change c;
        uint64_t value_bytes = h->value_bytes;
        enum status st = store_next(s, &at, upto < h->rev ? upto : h->rev, h->base, &c);
        if (st == ST_OK) {
            bytes += record_len(c.record) - c.kv.value.len;
            st = add_change(s, &c, h);
            bytes += h->value_bytes - value_bytes;
        }
        if (st != ST_OK && st != ST_NOT_FOUND)
            return st;
        h->main = at.main;
        h->sub = at.sub;
    }
    return ST_OK;
}

enum status mvcc_hash(struct mvcc *s, mvcc_rev rev, uint32_t *ret_hash)
{
    struct mvcc_hasher h;
    enum status st = mvcc_hash_begin(s, rev, &h);

    while (st == ST_OK && !mvcc_hash_is_done(&h))
        st = mvcc_hash_step(s, &h, INT64_MAX, UINT32_MAX, SIZE_MAX);
    if (st == ST_OK)
        *ret_hash = h.crc;
    return st;
}
