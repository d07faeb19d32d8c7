/* SPDX-License-Identifier: Apache-2.0 */
/* The keys of one revision as a sorted array. The generator looks at them, and the model computes them. All memory is in an arena. */
#ifndef TESTS_GENERATOR_RECORDS_H
#define TESTS_GENERATOR_RECORDS_H

#include "common/status.h"
#include "proto/arena.h"

#define BYTES(literal) slice_of(literal, sizeof(literal) - 1)

struct mvcc;

/* How much of a value the model predicts. */
enum value_match {
    MATCH_BYTES,
    MATCH_ATTRIBUTES, /* all but times and revisions, which a move rewrites */
    MATCH_NOTHING,    /* a patch of such a value */
};

struct record {
    struct slice key, value;
    struct slice user; /* that wrote it; empty for other clients and for a rollback */
    int64_t lease, create_rev, mod_rev, version;
    enum value_match match;
};

struct records {
    const struct record *items;
    size_t count;
};

#define FOR_EACH_RECORD(name, all) for (const struct record *(name) = (all).items; (size_t)((name) - (all).items) < (all).count; (name)++)

/* Returns NULL if the key does not exist. */
const struct record *records_find(struct records all, struct slice key);
/* Return a copy with one record added or replaced, or removed. */
struct records records_with(struct records all, const struct record *r, struct arena *arena);
struct records records_without(struct records all, struct slice key, struct arena *arena);
/* Copies the current keys that contain `part`. After an error, *ret_records has those before it. */
enum status records_read(struct mvcc *store, struct slice part, struct arena *arena, struct records *ret_records);

struct slice bytes_join(struct arena *arena, struct slice a, struct slice b);
bool bytes_contain(struct slice bytes, struct slice part);
bool bytes_end_with(struct slice bytes, struct slice suffix);

#endif
