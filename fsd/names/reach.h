/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the mount's user may read and write, as the store tells it. The store judges each request; this says what to ask it for, and what mode bits to
 * show. Ranges may touch and overlap: together they reach as far as all of them. Pure.
 */
#ifndef FSD_NAMES_REACH_H
#define FSD_NAMES_REACH_H

#include <stdbool.h>
#include <stddef.h>

#include "common/buf.h"
#include "common/slice.h"

enum { REACH_READ = 1, KEY_PERMISSION_WRITE = 2 };

struct key_permission {
    uint8_t *bytes; /* from, then to */
    size_t from_len, to_len;
    bool is_open; /* there is no end */
    unsigned rights;
};

struct reach {
    struct key_permission *list;
    size_t count, cap;
};

/* range_end: as in a request: empty: the key alone; one NUL: no end. */
void reach_add(struct reach *r, unsigned rights, struct slice key, struct slice range_end);
void reach_fini(struct reach *r);
/* The same ranges, in the same order? */
bool key_permissions_equal(const struct reach *a, const struct reach *b);

/* All of [from, to)? to empty: no end. right: one of them. */
bool key_permissions_cover(const struct reach *r, unsigned right, struct slice from, struct slice to);
/* The first stretch of [from, to) that he has, in one piece; false: there is none. *ret_to is empty: it has no end. Both are in r, or the arguments. */
bool key_permissions_next(const struct reach *r, unsigned right, struct slice from, struct slice to, struct slice *ret_from, struct slice *ret_to);

#endif
