/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A plain model of keys, leases and rights at the newest cluster version. It follows doc/formats/reserved-keys.md, proto/tree.proto and
 * etcd's API, and uses no code of the state machine, the store, auth/ or the key formats in proto/. It takes only the protobuf schemas and
 * the numbers of commands and statuses from the product.
 *
 * For a command, the model computes a verdict: whether it must be rejected, with which statuses it may be, and the state after it if it is
 * accepted. States are immutable, and live in arenas.
 */
#ifndef TESTS_GENERATOR_MODEL_H
#define TESTS_GENERATOR_MODEL_H

#include "raftd/state/commands/command.h"
#include "tests/generator/records.h"

struct model_lease {
    int64_t id, ttl_s;
    uint64_t renewed; /* the index of its grant or its last renewal */
};

/* A row of the table of users and roles. Fields that its kind does not use are empty. */
struct fact {
    enum fact_kind { FACT_USER, FACT_ROLE, FACT_USER_HAS_ROLE, FACT_PERMISSION } kind;
    struct slice user, role, key, range_end;
    bool reads, writes;
};

struct model_state {
    int64_t revision, compacted; /* compacted is -1 before the first compaction */
    int64_t transient_rev;       /* the last revision that may have both created and deleted a key, which no set of keys shows */
    struct records keys;
    const struct model_lease *leases;
    size_t lease_count;
    bool has_auth;
    const struct fact *facts;
    size_t fact_count;
};

struct model {
    struct model_state now;
    const struct records *history; /* the keys of each revision up to now.revision, even if it is compacted */
    size_t record_bytes_max;
};

struct model_command {
    enum command_kind kind;
    struct slice payload;
    uint64_t index;
    bool is_from_member;  /* and so it needs no rights */
    struct slice user;    /* empty for an anonymous client */
    int64_t rollback_rev; /* of the pending key whose rollback it is, or 0 */
};

struct verdict {
    const char *forbidden;    /* why the command must be rejected, with any status; NULL: it need not be */
    bool may_fail[ST_COUNT];  /* the statuses with which it may be rejected otherwise */
    size_t parts;             /* the compares and operations of its transactions */
    uint64_t patched_bytes;   /* at least the size of the records that its patches produce */
    struct model_state after; /* if it is accepted */
};

struct verdict model_evaluate(const struct model *m, const struct model_command *c, struct arena *arena);
/* Returns whether a value is the one that the model predicts. */
bool model_value_matches(const struct record *expected, struct slice value, struct arena *arena);
/* Checks a RangeResponse for a client. Returns what is wrong with it, or NULL. */
const char *model_check_range(const struct model *m, struct slice user, struct slice request, struct slice response, struct arena *arena);
/* Returns the timeout of a pending key, or 0 for any other key. */
int64_t model_pending_seconds(struct slice key, struct arena *arena);

#endif
