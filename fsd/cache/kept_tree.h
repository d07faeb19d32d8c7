/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The keys below a mount's prefix and their attributes, as they were last seen, for when the store is away (keep.h). Answers what a mount asks of a
 * store to read, as an etcd would that groups nothing.
 *
 * As a file it is a header and a frame for each change, in any order: of a key the one with the highest revision counts. So changes are appended while the
 * rest is still being written. One that tells a part of a value (mvccpb.Part) counts only behind the revision that it changes: else a later frame has
 * the whole.
 *
 *     8 magic "RFTKEPT3", then frames: 4 length of the payload, 4 CRC-32C of it, payload: the first one the prefix, each other an Event of kv.proto
 *
 * An event without a key tells the tree's place, which is its revision.
 *
 * "RFTKEPT1" has no parts, "RFTKEPT2" none of several pieces. Versions that write one of them refuse the later ones, and copy the tree anew.
 *
 * Pure.
 */
#ifndef FSD_CACHE_KEPT_TREE_H
#define FSD_CACHE_KEPT_TREE_H

#include <stdbool.h>

#include "common/buf.h"
#include "common/status.h"
#include "proto/rpc.pb-c.h"

struct offline_key;
struct offline_tree {
    struct offline_key *keys;    /* a hash table */
    struct offline_key **sorted; /* NULL: to be made anew */
    size_t count;             /* in sorted */
    uint64_t bytes;           /* of keys and values */
    int64_t rev;              /* the newest of theirs */
    int64_t place;            /* all that has happened up to this revision is in it, and perhaps more; 0: nobody knows */
};

/* Older news than is known is none. False: a part of a value that is not here, which changes nothing. */
bool offline_tree_apply(struct offline_tree *t, const Mvccpb__KeyValue *kv, bool gone);
/*
 * What a transaction of this mount has done by revision rev, until the watch tells it better: a mount sees its own writes.
 */
void offline_tree_apply_txn(struct offline_tree *t, const Etcdserverpb__TxnRequest *r, int64_t rev);
/* Whatever is older has been taken: nobody has to remember any more that keys are gone; that this one is. */
void offline_tree_drop_tombstones(struct offline_tree *t);
void offline_tree_drop_tombstone(struct offline_tree *t, struct slice key);
size_t offline_tree_count(const struct offline_tree *t);
void offline_tree_fini(struct offline_tree *t);

/* ---- as a file ---- */

void offline_encode_header(struct slice prefix, struct buf *out);
void offline_encode_change(const Mvccpb__KeyValue *kv, bool gone, struct buf *out);
void offline_encode_position(int64_t place, struct buf *out);
/*
 * All keys, some at a time: *next is the one to go on with, at first t->keys; NULL: that was all. What is taken meanwhile is the caller's to add. Nothing
 * may be settled before the end.
 */
void offline_encode_keys(struct offline_key **next, size_t bytes, struct buf *out);
/* Frames without the beginning of a file; false: one is damaged, or cut short. ret_untaken: gets the parts of values that are not here; may be NULL. */
bool offline_tree_apply_frames(struct offline_tree *t, struct slice frames, struct buf *ret_untaken);
/* Into an empty one, up to a frame that is damaged or cut short. ST_CORRUPT: it is no such file; ST_BAD_ARGUMENT: of another prefix. */
enum status offline_tree_load(struct offline_tree *t, struct slice file, struct slice prefix) MUST_CHECK;

/* ---- answering ---- */

/* header: what the answer says of the store; its revision is what the tree is taken for. False: only the store can answer this. */
bool offline_tree_serve(struct offline_tree *t, const char *path, struct slice request, Etcdserverpb__ResponseHeader *header,
                      struct buf *ret_answer);

#endif
