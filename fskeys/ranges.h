/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The byte ranges that one owner has locked in a file, with the rules of fcntl(2): a new lock replaces the old ones that it overlaps,
 * and an unlock can split a range. An flock(2) lock is the single range ALL_BYTES. Pure.
 */
#ifndef FSKEYS_RANGES_H
#define FSKEYS_RANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"

#define LAST_BYTE ((uint64_t)INT64_MAX) /* means the end of the file, whatever its size */
#define RANGES_MAX 4096u                /* per owner and file, because they are stored in one value; ENOLCK beyond */

enum range_kind { RANGE_FREE, RANGE_SHARED, RANGE_EXCLUSIVE };

struct range {
    uint64_t from, to; /* inclusive */
    enum range_kind kind;
};
#define ALL_BYTES(how) ((struct range){.from = 0, .to = LAST_BYTE, .kind = (how)})

/* Sorted, without RANGE_FREE entries, and with adjacent ranges of one kind merged. A zeroed struct is empty. */
struct ranges {
    struct range *list;
    size_t count;
};

void ranges_fini(struct ranges *r);
void ranges_copy(struct ranges *to, const struct ranges *from); /* `to` must be empty */
void ranges_set(struct ranges *r, const struct range *range);
static inline bool range_is_compatible(const struct range *a, const struct range *b)
{
    return a->to < b->from || b->to < a->from || (a->kind != RANGE_EXCLUSIVE && b->kind != RANGE_EXCLUSIVE);
}
/* Returns the first range that conflicts with `other`, or NULL. */
const struct range *ranges_find_conflict(const struct ranges *r, const struct range *other);
bool ranges_are_compatible(const struct ranges *a, const struct ranges *b);
/* Returns whether r has every byte of `other`, and exclusively if `other` has it so. */
bool ranges_cover(const struct ranges *r, const struct ranges *other);
/* Returns whether any range overlaps `other`, regardless of kind. */
bool ranges_overlap(const struct ranges *r, const struct range *other);

/* Encodes the ranges as text, such as "x0-9 s20-29". */
void ranges_write(const struct ranges *r, struct buf *out);
/* Decodes the text. Invalid text counts as an exclusive lock on all bytes: blocking everyone is safer than granting a lock twice. */
void ranges_read(struct ranges *r, struct slice text);

#endif
