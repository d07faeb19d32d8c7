/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The meaning of Range, Put, DeleteRange and Txn over the store, with etcd's rules: checking (before anything is proposed, and
 * again where a log is applied) and executing. Answers are written straight as protobuf bytes. Knows no Raft and no network.
 * A request that passed its check cannot fail half-way: kv_apply_* decides everything before the first change.
 */
#ifndef RAFTD_STATE_KV_KV_H
#define RAFTD_STATE_KV_KV_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/limits.h"
#include "common/status.h"
#include "mvcc/mvcc.h"
#include "proto/arena.h"
#include "proto/rpc.pb-c.h"
#include "raftd/state/kv/kv_budget.h"
#include "raftd/state/lease/leases.h"
#include "raftd/state/members/cluster_version.h"

/* A write that a command is about to make. */
struct kv_write {
    struct mvcc_span span; /* a single key, except for a delete */
    struct slice value;
    uint64_t kept_bytes; /* of the old value; the new one has these and `value` */
    int64_t lease;
    size_t moved_key_len; /* in a tree move, the length of the old key; otherwise 0 */
    bool is_delete;
    bool is_partial; /* the new value or lease depends on the old one */
};

/*
 * What goes into every ResponseHeader beside the revision, how large an answer may become (RESPONSE_BYTES_MAX), and by the rules of which level a
 * command is applied.
 */
struct kv_header {
    uint64_t cluster_id, member_id, raft_term;
    size_t answer_bytes_max;
    unsigned slice_keys; /* of a change that takes several turns, in one; MOVE_SLICE_KEYS */
    unsigned level;
    struct kv_budget budget;     /* of the command that is applied */
    const struct leases *leases; /* that a put may name; NULL: none */
    struct kv_deferred *deferred;   /* gets what is long of a write's answer (kv_deferred.h); NULL: all is made at once */
    /* Sees each write of a command before anything changes, and may reject the command. NULL: none is checked. */
    enum status (*write_fn)(void *arg, const struct kv_write *w);
    void *write_arg;
};

static inline enum status kv_check_write(const struct kv_header *h, const struct kv_write *w)
{
    return h && h->write_fn ? h->write_fn(h->write_arg, w) : ST_OK;
}

/* What a client may ask for; what was admitted once is applied by all members, whatever theirs are. */
struct kv_limits {
    unsigned txn_ops_max;
    size_t request_bytes_max;
    unsigned level; /* in force: how transactions are judged */
};

/* At the highest --max-request-bytes, a request gets room for the key and the conditions that accompany a value of the full size. */
#define KV_CEILING_EXTRA_BYTES 65536u
static inline size_t kv_request_bytes_max(const struct kv_limits *limits)
{
    bool has_extra = limits->request_bytes_max == (size_t)REQUEST_BYTES_CEILING && limits->level >= LEVEL_0_3;

    return limits->request_bytes_max + (has_extra ? KV_CEILING_EXTRA_BYTES : 0);
}

/* As raftd has it, unless it is told otherwise. */
#define KV_LIMITS ((struct kv_limits){.txn_ops_max = TXN_OPS_MAX, .request_bytes_max = REQUEST_BYTES_MAX})

/* A field of a decoded request. */
static inline struct slice bytes_of(const ProtobufCBinaryData *b)
{
    return slice_of(b->data, b->len);
}

/* A decoded transaction in the arena; NULL for bytes that are none, or one nested too deep to decode. */
Etcdserverpb__TxnRequest *kv_unpack_txn(struct arena *arena, struct slice bytes);

/* What a PutRequest or RangeRequest names, without decoding it: most begin with their key. False: this one does not. */
bool kv_first_key(struct slice request, struct slice *ret_key);

/*
 * The bytes of a request of that type, in the arena, as programs of a level below LEVEL_0_2 decode them: what stands in one operation beside a
 * patch that they do not know counts there, and so it has to on all replicas.
 */
struct slice kv_hide_patches(struct arena *arena, const ProtobufCMessageDescriptor *type, struct slice bytes);

