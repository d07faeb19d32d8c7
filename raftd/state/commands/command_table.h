/* SPDX-License-Identifier: Apache-2.0 */
/*
 * All there is to say of a kind of command, one row a kind: a new one is a row here and what its functions do. Who proposes, who
 * appends and who applies ask the same rows.
 */
#ifndef RAFTD_STATE_COMMANDS_COMMAND_TABLE_H
#define RAFTD_STATE_COMMANDS_COMMAND_TABLE_H

#include "common/buf.h"
#include "raftd/state/commands/command.h"
#include "raftd/state/kv/kv_prefetch.h"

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
    int64_t token_age_ns;            /* COMMAND_TOKENS: how much of their lifetime has passed */
};

/* What a command did. The owner acts on it. */
struct apply_result {
    enum status status; /* for the client */
    struct audit_record audit;
    bool is_version_raised;
    const struct member *published; /* the member that published its attributes, or NULL */
    bool published_old_hold;        /* that member does not know the newest hold on the cluster version */
    bool is_compacted;              /* to mvcc_compact_revision */
    mvcc_rev previous_compact_rev;
    struct mvcc_hasher compacted_hash; /* begun just before the compaction; rev is 0 if there is none */
};

/* What a client must have proved to be to have it done, while users are on. */
enum command_need {
    NEEDS_ROOT, /* the role */
    NEEDS_USER, /* any; and his rights on the keys that spans_fn tells */
    NEEDS_NOTHING,
};

struct command_row {
    const char *name;
    unsigned since;                            /* programs below that level do not know it */
    const ProtobufCMessageDescriptor *request; /* what the payload is */
    bool nests;                                /* requests can stand in it, in any depth */
    enum command_need needs;
    /*
     * The cluster needs it to go on, and to get out of what an alarm is about: it is taken whatever alarm is on, and goes into the
     * reserve of a disk that is full.
     */
    bool is_vital;
    bool grows; /* what is stored, whatever its keys (command_grows) */
    /*
     * What it does, the same on every replica. out NULL: nobody here waits for the answer. One that leaves state.move or .revocation set has more to do, and
     * is called again.
     */
    enum status (*apply_fn)(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out);
    /* Which keys it reads and writes, whatever becomes of it. What puts one makes the store grow. NULL: none. */
    void (*spans_fn)(const ProtobufCMessage *request, kv_span_fn fn, void *arg);
    /* What applying it may have to read from the disk. NULL: nothing. */
    void (*fetch_fn)(struct kv_prefetch *f, const ProtobufCMessage *request);
    /* How many operations of a transaction it holds, at most (NODE_BUSY_OPERATIONS). NULL: none. */
    unsigned (*operations_fn)(const ProtobufCMessage *request);
    /* What an operator did with it, and to which member: act and member of the record. NULL: it is no matter of the log's. */
    void (*describe_fn)(const ProtobufCMessage *request, struct audit_record *ret_record);
    /* Can all be read by now that applying has to read? ST_CORRUPT, ST_IO. NULL: it reads nothing that its answer could do without. */
    enum status (*foresee_fn)(struct mvcc *store, const ProtobufCMessage *request);
};

/* NULL: this version knows none of that kind. */
const struct command_row *command_row_of(enum command_kind kind);
/* Returns whether the cluster version allows the command. If not, it is not proposed, and has no effect if it is in the log. */
bool command_is_enabled(const struct state *s, const struct command_row *row);
/* Returns whether a CORRUPT alarm rejects the command. As in etcd, writes stop so that the damage does not spread. */
bool command_is_blocked(const struct state *s, const struct command_row *row);
/* In the arena; NULL: the payload is none of that kind. */
const ProtobufCMessage *command_decode(const struct command_row *row, struct arena *arena, struct slice payload);
/* The same, unless it was decoded before. */
const ProtobufCMessage *proposal_decode(const struct proposal *p, struct arena *arena);

/* Adds to f what applying it may have to read from the disk. */
void command_fetch(struct kv_prefetch *f, struct arena *arena, const struct proposal *p);

/* Does it make the store grow? Also what cannot be decoded counts as if it did. */
bool command_grows(const struct command_row *row, struct arena *arena, struct slice payload);

#endif
