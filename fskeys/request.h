/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The etcd requests a mount makes, as bytes: everything it does is a Range, a Txn or a Watch. Pure. A Txn is
 * written piece by piece into one buffer: compares, then what is done if they hold, then what if not.
 */
#ifndef FSKEYS_REQUEST_H
#define FSKEYS_REQUEST_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "common/patch.h"
#include "proto/rpc.pb-c.h"

#define PATH_RANGE "/etcdserverpb.KV/Range"
#define PATH_DELETE "/etcdserverpb.KV/DeleteRange"
#define PATH_TXN "/etcdserverpb.KV/Txn"
#define PATH_MOVE "/raftfs.Tree/Move"
#define PATH_DIGESTS "/raftfs.Tree/Digests"
#define PATH_REPORT "/raftfs.Cluster/Report"
#define PATH_WATCH "/etcdserverpb.Watch/Watch"
#define PATH_MEMBERS "/etcdserverpb.Cluster/MemberList"
#define PATH_STATUS "/etcdserverpb.Maintenance/Status"

/* A serializable Range without a key. A running member rejects it at once, even without a quorum or a token; Status would wait then. */
#define LIVENESS_PROBE "\x38\x01"

struct range_args {
    struct slice key, end; /* end empty: the key alone */
    int64_t limit, rev;
    int64_t min_mod_rev;    /* older keys are counted, but not returned */
    int64_t max_create_rev; /* keys that were created later are counted, but not returned */
    bool newest_first;      /* by create revision, before the limit applies */
    bool last_changed_first; /* by mod revision, before the limit applies */
    bool serializable, keys_only, count_only;
    bool authors;  /* raftd: with who made them */
    bool children; /* raftd: group by '/' from group_offset on; etcd does not know it */
    uint32_t group_offset;
};
/* Attributes (sizes, times) are asked for always; etcd does not know them. */
void request_range(struct buf *out, const struct range_args *a);

/* compare: the key is there; create or mod revision of every key in [key, end) equals rev (0: there is none), is below rev, the value
 * is, or the key is there and has another one. */
void txn_if_there(struct buf *out, struct slice key);
void txn_if_create(struct buf *out, struct slice key, struct slice end, int64_t rev);
void txn_if_mod(struct buf *out, struct slice key, int64_t rev);
void txn_if_all_mod(struct buf *out, struct slice key, struct slice end, int64_t rev);
void txn_if_all_older(struct buf *out, struct slice key, struct slice end, int64_t rev);
void txn_if_value(struct buf *out, struct slice key, struct slice value);
void txn_if_other_value(struct buf *out, struct slice key, struct slice value);
/* Requires that [key, end) has a key, and that all its values sort after this one. */
void txn_if_all_values_above(struct buf *out, struct slice key, struct slice end, struct slice value);
/* Compares the lease of a key. An absent key has the lease 0. */
void txn_if_lease(struct buf *out, struct slice key, int64_t lease);
enum txn_branch { TXN_THEN = 2, TXN_ELSE = 3 };
/* lease: to be attached to, 0: none; LEASE_KEPT: the one it has (the key must be there). */
#define LEASE_KEPT (-1)
void txn_put(struct buf *out, enum txn_branch b, struct slice key, struct slice value, int64_t lease);
/*
 * Likewise, of the value of `size` bytes that is there with a part of it changed. raftd's own: others refuse it with ST_KEY_NOT_FOUND, as one below
 * level 3 does a patch with overwrites.
 */
void txn_patch(struct buf *out, struct slice key, const struct patch *patch, uint64_t size, int64_t lease);
/* A key that is there goes over to this lease, with its value. */
void txn_attach(struct buf *out, struct slice key, int64_t lease);
void txn_delete(struct buf *out, enum txn_branch b, struct slice key, struct slice end);
void txn_range(struct buf *out, enum txn_branch b, const struct range_args *a);
/* Another transaction, with compares of its own. */
void txn_nest(struct buf *out, enum txn_branch b, struct slice txn);

#define MOVE_TXN_FIELD 4
/* Makes a MoveRequest (proto/tree.proto) of the transaction that is in the buffer. */
void request_move_tree(struct buf *request, struct slice from, struct slice to, bool exchange);

/*
 * Can only one copy of this transaction succeed, however late another one arrives? So it is if it changes a key whose modification it
 * compares, or removes one whose creation it compares: these revisions never come back. One that makes a key could make it again after
 * somebody has removed it, and one that only compares creations could put an old value over a newer one.
 */
bool txn_happens_once(const Etcdserverpb__TxnRequest *txn);

/* What the n-th operation of a branch, a range, gave; NULL: there is none. */
const Etcdserverpb__RangeResponse *txn_answer(const Etcdserverpb__TxnResponse *r, size_t n);
/* The first kv that the n-th operation of a branch, a range, gave; NULL if none. */
const Mvccpb__KeyValue *txn_kv(const Etcdserverpb__TxnResponse *r, size_t n);

enum {
    WATCH_OF_TREE = 1,      /* raftd may send deltas (mvccpb.Part), and the event of an attribute key whose file has not changed */
    WATCH_LARGE_VALUES = 2, /* without it, raftd sends only the size of a large value */
    WATCH_KEYS_ONLY = 4,    /* raftd sends no values */
    WATCH_AUTHORS = 8       /* raftd names the author of each event */
};

/* A watch of [key, end) from rev on. */
void request_watch(struct buf *out, struct slice key, struct slice end, int64_t rev, unsigned flags);
/* Returns whether raftd has left the value out of an event. */
static inline bool kv_lacks_value(const Mvccpb__KeyValue *kv)
{
    return kv->value_size && !kv->value.len && !kv->part;
}
/* On its stream: up to which revision has everything been told? */
void request_watch_progress(struct buf *out);

#endif
