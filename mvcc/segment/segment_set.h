/* SPDX-License-Identifier: Apache-2.0 */
/* The segments of a store, in revision order. Only a limited number of them keep their file open. Store thread only. */
#ifndef MVCC_SEGMENT_SEGMENT_SET_H
#define MVCC_SEGMENT_SEGMENT_SET_H

#include "common/limits.h"
#include "mvcc/segment/segment.h"

struct segment_set {
    struct segment **list;
    size_t count, cap;
    struct segment *open[SEGMENTS_OPEN_MAX]; /* a ring: opening one more file closes the oldest */
    size_t open_next, open_max;
};

void segment_set_init(struct segment_set *set);
/* Closes all segments. */
void segment_set_fini(struct segment_set *set);
/* Inserts a segment at index `at` and takes ownership of it. */
void segment_set_insert(struct segment_set *set, size_t at, struct segment *seg);
/* Removes the segment at index `at` without closing it. */
void segment_set_remove(struct segment_set *set, size_t at);
/* Returns the segment that holds this main revision, or NULL if the revision is not sealed yet. */
struct segment *segment_set_find(const struct segment_set *set, int64_t main);
/* Opens the file of a segment if it is closed. Returns ST_BUSY if no file can be opened now, or ST_CORRUPT. */
enum status segment_set_open_file(struct segment_set *set, struct segment *seg) MUST_CHECK;

#endif
