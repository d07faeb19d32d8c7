/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The command table has one row per kind of command. Proposing, appending and applying all use it, so a new command needs only a row
 * and its functions.
 */
#ifndef RAFTD_STATE_COMMANDS_COMMAND_TABLE_H
#define RAFTD_STATE_COMMANDS_COMMAND_TABLE_H

#include "common/buf.h"
#include "raftd/state/commands/command.h"
#include "raftd/state/kv/kv_prefetch.h"

struct principal;
struct state;

/* What an operator did, for the log of every member. The strings are valid until the arena is reset. */
struct audit_record {
    const char *act;  /* named like the etcdctl command; NULL: nothing to log */
    const char *whom; /* the user or role that it concerns, or NULL */
    uint64_t member;  /* the member that it concerns, or 0 */
};

/* What the owner passes with a command. None of it affects the replicated state. */
struct apply_input {
    struct kv_header header;         /* for the response */
    struct buf *response;            /* NULL: no client waits on this member */
    const ProtobufCMessage *decoded; /* the payload, if the owner has decoded it already */
    struct arena *arena;             /* scratch memory; the owner resets it after it has used the result */
    int64_t token_used_ns;           /* COMMAND_TOKENS: the monotonic time from which their lifetime counts */
};

/* What a command did. The owner acts on it. */
struct apply_result {
    enum status status; /* for the client */
    struct audit_record audit;
    bool is_version_raised;
    struct index_bytes growth;      /* of the index, by a lease grant or a command with ceilings */
    uint64_t growing_user;          /* the ID of its user, if there was growth; otherwise 0 */
    const struct member *published; /* the member that published its attributes, or NULL */
    bool published_old_hold;        /* that member does not know the newest hold on the cluster version */
    bool is_compacted;              /* to mvcc_compact_revision */
    mvcc_rev previous_compact_rev;
    struct mvcc_hasher compacted_hash; /* begun just before the compaction; rev is 0 if there is none */
};

/* What a client needs for a command while authentication is on. */
enum command_need {
    NEEDS_ROOT, /* the root role */
    NEEDS_USER, /* any user with permissions for the keys of spans_fn */
    NEEDS_NOTHING,
};

struct command_row {
    const char *name;
    unsigned since;                            /* the first cluster version that has the command */
    const ProtobufCMessageDescriptor *request; /* the type of the payload */
    bool nests;                                /* it can contain nested requests */
    enum command_need needs;
    /* The cluster needs the command to operate or to clear an alarm. It is admitted during any alarm, and may use the disk's reserve. */
    bool is_vital;
    bool changes_cluster; /* it changes only members, alarms or users, and can be applied without a store (state_forecast_entry) */
    bool has_budget;      /* its effect can be much larger than its entry (kv_budget.h) */
    bool grows;           /* it grows the store regardless of its keys (command_grows) */
    /*
     * Applies the command deterministically. `out` is NULL if no client waits on this member. It is called again as long as it leaves
     * state.move, state.commit or state.revocation set.
     */
    enum status (*apply_fn)(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out);
    /* Lists the keys that it may read or write. NULL: none. */
    void (*spans_fn)(const ProtobufCMessage *request, kv_span_fn fn, void *arg);
    /* Lists the records that applying may read from disk. NULL: none. */
    void (*fetch_fn)(struct kv_prefetch *f, const ProtobufCMessage *request);
    /* Returns an upper bound on its transaction operations (NODE_BUSY_OPERATIONS). NULL: none. */
    unsigned (*operations_fn)(const ProtobufCMessage *request);
    /* Fills in the audit record. NULL: the command is not audited. */
    void (*describe_fn)(const ProtobufCMessage *request, struct audit_record *ret_record);
    /* Checks that the records it depends on are readable; fails with ST_CORRUPT or ST_IO. NULL: it depends on none. */
    enum status (*foresee_fn)(struct mvcc *store, const ProtobufCMessage *request);
};

/* Returns NULL if this program does not know the kind. */
const struct command_row *command_row_of(enum command_kind kind);
/* Returns whether the cluster version allows the command. If not, an entry with it has no effect. */
bool command_is_enabled(const struct state *s, const struct command_row *row);
/* Returns whether a CORRUPT alarm rejects the command. As in etcd, writes stop so that the damage does not spread. */
bool command_is_blocked(const struct state *s, const struct command_row *row);
/* Decodes a payload into the arena. Returns NULL if it is malformed. */
const ProtobufCMessage *command_decode(const struct command_row *row, struct arena *arena, struct slice payload);
/* Returns the proposal's decoded request, or else calls command_decode. */
const ProtobufCMessage *proposal_decode(const struct proposal *p, struct arena *arena);

/* Adds to `f` the records that applying the proposal may read from disk. */
void command_fetch(struct kv_prefetch *f, struct arena *arena, const struct proposal *p);

/* Checks that the records which applying depends on are readable. The row must have a foresee_fn. Fails with ST_CORRUPT or ST_IO. */
enum status command_foresee(struct state *s, const struct command_row *row, const ProtobufCMessage *request) MUST_CHECK;

/* Returns whether the command grows the store. A malformed one counts as growing. */
bool command_grows(const struct command_row *row, struct arena *arena, struct slice payload);

#endif
