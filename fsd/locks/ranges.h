/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The bytes of a file that somebody has locked, as fcntl(2) has it: what is locked anew takes the place of what was, and an unlock in the middle leaves
 * two parts. flock(2) locks are the one range ALL_BYTES. Pure.
 */
#ifndef FSD_LOCKS_RANGES_H
#define FSD_LOCKS_RANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buf.h"

#define LAST_BYTE ((uint64_t)INT64_MAX) /* stands for the end of the file, wherever that is */
#define RANGES_MAX 4096u                /* of one owner in one file: they are one value in the store. ENOLCK beyond */

enum range_kind { RANGE_FREE, RANGE_SHARED, RANGE_EXCLUSIVE };

struct range {
    uint64_t from, to; /* both belong to it */
    enum range_kind kind;
};
#define ALL_BYTES(how) ((struct range){.from = 0, .to = LAST_BYTE, .kind = (how)})

/* In order, none free, and neighbours of one kind are one. A zeroed one is empty. */
struct ranges {
    struct range *list;
    size_t count;
};

void ranges_fini(struct ranges *r);
void ranges_copy(struct ranges *to, const struct ranges *from); /* to is empty before */
void ranges_set(struct ranges *r, const struct range *new_one);
static inline bool range_is_compatible(const struct range *a, const struct range *b)
{
    return a->to < b->from || b->to < a->from || (a->kind != RANGE_EXCLUSIVE && b->kind != RANGE_EXCLUSIVE);
}
/* The first one that does not go together with it; NULL: there is none. */
const struct range *ranges_find_conflict(const struct ranges *r, const struct range *other);
bool ranges_are_compatible(const struct ranges *a, const struct ranges *b);
/* Is something of it held, of whatever kind? */
bool ranges_overlap(const struct ranges *r, const struct range *other);

/* As text: "x0-9 s20-29". */
void ranges_write(const struct ranges *r, struct buf *out);
/* What nobody can have written here counts as all bytes: better nobody gets a lock than two. */
void ranges_read(struct ranges *r, struct slice text);

#endif
