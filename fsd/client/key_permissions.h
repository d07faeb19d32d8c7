/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The key ranges that the mount's user may read and write, as reported by the store. The store still authorizes every request; the
 * mount uses these ranges to choose what to request and which mode bits to show. Adjacent and overlapping ranges combine. Pure.
 */
#ifndef FSD_CLIENT_KEY_PERMISSIONS_H
#define FSD_CLIENT_KEY_PERMISSIONS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/buf.h"
#include "common/slice.h"

enum { KEY_PERMISSION_READ = 1, KEY_PERMISSION_WRITE = 2 };

struct key_permission {
    uint8_t *bytes;          /* from, then to */
    size_t from_len, to_len; /* to_len 0: unbounded */
    unsigned rights;
};

struct key_permissions {
    struct key_permission *list;
    size_t count, cap;
};

/* Adds a range. As in etcd, an empty range_end means the single key, and one NUL means unbounded. */
void key_permissions_add(struct key_permissions *r, unsigned rights, struct slice key, struct slice range_end);
void key_permissions_fini(struct key_permissions *r);
/* Returns whether both have the same ranges in the same order. */
bool key_permissions_equal(const struct key_permissions *a, const struct key_permissions *b);

/* Returns whether all of [from, to) has `right`, a single flag. An empty `to` is unbounded. */
bool key_permissions_cover(const struct key_permissions *r, unsigned right, struct slice from, struct slice to);
/*
 * Finds the first contiguous part of [from, to) that has `right`, or returns false. An empty *ret_to is unbounded. The results point
 * into r or the arguments.
 */
bool key_permissions_next(const struct key_permissions *r, unsigned right, struct slice from, struct slice to, struct slice *ret_from,
                          struct slice *ret_to);

#endif
