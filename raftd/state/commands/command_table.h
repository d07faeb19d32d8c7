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
#include "raftd/node/event.h"

struct node;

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
     * What it does, the same on every replica. out NULL: nobody here waits for the answer. One that leaves applying.move or .ending set has more to do, and
     * is called again.
     */
    enum status (*apply_fn)(struct node *n, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out);
    /* Which keys it reads and writes, whatever becomes of it. What puts one makes the store grow. NULL: none. */
    void (*spans_fn)(const ProtobufCMessage *request, kv_span_fn fn, void *arg);
    /* What applying it may have to read from the disk. NULL: nothing. */
    void (*fetch_fn)(struct kv_prefetch *f, const ProtobufCMessage *request);
    /* How many operations of a transaction it holds, at most (NODE_BUSY_OPERATIONS). NULL: none. */
    unsigned (*operations_fn)(const ProtobufCMessage *request);
    /* What an operator did with it, and to which member: act and member of the event. NULL: it is no matter of the log's. */
    void (*describe_fn)(const ProtobufCMessage *request, struct node_event *ret_event);
    /* Can all be read by now that applying has to read? ST_CORRUPT, ST_IO. NULL: it reads nothing that its answer could do without. */
    enum status (*foresee_fn)(struct mvcc *store, const ProtobufCMessage *request);
};

/* NULL: this version knows none of that kind. */
const struct command_row *command_row_of(enum command_kind kind);
/* In the arena; NULL: the payload is none of that kind. */
const ProtobufCMessage *command_decode(const struct command_row *row, struct arena *arena, struct slice payload);
/* The same, unless it was decoded before. */
const ProtobufCMessage *proposal_decode(const struct proposal *p, struct arena *arena);

/* Adds to f what applying it may have to read from the disk. */
void command_fetch(struct kv_prefetch *f, struct arena *arena, const struct proposal *p);

/* Does it make the store grow? Also what cannot be decoded counts as if it did. */
bool command_grows(const struct command_row *row, struct arena *arena, struct slice payload);

#endif
