/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leases: which there are, until when, and which keys go with each. What is granted, renewed in the log, attached and removed comes from the log and
 * is the same on every member. Time is each member's own: it counts from when it applied that, so never too early, and nothing that is applied
 * depends on it. Pure.
 *
 * A leader renews a lease in memory alone (lease_renewals.h). So the next one, who does not know of that, gives each lease its whole time from the
 * beginning of its own term; but only once: until a lease is renewed in the log, no later leader gives it more.
 *
 * Whoever starts anew counts from then on, too. So of a long lease that nobody renews the leader now and then writes into the log what is left of it. That
 * counts for all, and the next renewal stands in the log again.
 */
#ifndef RAFTD_NODE_LEASES_LEASES_H
#define RAFTD_NODE_LEASES_LEASES_H

#include <stdbool.h>

#include "common/buf.h"
#include "common/keyed_hash.h"
#include "common/limits.h"
#include "common/status.h"
#include "raft/raft.h"
#include "raftd/node/leases/owners.h"
#include "raftd/node/leases/rows.h"

struct lease {
    int64_t id;
    int64_t ttl_s;      /* that was granted */
    raft_index renewed; /* the entry that granted it, or renewed it last */
    int64_t ends_ns;    /* what this member knows of that; lease_end has the rest */
    int64_t due_ns;     /* when to look at it: not after its end */
    int64_t tell_ns;    /* when to look whether to tell what is left of it; 0: it is over by then */
    uint32_t key_count;
    bool is_ending; /* its end, or what is left of it, was proposed here, and neither that nor a renewal came in the log since */
    bool is_told;   /* what is left of it was said in the log, since it was renewed there */
};

/* When a leader began, as this member counts: its first entry was applied. */
struct lease_term {
    raft_index index;
    int64_t since_ns;
};
#define LEASE_TERM_RESTORED INT64_MIN /* this member was started; what is left of leases has that in it */
#define LEASE_TERMS_MAX 256u

struct leases {
    struct rows by_id;         /* id: struct lease */
    struct owners owners;      /* of keys, by their hashes... */
    struct hash_secret secret; /* ...for which nobody outside finds many that are alike */
    struct rows keys;          /* id, key */
    struct rows dues;          /* due_ns, id */
    struct rows tells;         /* tell_ns, id */
    uint64_t bytes;            /* of ids and keys; on every member the same */
    struct buf scratch;        /* a row of keys */
    raft_term term;            /* of the last entry */
    struct lease_term terms[LEASE_TERMS_MAX];
    unsigned term_count;
};

void leases_init(struct leases *l, uint64_t secret);
void leases_fini(struct leases *l);
/* As they are now: to look at each and its keys, on any thread, and to end. Nothing else. */
struct leases leases_copy(const struct leases *l);
size_t leases_count(const struct leases *l);

/* NULL: there is none. Valid until the table changes. */
const struct lease *leases_find(const struct leases *l, int64_t id);
/* When that is over; what a clock cannot count is for ever. */
int64_t lease_expiry_from_remaining(int64_t now_ns, uint64_t left_ms);
/* As it stands there. ST_LEASE_EXISTS, ST_LIMIT */
enum status leases_add(struct leases *l, const struct lease *lease, int64_t now_ns) MUST_CHECK;
/* Likewise. */
enum status leases_grant(struct leases *l, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns) MUST_CHECK;
/* By the log. False: there is none. */
bool leases_renew(struct leases *l, int64_t id, raft_index index, int64_t now_ns);
/* It was renewed by that entry, and not since, and has so much left. */
void leases_apply_checkpoint(struct leases *l, int64_t id, raft_index renewed, uint64_t left_ms, int64_t now_ns);
/* It has that time from now on, by the log. False: there is none. */
bool leases_set_ttl(struct leases *l, int64_t id, int64_t ttl_s, raft_index index, int64_t now_ns);
/* Without a word to its keys: they are detached. */
void leases_remove(struct leases *l, int64_t id);

/* The key belongs to this lease from now on, and to no other; 0, or one that is not there: to none. */
void leases_attach(struct leases *l, struct slice key, int64_t id);
/* Which one has it; 0: none. */
int64_t leases_owner(struct leases *l, struct slice key);
/* May a put name it? ST_LEASE_NOT_FOUND, ST_LIMIT. */
enum status leases_check_attach(const struct leases *l, int64_t id, struct slice key) MUST_CHECK;
/* Its keys in order: before the first one, and one after the other, while nothing changes. False: there is none. */
struct rows_cursor lease_keys(const struct leases *l, int64_t id);
struct rows_cursor lease_keys_from(const struct leases *l, int64_t id, struct slice key); /* the first one that is not below it */
bool lease_next_key(const struct leases *l, int64_t id, struct rows_cursor *place, struct slice *ret_key);

/* ---- time ---- */

/* An entry of that term is applied. */
void leases_on_term(struct leases *l, raft_term term, raft_index index, int64_t now_ns);
/* When it is over, unless the leader has renewed it in memory. */
int64_t lease_end(const struct leases *l, const struct lease *lease);
/* Was it renewed in the log in the present term? Then the leader may do it in memory. */
bool lease_can_renew_in_memory(const struct leases *l, const struct lease *lease);
/* That is what it does; only a leader. */
void leases_renew_in_memory(struct leases *l, int64_t id, int64_t now_ns);
/*
 * One that is over and whose end is not under way; NULL: none is. Puts right what stands on the way to it, for *left leases at most.
 * A member that does not lead knows nothing of those that are open: they are put off for as long as the next leader would give them.
 */
const struct lease *leases_next_expired(struct leases *l, bool leads, int64_t now_ns, unsigned *left);
/* Likewise one that nobody has renewed for a while: the leader who gets it tells what is left of it. */
const struct lease *leases_next_checkpoint(struct leases *l, bool leads, int64_t now_ns, unsigned *left);
/* Its end is proposed; again then. */
void leases_mark_ending(struct leases *l, int64_t id, int64_t again_ns);
/* From a place of all zeros on, one after the other: by when they are due, which is about when they end. NULL: there is no other. */
const struct lease *leases_next_by_end(const struct leases *l, struct rows_cursor *place);
/* The same order as it is now, to end, and the ids in it. False: there is no other. */
struct rows leases_copy_order(const struct leases *l);
bool leases_next_id(const struct rows *order, struct rows_cursor *place, int64_t *ret_id);
/* When to ask again; INT64_MAX: there are no leases. */
int64_t leases_next_due(const struct leases *l);

#endif
