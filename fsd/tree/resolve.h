/* SPDX-License-Identifier: Apache-2.0 */
/* Name resolution: maps a name in a directory to its keys, looks them up, and tracks changes to the directory. */
#ifndef FSD_TREE_RESOLVE_H
#define FSD_TREE_RESOLVE_H

#include "fsd/client/op.h"

/* Returns a new op with op->parent set, or NULL after replying with an error. */
struct op *op_in_directory(fuse_req_t req, fuse_ino_t id, const char *what);
/* Works like op_in_directory(), for a request that modifies the directory. */
struct op *op_changing(fuse_req_t req, fuse_ino_t id, const char *what);
/*
 * Sets op->key to the child's key and op->end to its prefix as a directory (empty for %value), then calls go. Replies with an error if
 * the name is invalid.
 */
void op_resolve(struct op *op, struct ino *parent, const char *name, op_go_fn go);
/* Calls go if op->parent still exists; another client may have removed it. Use it after op_resolve(), before creating a child. */
void op_enter(struct op *op, op_go_fn go);
/* Calls go when no other op is working on op->key. op->file is then the file that this mount writes there, or NULL. */
void op_take_name(struct op *op, op_go_fn go);
/* Updates op->key and op->end if this mount has renamed op->parent, and returns whether it has. */
bool op_follow_parent(struct op *op);
/* Returns whether the state of op->key and op->end at op->rev may be cached. */
bool op_is_fresh(const struct op *op);
/* How long the kernel may cache the name of i: fs_entry_timeout(), or 0 where each lookup is checked (fsd/fuse/view_guard.h). */
double fs_name_timeout(const struct fs *fs, const struct ino *i);
/* Records that this mount created or removed a file or directory at rev (0: not committed yet), so older results are not cached. */
void op_name_changed(struct op *op, struct slice key, int64_t rev);
/* Looks up op->key as a file or directory and calls found. The inode is NULL if there is none; otherwise the op holds it. */
void op_find_child(struct op *op, void (*found)(struct op *op, struct ino *i));
/* Increments the lookup count. Call it for each reply that passes the inode to the kernel. */
void fs_count_lookup(struct fs *fs, struct ino *i);
void op_reply_entry(struct op *op, struct ino *i, bool keep);
/* Returns whether op->key is a directory marker, which is also the key of %empty in that directory. */
bool op_is_marker(const struct op *op);
/* Adds the condition that no file exists at op->key to op->request. For a marker, a failed transaction is retried with op->attempts 1. */
void op_if_no_file(struct op *op);
/* Returns the inode of a file that is not committed yet. */
struct ino *op_pending_ino(struct op *op, struct file *f);
/* Reads the children of op->parent at one revision into l, then calls done. Overwrites op->key and op->end (list.c). */
void listing_fetch(struct op *op, struct listing *l, void (*done)(struct op *op, int error));
/* Marks the fetched listing as loaded. It stays in the cache unless the directory has changed since. */
void listing_set_loaded(struct op *op);

/* ---- preserving the parent when op->key and the keys below op->end are removed (parent_marker.c) ---- */
/* Remembers a witness from a listing of the directory. */
void parent_marker_note_listing(struct ino *dir, const struct listing *l);
/* Sets op->witness from the cache. Returns false if it has to be read from the store. */
bool parent_marker_use_cache(struct op *op);
/* Append the ranges that find a witness to a read transaction, and parse the results, which start at index `first`. */
void parent_marker_add_reads(struct op *op, bool serializable);
void parent_marker_parse_reads(struct op *op, const Etcdserverpb__TxnResponse *r, size_t first);
/* Adds the witness condition to the removing transaction, and the put of the marker if needed. Call it after the other operations. */
void parent_marker_add_write(struct op *op);

#endif
