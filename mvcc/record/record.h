/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A record: one change as it is kept, in the memtable and on disk alike (doc/formats/segment.md). Little-endian:
 *
 *     4 CRC-32C of what follows, 2 flags, 2 author length, 4 key length, 4 value length, 8 main, 8 sub, 8 create revision,
 *     8 version, 8 lease, 8 creation time, 8 time, key, value, author
 *
 * The identity (main, sub) is inside, so that a valid record from another place is not taken for this one. The last
 * change of a revision says so, so that one that cannot be found is not taken for one that never was.
 */
#ifndef MVCC_RECORD_RECORD_H
#define MVCC_RECORD_RECORD_H

#include "common/buf.h"
#include "mvcc/mvcc.h"

#define RECORD_FIXED_BYTES 72
#define RECORD_SEAL_BYTES 4 /* of them: the checksum */
#define RECORD_HEAD_VALUE_BYTES 8
#define RECORD_CHANGE_LEN_BYTES 4

/* flags */
enum {
    RECORD_TOMBSTONE = 1,
    RECORD_LAST = 2, /* of its main revision */
    RECORD_BASE =
        4, /* no change, but the beginning of a stream (transfer.h): of revision `main` and before, only what was there then follows */
    RECORD_PATCH = 8, /* in place of the value stands what has changed of it (delta.h) */
    RECORD_HEAD =
        16, /* in place of the value stands its length (8): what a segment has beside a long record, for who does not want the value */
    RECORD_CHANGE = 32, /* behind the value, or what stands in its place: what has changed since the version before (delta.h) */
    RECORD_FORMS = RECORD_PATCH | RECORD_CHANGE, /* these tell how a value is kept, and replicas may differ in them */
};

static inline size_t record_bytes(const struct mvcc_kv *kv)
{
    return RECORD_FIXED_BYTES + kv->key.len + kv->value.len + kv->author.len;
}

/* Everything but the checksum, which record_seal adds when it goes to disk. value as in kv. */
void record_encode(uint8_t *out, const struct mvcc_kv *kv, int64_t sub, uint32_t flags);
/* Of that the first RECORD_FIXED_BYTES. */
void record_encode_fixed(uint8_t *out, const struct mvcc_kv *kv, int64_t sub, uint32_t flags);
/* One with RECORD_HEAD of this one, sealed. */
void record_make_head(const uint8_t *record, struct buf *out);
/* No change of this revision follows it. */
void record_set_last(uint8_t *record);
bool record_is_last(const uint8_t *record);
/* Behind that record, which is the last of its revision or not. */
static inline void position_advance(struct mvcc_position *at, bool is_last)
{
    *at = is_last ? (struct mvcc_position){.main = at->main + 1} : (struct mvcc_position){at->main, at->sub + 1};
}
static inline bool position_is_before(struct mvcc_position a, struct mvcc_position b)
{
    return a.main != b.main ? a.main < b.main : a.sub < b.sub;
}
void record_seal(uint8_t *record, size_t len);
size_t record_len(const uint8_t *record);

bool record_is_delta(const uint8_t *record);
bool record_has_change(const uint8_t *record);
/* Is it no head, which segments have beside a record, and of no kind that is not known? */
bool record_may_be_sent(const uint8_t *record);
/* All between its key and its author: */
struct slice record_stored_value(const uint8_t *record);
/* the value, or what stands in its place, */
struct slice record_own_value(const uint8_t *record);
/* and with RECORD_CHANGE that; else, or if its length is wrong, nothing. */
struct slice record_change(const uint8_t *record);
/* Slices point into the record. One that is patched has the length of its value, and no value. */
void record_decode(const uint8_t *record, struct mvcc_kv *ret_kv, int64_t *ret_sub, uint32_t *ret_flags);
struct mvcc_position record_position(const uint8_t *record);
/* Is this the sealed record of (main, sub)? */
bool record_is_valid(struct slice bytes, int64_t main, int64_t sub);

#endif
