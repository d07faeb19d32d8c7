/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Delta records (RECORD_PATCH) store what changed in a value. A delta builds on its base, the previous record of the same key. It
 * replaces the value field with:
 *
 *     8 main and 4 sub of the base, 4 offset, 4 bytes replaced, 4 length of the whole value, 4 cost, new bytes
 *
 * If the delta has several extents, the highest bit of "bytes replaced" is set, and the new bytes are preceded by a length (4) and the
 * overwrites (common/patch.h).
 *
 * The cost counts all records from the last whole value up to this one. It is limited to the length of the value, so a read costs at
 * most twice as much as reading a whole value.
 *
 * - The base may be in any segment. delta_chains.h keeps it alive.
 * - A change that would cost too much becomes a shortcut: a delta against an earlier record of the chain. The whole value is stored
 *   once the deltas take as much space as the value.
 * - A shortcut or such a whole value is followed by the change itself, in the form above, and its length (4). Watches need it
 *   (RECORD_CHANGE).
 *
 * Segments of formats 1 and 2 have no shortcuts, and there a delta and its base are in the same segment. A rewrite that drops such a base
 * stores the whole value.
 */
#ifndef MVCC_RECORD_DELTA_H
#define MVCC_RECORD_DELTA_H

#include "common/patch.h"
#include "mvcc/mvcc.h"

#define DELTA_HEADER_BYTES 28

struct delta {
    struct mvcc_position before;
    struct patch patch;
    uint64_t len, cost;
};

/*
 * Computes the delta for a patch of the record `before`. Returns false if the patch does not fit. step_bytes is the cost of reading
 * one more record.
 */
bool delta_next(const uint8_t *before, const struct patch *patch, uint64_t step_bytes, struct delta *ret_next);
/* Appends the encoded delta, which takes the place of a value. */
void delta_encode(const struct delta *p, struct buf *out);
/* Returns false if the record is not a delta. */
bool delta_decode(const uint8_t *record, struct delta *ret_patched);

/* Appends the trailer of a record with RECORD_CHANGE. */
void delta_append_change(const struct delta *change, struct buf *out);
/* Gets the change since the previous version, however the record is stored. Returns false if the record does not say. */
bool delta_get_change(const uint8_t *record, struct delta *ret_change);

/* Checks that applying p to `before` gives a value with this record's key and length. */
bool delta_follows(const uint8_t *record, const struct delta *p, const uint8_t *before);

/* Finds a record by position. The record is valid until the next call. */
typedef enum status (*delta_find_fn)(void *arg, struct mvcc_position at, const uint8_t **ret_record);
/* Builds the record with its whole value. Returns ST_CORRUPT, also for a missing base, or another error of find_fn. */
enum status delta_materialize(const uint8_t *record, delta_find_fn find_fn, void *arg, struct buf *ret_record) MUST_CHECK;

#endif
