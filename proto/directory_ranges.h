/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The key ranges that make up a directory: its files, and the attribute and stamp keys of attributes.h. Pure.
 *
 * web/static/records.js repeats the rule for the browser. A move (raftd/state/kv/kv_move.c) has its own ranges, because they depend on the
 * cluster version and must never change.
 */
#ifndef PROTO_DIRECTORY_RANGES_H
#define PROTO_DIRECTORY_RANGES_H

#include "common/buf.h"

#define DIRECTORY_RANGES_MAX 5u

enum directory_part {
    DIRECTORY_FILES, /* with the markers, and the files of all subdirectories */
    /*
     * The attribute and stamp keys of everything below the directory. They take two ranges if its name starts with a NUL, because the
     * common prefix for "/app/\0x/" also covers the attribute key and the stamp of "/app/x/".
     */
    DIRECTORY_ATTRIBUTES_BELOW,
    DIRECTORY_OWN_ATTRIBUTES,
    DIRECTORY_OWN_STAMP,
};

struct directory_range {
    enum directory_part part;
    struct buf from, end; /* as in a RangeRequest: an empty end selects one key */
};

/* A zeroed struct is empty. */
struct directory_ranges {
    unsigned count;
    struct directory_range list[DIRECTORY_RANGES_MAX];
};

/*
 * Returns the ranges in the order of their parts. `prefix` ends with '/', or is empty for all keys that do not start with a NUL. The empty
 * prefix has no attributes and no stamp of its own.
 */
struct directory_ranges directory_ranges_of(struct slice prefix);
/* Leaves out the directory's own stamp, for callers that care only about contents and attributes. */
struct directory_ranges directory_ranges_without_stamp(struct slice prefix);
/* Returns all ranges in the order of their keys, so the files come last. */
struct directory_ranges directory_ranges_in_key_order(struct slice prefix);
void directory_ranges_fini(struct directory_ranges *r);

#endif
