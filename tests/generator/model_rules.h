/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the model (model.h). */
#ifndef TESTS_GENERATOR_MODEL_RULES_H
#define TESTS_GENERATOR_MODEL_RULES_H

#include "proto/fields.h"
#include "proto/tree.pb-c.h"
#include "tests/generator/model.h"

/* The evaluation of one command. */
struct trial {
    const struct model *model;
    const struct model_state *before;
    const struct model_command *command;
    struct arena *arena;
    struct verdict *verdict;
    struct model_state *after; /* in the verdict */
};

static inline void must_reject(struct trial *t, const char *why)
{
    if (!t->verdict->forbidden)
        t->verdict->forbidden = why;
}

static inline void may_reject(struct trial *t, enum status st)
{
    t->verdict->may_fail[st] = true;
}

static inline void *trial_decode(const struct trial *t, const ProtobufCMessageDescriptor *type, struct slice bytes)
{
    return protobuf_c_message_unpack(type, &t->arena->allocator, bytes.len, bytes.data);
}

/* ---- model_names.c: the syntax of keys ---- */

/* The keys from `from` up to, but without, `to`. */
struct interval {
    struct slice from, to;
    bool is_endless, is_single;
};

struct interval interval_of(struct slice key, struct slice range_end, struct arena *arena);
struct interval interval_of_directory(struct slice directory, struct arena *arena);
bool interval_has(struct interval i, struct slice key);
bool interval_is_empty(struct interval i);

enum key_kind { KEY_ORDINARY, KEY_ATTRIBUTES, KEY_LEASE_NAME, KEY_LOCK, KEY_PENDING, KEY_CHUNK, KEY_REPORT, KEY_CERTIFICATE };

struct parsed_key {
    enum key_kind kind;
    bool has_shape;       /* the key is written as its row in reserved-keys.md says */
    bool is_valid;        /* and its subject is an ordinary key */
    struct slice subject; /* the file or directory that it is about; an ordinary key is its own subject */
    bool is_stamp;
    size_t parent_len; /* of the part of the subject before the NUL of an attribute key */
    int64_t seconds;   /* of a pending key */
};

struct parsed_key parse_key(struct slice key, struct arena *arena);
/* Returns whether the key is a file or directory, or its attributes. */
bool is_tree_key(const struct parsed_key *k);
struct slice attribute_key(struct slice owner, struct arena *arena);
struct slice chunk_key(struct slice directory, int64_t lease, uint64_t number, struct arena *arena);

/* ---- model_rights.c ---- */

enum right { READS, WRITES };
/* RIGHT_UNCLEAR: the documents leave it open, or it depends on the form of the request. Both outcomes are then correct. */
enum grant { RIGHT_DENIED, RIGHT_UNCLEAR, RIGHT_GRANTED };

/* Return whether the command may do everything, and whether it may at least do what every user may. */
bool is_unrestricted(const struct trial *t);
bool is_known_user(const struct trial *t);
/* The rights of the command's user. `written` is the new record, or NULL for a delete. */
enum grant right_to_read(const struct trial *t, struct slice key);
enum grant right_to_change(const struct trial *t, struct slice key, const struct record *written);
enum grant right_to_lease(const struct trial *t, int64_t id);
enum grant right_to_interval(const struct trial *t, enum right right, struct interval keys);
/* Applies a right that the command needs, or one that only a part of it needs which does not run. */
void require_right(struct trial *t, enum grant grant, const char *why);
void expect_right(struct trial *t, enum grant grant);
/* Applies the rules for the writes of a rollback. */
void check_rollback_change(struct trial *t, struct slice key, const struct record *written, bool is_whole);
void evaluate_auth(struct trial *t);

/* ---- model.c ---- */

const struct model_lease *find_lease(const struct model_state *s, int64_t id);
/* Ends a lease that has no keys, or gives it a new TTL if it has some and `ttl_s` is not 0. */
void release_lease(struct trial *t, int64_t id, int64_t ttl_s);

/* ---- model_writes.c ---- */

/* Check a change of a key against all rules, and make it. `is_whole` is false if the change depends on the old record, or on a range. */
void write_key(struct trial *t, struct record r, bool is_whole);
void delete_key(struct trial *t, struct slice key, bool is_whole);
/* Makes a change without any check. `r` is NULL for a delete. */
void store_key(struct trial *t, struct slice key, const struct record *r);
void evaluate_put(struct trial *t, const Etcdserverpb__PutRequest *r);
void evaluate_delete(struct trial *t, const Etcdserverpb__DeleteRangeRequest *r);
/* Returns the put of a patch, or a put with ignore_value or ignore_lease. Returns NULL for other operations. */
const Etcdserverpb__PutRequest *partial_put_in(const Etcdserverpb__RequestOp *op);
/* Checks all branches of a transaction, and returns whether its compares hold. run_txn then makes its changes. */
bool check_txn(struct trial *t, const Etcdserverpb__TxnRequest *r);
void run_txn(struct trial *t, const Etcdserverpb__TxnRequest *r);

/* ---- model_trees.c ---- */

void evaluate_move(struct trial *t, const Raftfs__MoveRequest *r);
void evaluate_commit(struct trial *t, const Raftfs__CommitRequest *r);
/* Checks the value of a pending key. */
void check_stored_rollback(struct trial *t, struct slice directory, struct slice value);
bool has_link_mode(struct slice attributes, struct arena *arena);
/* Returns whether the attributes in `keys` under that key belong to an existing file. */
bool has_live_attributes(struct records keys, struct slice key, struct arena *arena);

#endif
