/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The replicated state machine: keys, leases, users and members. Only committed log entries (state_apply.h) and snapshots change it, so
 * it is the same on every member. It reads no clock, sends nothing and calls nothing of the node. What its owner has to do after an
 * entry comes back as a result. Lease deadlines and the age of tokens are local to each member; applying never depends on them.
 *
 * The owner may read every field. All functions run on one thread, unless noted otherwise.
 */
#ifndef RAFTD_STATE_STATE_H
#define RAFTD_STATE_STATE_H

#include "auth/auth.h"
#include "auth/token.h"
#include "raftd/state/auth/key_usage.h"
#include "raftd/state/kv/kv.h"
#include "raftd/state/members/cluster_version.h"

struct state {
    struct mvcc *store; /* owned by the caller */
    struct members members;
    struct leases leases;
    struct key_usage usage;
    struct lease_checks *lease_checks; /* a cache, which reading functions also change */
    struct auth auth;
    struct tokens *tokens;
    unsigned program_level;        /* the highest cluster version that this program supports */
    size_t record_bytes_max;       /* RECORD_BYTES_MAX; only tests lower it, alike on all members */
    bool cluster_changed;          /* members, alarms, users, permissions or denied keys changed; the owner clears this flag */
    uint64_t deny_list_changes;    /* counts from 1 */
    uint64_t pending_changes;      /* counts the changes of pending keys */
    raft_index lease_expiry_index; /* of the last COMMAND_LEASE_END that was applied */
    uint64_t leases_expired;       /* since the start, for the metrics */

    /* The entry that is being applied, or was applied last. */
    raft_index index;
    unsigned kind;  /* enum command_kind */
    int64_t now_ns; /* the lease clock at that time */
    struct buf author;
    struct key_amount added[FAMILY_COUNT]; /* to its user's reserved keys, by the writes that were checked so far */
    uint64_t added_leased_bytes;           /* to the names of leased keys, by those writes */
    struct chunk_table passed_leases;      /* the set of the leases to which those writes may attach keys */
    struct buf records_leases;             /* the IDs of the leases whose key of records the command has deleted */
    struct index_bytes growth;             /* to the index, by those writes, if the command has ceilings */
    uint64_t command_bytes;                /* kv_key_memory of those writes */
    const struct index_bytes *ceilings;    /* NULL: it has none; valid only during state_apply_command */
    unsigned quota_log2;                   /* command.quota_log2 */
    struct principal who;                  /* its slices are valid only during state_apply_command */
    const struct apply_input *input;       /* valid only during state_apply_command */
    struct apply_result *result;           /* valid only during state_apply_command */

    /* A command that takes several steps. At most one of the three pointers is set. */
    struct kv_move *move;
    struct kv_commit *commit;
    struct lease_revocation *revocation;
    bool has_leases_before;
    struct leases leases_before; /* what readers see until that command is complete */
};

/* Initializes an empty state on top of `store`. `seed` keys the hash table of leased keys. */
void state_init(struct state *s, struct mvcc *store, unsigned program_level, int64_t token_ttl_ns, uint64_t seed);
void state_fini(struct state *s);

/* Returns whether a command has begun and needs more steps. */
static inline bool state_is_applying(const struct state *s)
{
    return s->move || s->commit || s->revocation;
}

/* Returns the leases as readers see them: a command that is in progress is not visible. */
static inline const struct leases *state_leases(const struct state *s)
{
    return s->has_leases_before ? &s->leases_before : &s->leases;
}

/* ---- checkpoints and snapshots ---- */

/* Appends the metadata that is stored beside the keys: members, users and a summary of the leases (lease_image.h has the rest). */
void state_encode(const struct state *s, struct buf *out);
/* Replaces members and users with those in `metadata`, and drops all tokens. Changes nothing on ST_CORRUPT. */
enum status state_decode(struct state *s, struct slice metadata) MUST_CHECK;
/*
 * Validates metadata from another member, and appends it as it is stored here. The caller frees the member table. Fails with ST_CORRUPT
 * if the metadata is malformed, or too new for this program.
 */
enum status state_import(const struct state *s, struct slice metadata, struct buf *out, struct members *ret_members) MUST_CHECK;
/* Switches to the store and leases of a snapshot, and abandons a command in progress. The caller gets the old leases to free. */
void state_replace_store(struct state *s, struct mvcc *store, const struct leases *leases, struct leases *ret_old_leases);

/* Loads the leases of the store's checkpoint into an empty table. May run on any thread. Fails with ST_CORRUPT or ST_IO. */
enum status leases_restore(struct leases *l, const struct mvcc *store, int64_t now_ns, struct error *ret_error) MUST_CHECK;
/* Checks that the checkpoint's leases are present and readable; the log cannot replace them. Fails with ST_CORRUPT or ST_IO. */
enum status leases_verify(const struct mvcc *store, struct error *ret_error) MUST_CHECK;

#endif
