/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lease table: each lease, its expiry time and its attached keys. Grants, logged renewals, attachments and removals come from the
 * Raft log and are identical on every member. Expiry times are local: a member counts from the moment at which it applied the entry,
 * so a lease never expires early. No applied result depends on them. This module does no I/O and reads no clock. Its times are those
 * of the member's lease clock, which stands while there is no quorum.
 *
 * After one logged renewal in its term, the leader renews a lease in memory only (lease_renewals.h). The next leader cannot know of
 * these renewals, so it gives each lease a full TTL from the start of its own term. A lease gets this extension only once per logged
 * renewal.
 *
 * A restarted member also counts from the time at which it applies the entry again. So the leader periodically logs the remaining TTL
 * of a long lease that is not being renewed (a lease checkpoint, as in etcd). All members adopt that value, and the next renewal is
 * logged again.
 */
#ifndef RAFTD_STATE_LEASE_LEASES_H
#define RAFTD_STATE_LEASE_LEASES_H

#include <stdbool.h>

#include "common/buf.h"
#include "common/keyed_hash.h"
#include "common/limits.h"
#include "common/status.h"
#include "raft/raft.h"
#include "raftd/state/lease/key_owners.h"
#include "raftd/state/lease/chunk_table.h"

/* ST_LEASE_LIMIT names these limits. Changing one needs a new cluster version. */
#define USER_LEASES_MAX 250000u              /* that one user has granted */
#define USER_LEASED_BYTES_MAX (128u << 20)   /* of the names of the keys on those leases */
#define FOREIGN_LEASED_BYTES_MAX (16u << 20) /* other users can add keys to those leases only up to this total */

#define LEASE_BYTES 40u     /* accounted per lease, without keys; the real memory use is about four times that */
#define LEASED_KEY_BYTES 6u /* accounted per key, in addition to its length */

/* The leases that one user has granted. */
struct lease_usage {
    uint64_t leases, key_bytes;
};

struct lease {
    int64_t id;
    int64_t ttl_s;         /* as granted */
    raft_index renewed;    /* the entry of the grant or of the last logged renewal */
    int64_t ends_ns;       /* local expiry time, without the extension that lease_end adds */
    int64_t due_ns;        /* when to check for expiry; never after the expiry time */
    int64_t checkpoint_ns; /* when to consider a lease checkpoint; 0 if the lease expires first */
    uint64_t user;         /* the ID of the user whose limit it counts against (author.h), or 0 */
    uint32_t key_count;
    bool is_ending;       /* this member proposed an expiry or checkpoint, and no checkpoint or renewal was applied since */
    bool is_checkpointed; /* a checkpoint was applied since the last logged renewal */
    bool is_restored;     /* `renewed` is an entry of the cluster that was backed up, so it says nothing about the terms of this one */
};

/* The start of a term: its first entry, and the local time at which that was applied. */
struct lease_term {
    raft_index index;
    int64_t since_ns;
};
#define LEASE_TERM_RESTORED INT64_MIN /* the term began before a restore; the restored TTLs include its extension */
#define LEASE_TERMS_MAX 256u

struct leases {
    struct chunk_table by_id;       /* ID -> struct lease */
    struct key_owners owners;       /* key hash -> lease ID */
    struct hash_secret secret;      /* keeps clients from provoking hash collisions */
    struct chunk_table keys;        /* (ID, key) */
    struct chunk_table dues;        /* (due_ns, ID) */
    struct chunk_table checkpoints; /* (checkpoint_ns, ID) */
    struct chunk_table by_user;     /* lease.user -> struct lease_usage */
    uint64_t bytes;                 /* accounted size of leases and keys; identical on every member */
    struct buf scratch;             /* for building a row of keys */
    raft_term term;                 /* of the last applied entry */
    struct lease_term terms[LEASE_TERMS_MAX];
    unsigned term_count;
    raft_index loaded_index; /* the entry up to which the table is being loaded from a checkpoint; 0 if unknown */
};

void leases_init(struct leases *l, uint64_t secret);
void leases_fini(struct leases *l);
/* Returns a copy-on-write copy. It supports only reading leases and their keys, and leases_fini, on any thread. */
struct leases leases_copy(const struct leases *l);
size_t leases_count(const struct leases *l);
/* User 0 stands for all clients without limits. */
struct lease_usage leases_usage(const struct leases *l, uint64_t user);

