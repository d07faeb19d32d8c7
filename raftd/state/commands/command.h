/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A command: what a log entry asks every replica to do. Its bytes are the data of a raft entry, made once, in place, by the
 * node that took the client's request, and travel unchanged through the log of every node.
 *
 *     offset  bytes
 *          0      1  format (COMMAND_FORMAT)
 *          1      1  kind (enum command_kind)
 *          2      1  level: programs below it cannot apply it (cluster_version.h)
 *          3      1  from cluster version 6 on: log2 of the origin's quota, rounded down; zero without a quota
 *          4      4  length of the principal, little-endian; reserved, zero, below level 1
 *          8      8  origin: member that proposed it, little-endian
 *         16      8  request: unique among the origin's, over restarts too
 *         24      8  time_ns: when it was proposed, by the origin's wall clock or by that of most members (clocks.c)
 *         32      4  from level 6 on: the memory budget of the command in KiB (kv_budget.h)
 *         36      4  from level 6 on: its disk budget in KiB
 *         40     16  from level 7 on: its two ceilings for the growth of the index (auth/index_growth.h)
 *          .      .  principal: who asked for it (common/principal.h); members ask as nobody
 *          .      .  payload: the client's request, as it came (protobuf)
 *
 * Applying one is a pure function of the log: nothing here or in apply may depend on the node that applies.
 */
#ifndef RAFTD_STATE_COMMANDS_COMMAND_H
#define RAFTD_STATE_COMMANDS_COMMAND_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"
#include "raft/raft.h"
#include "raftd/state/kv/kv_budget.h"

#define COMMAND_FORMAT 1
#define COMMAND_HEADER_BYTES 32
#define COMMAND_BUDGET_BYTES 8
#define COMMAND_BUDGET_LEVEL 6u    /* LEVEL_0_4 */
#define COMMAND_CEILING_BYTES 16
#define COMMAND_CEILING_LEVEL 7u   /* LEVEL_0_5 */
#define COMMAND_PRINCIPAL_LEVEL 1u /* the level byte that stands for LEVEL_0_2; 2 to 4 mean the same */

/* Stored: never renumber. */
enum command_kind {
    COMMAND_PUT = 1,            /* etcdserverpb.PutRequest */
    COMMAND_DELETE_RANGE = 2,   /* etcdserverpb.DeleteRangeRequest */
    COMMAND_TXN = 3,            /* etcdserverpb.TxnRequest */
    COMMAND_MEMBER_PUBLISH = 4, /* raftfs.state.Member: its name and client URLs; id and peer_urls tell whose */
    COMMAND_ALARM = 5,       /* etcdserverpb.AlarmRequest: ACTIVATE or DEACTIVATE of NOSPACE or CORRUPT (of member 0: nobody knows whose) */
    COMMAND_LEVEL = 6,       /* raftfs.state.LevelRaise */
    COMMAND_MOVE = 7,        /* raftfs.MoveRequest */
    COMMAND_LEASE_GRANT = 8, /* etcdserverpb.LeaseGrantRequest, with the id and the seconds that it gets */
    COMMAND_LEASE_REVOKE = 9,      /* etcdserverpb.LeaseRevokeRequest */
    COMMAND_LEASE_KEEP_ALIVE = 10, /* raftfs.state.LeaseRenewals */
    COMMAND_LEASE_END = 11,        /* raftfs.state.LeaseEnd */
    COMMAND_COMPACT = 13,          /* etcdserverpb.CompactionRequest */
    COMMAND_TOKENS = 12,           /* raftfs.state.Tokens */
    COMMAND_COMMIT = 14,           /* raftfs.CommitRequest */
    /* proto/auth.proto: the requests of these names */
    COMMAND_AUTH_ENABLE = 20,
    COMMAND_AUTH_DISABLE = 21,
    COMMAND_USER_ADD = 22, /* with the password's hash alone */
    COMMAND_USER_DELETE = 23,
    COMMAND_USER_CHANGE_PASSWORD = 24, /* likewise */
    COMMAND_USER_GRANT_ROLE = 25,
    COMMAND_USER_REVOKE_ROLE = 26,
    COMMAND_ROLE_ADD = 27,
    COMMAND_ROLE_DELETE = 28,
    COMMAND_ROLE_GRANT_PERMISSION = 29,
    COMMAND_ROLE_REVOKE_PERMISSION = 30,
};

struct command {
    enum command_kind kind;
    unsigned level;
    unsigned quota_log2;
    uint64_t origin, request;
    int64_t time_ns;
    uint32_t memory_kib, disk_kib; /* below COMMAND_BUDGET_LEVEL there are none */
    struct index_bytes ceilings;   /* below COMMAND_CEILING_LEVEL there are none */
    struct slice principal; /* below COMMAND_PRINCIPAL_LEVEL there is none */
    struct slice payload;   /* inside the entry, as the principal is */
};

/* What is to become a command. */
struct proposal {
    enum command_kind kind;
    struct slice payload;
    const struct ProtobufCMessage *request; /* the payload decoded; NULL: it is not yet */
    unsigned operations;                    /* of a transaction (operations_fn of its row); 0: they were not counted */
    bool lasts;                             /* request stays valid until its client is answered: this member need not decode it again */
};

/* Returns the length of a command's entry, with space for the ceilings that it may still get. */
size_t command_bytes(const struct command *header, size_t payload_len);
/* A new entry, one reference, with room for the payload: the caller fills command_payload_room(e). The header's payload is not looked at. */
struct raft_entry *command_new(const struct command *header, size_t payload_len);
uint8_t *command_payload_room(struct raft_entry *e);
/* Sets the budget of a command that is not proposed yet, if its level has one. */
void command_set_budget(struct raft_entry *e, uint64_t memory_bytes, uint64_t disk_bytes);
/* Returns a copy of a command that is not proposed yet, with COMMAND_CEILING_LEVEL and these ceilings. Releases `e`. */
struct raft_entry *command_with_ceilings(struct raft_entry *e, struct index_bytes ceilings);
/* Before it is proposed. */
void command_set_time(struct raft_entry *e, int64_t time_ns);

/* False for bytes that are no command (an empty entry is a leader's no-op and none either). */
bool command_parse(const struct raft_entry *e, struct command *ret_command);

#endif
