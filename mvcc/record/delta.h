/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records that hold what has changed of a value, and not all of it (RECORD_PATCH). One builds on the record of its key before it. In place of the
 * value stands
 *
 *     8 main, 4 sub of the record that it builds on, 4 offset, 4 bytes replaced, 4 length of the whole value, 4 cost, new bytes
 *
 * Of several pieces, the highest bit of "bytes replaced" is set, and in front of the new bytes stand 4 length and the overwrites
 * (common/patch.h).
 *
 * The cost is that of all records from the whole one to this, and bounded by the length of the value: so reading costs at most twice as
 * much as if all were whole.
 *
 * Before MVCC_FORMAT_0_3 both records are in one memtable, and so in one segment: whoever writes a file without the one makes the other whole. And a
 * change that would cost too much is stored whole. From MVCC_FORMAT_0_3 on, and in segments of format 3:
 *
 * - The record before may be in any segment. delta_chains.h keeps it there.
 * - A change that would cost too much becomes a shortcut: it builds on an earlier record of those that it would have needed, with all that has
 *   changed since. The value is stored whole when the changes have taken as much room as it does.
 * - Behind a shortcut, or such a whole value, stand the change itself in the form above and its length (4), for watches (RECORD_CHANGE).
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

/* What a patch of that record's value comes to. False: it does not fit. step_bytes: what reading one more record costs. */
bool delta_next(const uint8_t *before, const struct patch *patch, uint64_t step_bytes, struct delta *ret_next);
/* In place of a value. */
void delta_encode(const struct delta *p, struct buf *out);
/* False: the record is none of that kind. */
bool delta_decode(const uint8_t *record, struct delta *ret_patched);

/* Behind what is stored of a record with RECORD_CHANGE. */
void delta_append_change(const struct delta *change, struct buf *out);
/* What it changed of the version right before it, however it is stored. False: it does not say. */
bool delta_get_change(const uint8_t *record, struct delta *ret_change);

/* Does p make a value of this record's key and length out of that one? */
bool delta_follows(const uint8_t *record, const struct delta *p, const uint8_t *before);

/* Finds a record by its position; it stays until the next call. */
typedef enum status (*delta_find_fn)(void *arg, struct mvcc_position at, const uint8_t **ret_record);
/* A patched record as it would be if it had been put. ST_CORRUPT, or what find_fn says, but for ST_NOT_FOUND: it must be there. */
enum status delta_materialize(const uint8_t *record, delta_find_fn find_fn, void *arg, struct buf *ret_record) MUST_CHECK;

#endif
