/* SPDX-License-Identifier: Apache-2.0 */
/* Names in directories: from a name to the keys it can stand for, what stands there, and what becomes of the directory. */
#ifndef FSD_TREE_RESOLVE_H
#define FSD_TREE_RESOLVE_H

#include "fsd/client/op.h"

/* A new op on a directory, op->parent; NULL: it was answered. */
struct op *op_in_directory(fuse_req_t req, fuse_ino_t id, const char *what);
/* The same for a call that changes what is in it. */
struct op *op_changing(fuse_req_t req, fuse_ino_t id, const char *what);
/*
 * The key of a child of parent (op->key), and the prefix it would have as a directory (op->end; empty for %value); then go. Answers
 * the request if there can be no such name.
 */
void op_resolve(struct op *op, struct ino *parent, const char *name, op_go_fn go);
/* After that, for who makes something there: go if op->parent still exists. Others may have removed it while somebody stands in it. */
void op_enter(struct op *op, op_go_fn go);
/* go when no other op works on op->key; op->file is what it stands for. */
void op_take_name(struct op *op, op_go_fn go);
/* May what op->rev says about op->key and op->end be kept? */
bool op_is_fresh(const struct op *op);
/* How long the kernel may cache the name of i: fs_entry_timeout(), or 0 where each lookup is checked (fsd/fuse/view_guard.h). */
double fs_name_timeout(const struct fs *fs, const struct ino *i);
/*
 * A name came or went through this mount, by revision rev (0: it is not in the store yet). What is older and says otherwise is not
 * kept. key: of a file or a directory.
 */
void op_name_changed(struct op *op, struct slice key, int64_t rev);
/* Look op->key up (file or directory) and call found(op, ino or NULL); ino is held by the op. */
void op_find_child(struct op *op, void (*found)(struct op *op, struct ino *i));
/* An answer makes an inode known to the kernel. */
void fs_count_lookup(struct fs *fs, struct ino *i);
void op_reply_entry(struct op *op, struct ino *i, bool keep);
/* Is op->key a directory's marker, and so the key of %empty in that directory? */
bool op_is_marker(const struct op *op);
/*
 * Adds to op->request: no file stands at op->key. Where it is a marker, a transaction that failed is tried once more, with
 * op->attempts 1.
 */
void op_if_no_file(struct op *op);
/* The inode of a pending child. */
struct ino *op_pending_ino(struct op *op, struct file *f);
/* list.c: the children of op->parent, at one revision, into l; done(op, error). Uses the op's key and end. */
void listing_fetch(struct op *op, struct listing *l, void (*done)(struct op *op, int error));

/* parent_marker.c: the directory that op->key, and all below op->end, are taken out of outlives them */
/* What keeps it there may be known. False: ask. */
bool parent_marker_use_cache(struct op *op);
/* Adds ranges to a transaction that reads, as the last ones; first: how many are before them. */
void parent_marker_add_reads(struct op *op, bool serializable);
void parent_marker_parse_reads(struct op *op, const Etcdserverpb__TxnResponse *r, size_t first);
/* Adds to the transaction that takes them: its condition, and the marker if it is needed, behind what else is done. */
void parent_marker_add_write(struct op *op);

#endif
