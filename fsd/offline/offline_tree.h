/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The contents of the offline cache (offline_cache.h): the last known keys below a mount's prefix, and their attribute keys. While the cluster
 * is unreachable, the tree serves the mount's reads as etcd would, that is, without grouping keys by directory. Pure.
 *
 * Its file is a header and one frame per change. For each key the last change of the highest revision wins, so changes can be appended
 * while the rest is still being written. A delta (mvccpb.Part) counts only if it follows the revision that it modifies; otherwise a later
 * frame has the whole value.
 *
 * - Header: the 8 bytes "RFTKEPT3".
 * - Frame: payload length (4 bytes), CRC-32C of the payload (4 bytes), payload.
 * - The first payload is the prefix; each other one is an Event of kv.proto. An event without a key records the watch position in
 *   mod_revision, and the cluster ID in lease. Releases before 0.6.0 write no cluster ID, and ignore it.
 * - The version of such an event is an offline_mark. Releases before 0.8.0 write no marks, and ignore them.
 *
 * "RFTKEPT1" has no deltas, and "RFTKEPT2" none with several extents. A release that writes one of these rejects later formats and
 * downloads the tree again.
 */
#ifndef FSD_OFFLINE_OFFLINE_TREE_H
#define FSD_OFFLINE_OFFLINE_TREE_H

#include <stdbool.h>

#include "common/buf.h"
#include "common/status.h"
#include "proto/directory_ranges.h"
#include "proto/rpc.pb-c.h"

struct offline_key;
struct offline_tree {
    struct offline_key *keys;    /* a hash table */
    struct offline_key **sorted; /* NULL: must be rebuilt */
    size_t count;                /* in sorted */
    uint64_t bytes;              /* of keys and values */
    int64_t rev;                 /* highest revision of any key */
    int64_t watch_rev;           /* watch position: all changes up to this revision are included, and perhaps later ones; 0: unknown */
    int64_t whole_rev;           /* the tree is this revision, apart from the mount's own later writes; not in the file */
    uint64_t cluster_id;         /* 0: unknown */
    int64_t fresh_ns;            /* wall-clock time at which the tree was last known to be current; 0: unknown */
};

enum offline_mark {
    OFFLINE_MARK_NONE,
    OFFLINE_MARK_BEGIN,  /* the following frames count only up to the last commit */
    OFFLINE_MARK_COMMIT, /* the preceding frames are one whole revision, which was current at this event's mod_time */
};

/* Applies a put or deletion, unless it is outdated. Returns false, and changes nothing, for a delta whose base value is missing. */
bool offline_tree_apply(struct offline_tree *t, const Mvccpb__KeyValue *kv, bool is_deleted);
/*
 * Applies a transaction that this mount committed at rev, so that the mount reads its own writes. Watch events override the result. Keys
 * outside the watched ranges, such as those of locks, are left out, because no event would report their deletion.
 */
void offline_tree_apply_txn(struct offline_tree *t, const struct directory_ranges *watched, const Etcdserverpb__TxnRequest *r, int64_t rev);
/* Gives a key of such a transaction its true create revision, if the tree has it from that transaction. */
void offline_tree_correct(struct offline_tree *t, struct slice key, int64_t rev, int64_t create_rev);
/* Drops the keys outside the watched ranges, which files of releases up to 0.8.0 contain. */
void offline_tree_drop_unwatched(struct offline_tree *t, const struct directory_ranges *watched);
/* Drop all tombstones, or that of one key. Call them only when no older change can arrive any more. */
void offline_tree_drop_tombstones(struct offline_tree *t);
void offline_tree_drop_tombstone(struct offline_tree *t, struct slice key);
/* Returns a key, or NULL if it is absent. */
const Mvccpb__KeyValue *offline_tree_find(const struct offline_tree *t, struct slice key);
/* Returns the mod revision of a key; 0 if it is absent. */
int64_t offline_tree_mod_rev(const struct offline_tree *t, struct slice key);
/* Returns whether a key with this prefix has a mod revision of at least rev. */
bool offline_tree_has_below(struct offline_tree *t, struct slice prefix, int64_t rev);
/* Returns a key with the highest revision, or NULL. */
const Mvccpb__KeyValue *offline_tree_newest(const struct offline_tree *t);
size_t offline_tree_count(const struct offline_tree *t);
/* Returns the total by which values exceed this length. Only keys from raftd count, which reports commit times. */
uint64_t offline_tree_bytes_beyond(const struct offline_tree *t, size_t len);
void offline_tree_fini(struct offline_tree *t);

/* ---- file format ---- */

void offline_encode_header(struct slice prefix, struct buf *out);
void offline_encode_change(const Mvccpb__KeyValue *kv, bool is_deleted, struct buf *out);
void offline_encode_position(const struct offline_tree *t, enum offline_mark mark, struct buf *out);
/*
 * Encodes about `bytes` bytes of keys. The cursor *next starts at t->keys and is NULL at the end. The caller must append the changes
 * that arrive meanwhile, and must not drop tombstones before the end.
 */
void offline_encode_keys(struct offline_key **next, size_t bytes, struct buf *out);
/*
 * Applies frames without a file header. Returns false at a corrupt or truncated frame. ret_unapplied, unless NULL, receives the deltas
 * whose base value is missing.
 */
bool offline_tree_apply_frames(struct offline_tree *t, struct slice frames, struct buf *ret_unapplied);
/* Returns whether the tree already has the changes of the frames that precede revision rev, as it has the mount's own writes. */
bool offline_tree_has_frames(const struct offline_tree *t, struct slice frames, int64_t rev);
/*
 * Loads a file into an empty tree, up to the last commit before any corrupt or truncated frame. A file without marks is loaded up to that
 * frame. ST_CORRUPT: not a cache file, or no commit is intact. ST_BAD_ARGUMENT: it belongs to another prefix.
 */
enum status offline_tree_load(struct offline_tree *t, struct slice file, struct slice prefix) MUST_CHECK;

/* ---- serving reads ---- */

/* Serves a Range or read-only Txn request as of header->revision, with that header. Returns false if only the cluster can serve it. */
bool offline_tree_serve(struct offline_tree *t, const char *path, struct slice request, Etcdserverpb__ResponseHeader *header,
                        struct buf *ret_response);

#endif