/* Returns the lease or NULL. The pointer is valid until the table changes. */
const struct lease *leases_find(const struct leases *l, int64_t id);
/* Returns now_ns plus left_ms, saturated at INT64_MAX, which means never. */
int64_t lease_expiry_from_remaining(int64_t now_ns, uint64_t left_ms);
/* Inserts a copy of the lease. Fails with ST_LEASE_EXISTS, ST_LEASE_LIMIT or ST_LIMIT. */
enum status leases_add(struct leases *l, const struct lease *lease, int64_t now_ns) MUST_CHECK;
/* Creates a lease with its full TTL. Fails like leases_add. */
enum status leases_grant(struct leases *l, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns) MUST_CHECK;
/* Creates a lease that counts against the limit of a user. */
enum status leases_grant_as(struct leases *l, uint64_t user, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns) MUST_CHECK;
/* Applies a logged renewal. Returns false if the lease does not exist. */
bool leases_renew(struct leases *l, int64_t id, raft_index index, int64_t now_ns);
/* Applies a lease checkpoint. Ignores it unless `renewed` is still the lease's last logged renewal. */
void leases_apply_checkpoint(struct leases *l, int64_t id, raft_index renewed, uint64_t left_ms, int64_t now_ns);
/* Applies a new TTL, which starts now. Returns false if the lease does not exist. */
bool leases_set_ttl(struct leases *l, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns);
/* Removes a lease and detaches its keys. It does not delete them from the store. */
void leases_remove(struct leases *l, int64_t id);

/* Attaches the key to this lease and detaches it from any other. An ID of 0, or an unknown ID, only detaches it. */
void leases_attach(struct leases *l, struct slice key, int64_t id);
/* Returns the ID of the key's lease, or 0. */
int64_t leases_owner(struct leases *l, struct slice key);
/* Checks that a put may attach the key to the lease. Fails with ST_LEASE_NOT_FOUND or ST_LIMIT. */
enum status leases_check_attach(const struct leases *l, int64_t id, struct slice key) MUST_CHECK;
/* Iterate over a lease's keys in order. The table must not change meanwhile. lease_next_key returns false at the end. */
struct chunk_table_cursor lease_keys(const struct leases *l, int64_t id);
struct chunk_table_cursor lease_keys_from(const struct leases *l, int64_t id, struct slice key); /* starts at the first key >= key */
bool lease_next_key(const struct leases *l, int64_t id, struct chunk_table_cursor *cursor, struct slice *ret_key);

/* ---- expiry ---- */

/* Records the term of an entry that is being applied. */
void leases_on_term(struct leases *l, raft_term term, raft_index index, int64_t now_ns);
/* Returns the expiry time. On a follower it does not include the leader's in-memory renewals. */
int64_t lease_end(const struct leases *l, const struct lease *lease);
/* Returns whether the leader may renew the lease in memory: it has a logged renewal in this term and no checkpoint since. */
bool lease_can_renew_in_memory(const struct leases *l, const struct lease *lease);
/* Renews a lease in memory. Only the leader calls this. */
void leases_renew_in_memory(struct leases *l, int64_t id, int64_t now_ns);
/*
 * Returns an expired lease whose revocation is not pending, or NULL. Reschedules leases that are due but not expired, and decrements
 * *left for each until it is 0. A follower does not see in-memory renewals, so it postpones such leases by a full TTL, as the next
 * leader would.
 */
const struct lease *leases_next_expired(struct leases *l, bool is_leader, int64_t now_ns, unsigned *left);
/* Returns a lease that needs a checkpoint because it was not renewed for a while, or NULL. *left limits the work as above. */
const struct lease *leases_next_checkpoint(struct leases *l, bool is_leader, int64_t now_ns, unsigned *left);
/* Records that the lease's revocation was proposed, and schedules a retry at again_ns. */
void leases_mark_ending(struct leases *l, int64_t id, int64_t again_ns);
/* Iterates over leases by due time, which approximates expiry order. Start with a zeroed cursor. Returns NULL at the end. */
const struct lease *leases_next_by_end(const struct leases *l, struct chunk_table_cursor *cursor);
/* Copy that order (free it with chunk_table_fini), and iterate over its IDs. leases_next_id returns false at the end. */
struct chunk_table leases_copy_order(const struct leases *l);
bool leases_next_id(const struct chunk_table *order, struct chunk_table_cursor *cursor, int64_t *ret_id);
/* Returns when the next lease is due, or INT64_MAX if there are no leases. */
int64_t leases_next_due(const struct leases *l);

#endif
