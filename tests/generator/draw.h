/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the generator. Each function returns an encoded message or a field's value, in the generator's arena. */
#ifndef TESTS_GENERATOR_DRAW_H
#define TESTS_GENERATOR_DRAW_H

#include "proto/wire.h"
#include "tests/generator/generator.h"

#define SETUP_LEASES 3 /* numbered from 1; requests also name the next one */

static inline bool draw_chance(struct generator *g, unsigned percent)
{
    return choose_chance(g->choices, percent);
}

static inline size_t draw_index(struct generator *g, size_t bound)
{
    return choose_below(g->choices, bound);
}

/* Moves the content of the buffer into the arena. */
static inline struct slice draw_finish(struct generator *g, struct buf *b)
{
    struct slice bytes = arena_copy(g->arena, buf_slice(b));

    buf_fini(b);
    return bytes;
}

/* Unlike wire_bytes, this also writes an empty message. */
static inline void wire_nested(struct buf *b, uint32_t field, struct slice message)
{
    wire_message(b, field, message.len);
    buf_append_slice(b, message);
}

/* ---- draw_keys.c ---- */

/* Returns the key of a file, which is also the name of a tree. */
struct slice draw_name(struct generator *g);
/* Returns a name that a tree has now, if possible. */
struct slice draw_used_name(struct generator *g);
struct slice draw_directory(struct generator *g);
/* Returns an ordinary key, an attribute key or a stamp key. */
struct slice draw_tree_key(struct generator *g);
/* Returns a key of any family, which may be malformed. */
struct slice draw_key(struct generator *g);
struct slice draw_range_end(struct generator *g, struct slice key);
/* Returns a current key with that prefix, or NULL. */
const struct record *draw_record(struct generator *g, struct slice prefix);
struct slice draw_pending_key(struct generator *g, struct slice directory);
struct slice draw_chunk_key(struct generator *g);
struct slice draw_plain_value(struct generator *g, struct slice key);
int64_t draw_lease(struct generator *g);
int64_t draw_revision(struct generator *g);
/* Returns the directory that contains the keys of a name, or the attribute key of a file or directory. */
struct slice directory_of_name(struct generator *g, struct slice name);
struct slice attribute_key_of(struct generator *g, struct slice key);
struct slice path_in_root(struct generator *g, const char *path);
struct slice prefix_end_of(struct generator *g, struct slice prefix);
int64_t lease_of_number(const struct generator *g, unsigned number);

/* ---- draw_writes.c ---- */

struct slice draw_put(struct generator *g);
struct slice draw_txn(struct generator *g);
struct slice draw_publication(struct generator *g);
struct slice draw_move(struct generator *g);
struct slice draw_commit(struct generator *g);

/* ---- draw_fields.c ---- */

/* Generates a message of any type. The name and the type of each field select its values. */
struct slice draw_message(struct generator *g, const ProtobufCMessageDescriptor *type);
/* Returns a user that sends requests. */
const char *draw_client(struct generator *g);

#endif
