/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys of a rollout in waves, which doc/formats/rollouts.md describes. Pure.
 *
 * The "candidate" is the directory with the publisher's changes. The "plan" announces it and never changes; its mod revision is the
 * rollout's ID. A "ticket" tells one host to check the candidate, or admits it. All are staging keys (proto/staging.h) on one lease, so they
 * have the directory's permissions.
 */
#ifndef CTL_ROLLOUT_PLAN_PLAN_H
#define CTL_ROLLOUT_PLAN_PLAN_H

#include "ctl/tree/listing.h"
#include "proto/staging.h"

#define CANDIDATE_BYTES_MAX (256u << 20) /* of the encoded changes, which each host holds in memory */
#define CANDIDATE_CHUNK_BYTES (256u << 10)
#define PLAN_HOLD_S_MAX 86400

enum plan_part {
    PART_PLAN = 1,
    PART_DRIVER,
    PART_PROGRESS,
    PART_LOCK = STAGING_LOCK_NUMBER,       /* lock.h */
    PART_RECORDS = STAGING_RECORDS_NUMBER, /* records.h */
};

struct plan {
    int64_t id, lease, time_ns; /* from the key; id is 0 if there is no plan */
    struct slice by, what;      /* for people */
    struct slice digest;        /* of the encoded changes, in hexadecimal */
    struct slice files_digest;  /* as `digest`, but an open editor does not change it; empty before release 0.8.0 */
    int64_t chunk_count;
    int64_t changed_rev, key_count; /* of the tree that the changes apply to */
    uint64_t tree_hash;             /* of that tree, by editor_files_hash_others; 0: release 0.7.0 or earlier wrote the plan */
    uint64_t cluster_id;            /* the plan has no effect in another cluster, as after a restore */
    int64_t hold_s;                 /* the TTL of the lease, and how long a host runs the candidate without the store */
    bool is_check_only;             /* no host will be admitted */
};

struct plan_progress {
    int64_t wave, wave_count; /* waves count from 1; 0: the hosts check the candidate */
    int64_t admitted_count, host_count;
    int64_t soak_end_s; /* since 1970, by the publisher's clock; 0: the wave is not soaking */
};

/* Each replaces the contents of ret_key. */
void plan_key(struct slice prefix, enum plan_part part, struct buf *ret_key);
void plan_ticket_key(struct slice prefix, struct slice host, struct buf *ret_key);
void plan_revert_key(struct slice prefix, struct slice reverted, struct buf *ret_key); /* lock.h */
void plan_waiter_key(struct slice prefix, int64_t lease, struct buf *ret_key);         /* lock.h */
/* Returns false unless the key is that part of some directory. *ret_prefix points into the key. */
bool plan_key_parse(struct slice key, enum plan_part part, struct slice *ret_prefix);
bool plan_is_waiter_key(struct slice key);
bool plan_is_ticket_key(struct slice key);
bool plan_is_revert_key(struct slice key);

void plan_encode(const struct plan *p, struct buf *out);
/* Gives a plan with the ID 0 if kv is NULL or not valid. The texts are allocated in the arena. */
struct plan plan_decode(const Mvccpb__KeyValue *kv, struct arena *arena);
void plan_progress_encode(const struct plan_progress *p, struct buf *out);
struct plan_progress plan_progress_decode(const Mvccpb__KeyValue *kv);

enum ticket_kind { TICKET_NONE, TICKET_PREPARE, TICKET_ADMITTED, TICKET_WITHDRAWN };

struct ticket {
    enum ticket_kind kind;
    int64_t plan_id, rev; /* rev is the mod revision of its key */
};

void ticket_encode(int64_t plan_id, enum ticket_kind kind, struct buf *out);
/* Gives TICKET_NONE if kv is NULL or not valid. */
struct ticket ticket_decode(const Mvccpb__KeyValue *kv);

/*
 * Returns whether the plan is in effect. Any change of the directory ends it, so a revert reaches every host at once. So does a restore.
 * The files of an open editor do not.
 */
bool plan_is_current(const struct plan *p, const struct listing *tree);

#endif