/* ---- is the request well-formed? (etcd-v3: the texts of section 3; never looks at the store) ---- */
enum status kv_check_range(const Etcdserverpb__RangeRequest *r) MUST_CHECK;
enum status kv_check_put(const Etcdserverpb__PutRequest *r) MUST_CHECK;
enum status kv_check_delete(const Etcdserverpb__DeleteRangeRequest *r) MUST_CHECK;
enum status kv_check_txn(const Etcdserverpb__TxnRequest *r, const struct kv_limits *limits) MUST_CHECK;
/* Only ranges in both branches, and in transactions there: answered without a log entry. *ret_serializable: every one of them is, and there are none inside. */
bool kv_txn_is_read_only(const Etcdserverpb__TxnRequest *r, bool *ret_serializable);
/* That it does at most, with those of transactions inside. */
unsigned kv_txn_operations(const Etcdserverpb__TxnRequest *r);

/*
 * ---- which keys does a request name? ----
 * Every span once for each use, of all branches and transactions inside: what a client may learn of, put or delete by it, whatever is compared.
 * KEYS_OF_LEASE: also all keys of that lease, and no span is told. Who puts a key to them, or has the lease go on or end, decides over them, too.
 * KEYS_NAMED: the one put is a lease's name, and only if nobody has it. KEYS_NAMED_WITH_OWNER: such a put that has an owner record as its value.
 */
enum key_use { KEYS_READ, KEYS_PUT, KEYS_NAMED, KEYS_NAMED_WITH_OWNER, KEYS_DELETED, KEYS_OF_LEASE };
typedef void (*kv_span_fn)(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease);
void kv_put_spans(const Etcdserverpb__PutRequest *r, kv_span_fn fn, void *arg);
void kv_delete_spans(const Etcdserverpb__DeleteRangeRequest *r, kv_span_fn fn, void *arg);
void kv_txn_spans(const Etcdserverpb__TxnRequest *r, kv_span_fn fn, void *arg);

/* ---- reads: append a RangeResponse to out, in one piece (kv_range.h: in slices, and transactions); ST_ANSWER_TOO_LARGE ---- */
enum status kv_range(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RangeRequest *r,
                     struct buf *out) MUST_CHECK;

/*
 * ---- writes, between mvcc_begin and mvcc_end ----
 * out NULL: nobody on this node waits for the answer, and none is made (reads whose result nobody sees are left out).
 * A refusal (lease or key not found, compacted...) leaves the store unchanged and is the same on every replica. ST_ANSWER_TOO_LARGE and
 * ST_ANSWER_UNREADABLE are none: there is no answer, but everything was done. ST_CORRUPT, ST_IO: what it would change, or compares, cannot
 * be read, and nothing was done: this replica does not know what the others make of it.
 */
enum status kv_apply_put(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__PutRequest *r,
                         struct buf *out) MUST_CHECK;
enum status kv_apply_delete(struct mvcc *store, const struct kv_header *h,
                            const Etcdserverpb__DeleteRangeRequest *r, struct buf *out) MUST_CHECK;
enum status kv_apply_txn(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r,
                         struct buf *out) MUST_CHECK;

/*
 * Could all be read by now that an apply has to? ST_CORRUPT, ST_IO; ST_OK, whatever becomes of it. Of a request that was checked.
 * Also fails if the request exceeds a fixed limit of kv_budget.h.
 */
enum status kv_foresee_delete(struct mvcc *store, const Etcdserverpb__DeleteRangeRequest *r) MUST_CHECK;
enum status kv_foresee_put(struct mvcc *store, const Etcdserverpb__PutRequest *r) MUST_CHECK;
enum status kv_foresee_txn(struct mvcc *store, const Etcdserverpb__TxnRequest *r) MUST_CHECK;

/* ---- pieces other services need ---- */
/* What of our fields from 1000 on was asked for, added up. */
enum { KV_ATTRIBUTES = 1, KV_AUTHORS = 2, KV_PARTS = 4, KV_PIECES = 8 };
/* Append a mvccpb.KeyValue as field `field`. */
void kv_encode(struct buf *out, uint32_t field, const struct mvcc_kv *kv, unsigned extras);
/* An AlarmResponse with these alarms. */
void kv_encode_alarms(struct buf *out, const struct kv_header *h, mvcc_rev revision, const struct alarm *list, size_t count);
void kv_encode_header(struct buf *out, uint32_t field, const struct kv_header *h, mvcc_rev revision);

#endif
