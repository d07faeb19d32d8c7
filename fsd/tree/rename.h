/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of rename(2) share: one file (ops_rename.c), a whole directory or what is exchanged with one (rename_tree.c), the same by a
 * transaction of its keys (rename_txn.c), and what becomes of the kernel's numbers and of open handles (rename_inodes.c).
 */
#ifndef FSD_TREE_RENAME_H
#define FSD_TREE_RENAME_H

#include "fsd/client/op.h"

/* op->own. The source is in the op: its key, the prefix it has as a directory (end), its file. */
struct rename {
    unsigned flags;          /* RENAME_* */
    struct ino *from_parent; /* held */
    char *from_name;
    struct buf to, to_end;                   /* the key it gets; the prefix that has as a directory, empty for %value */
    struct file *to_file;                    /* counted; may be NULL, as op->file may */
    struct buf to_name;                      /* the last component of `to` */
    bool from_first;                         /* turns are taken in the order of keys */
    struct blob *value, *other;              /* what is moved; in exchange for what */
    struct buf attributes, other_attributes; /* as they are kept from then on; empty: the defaults */
    uint64_t file_id;                        /* of each file that takes the key of another one */
    int64_t source_rev;                      /* of the file in the last attempt, or 0 */
    bool holds;                              /* events wait */
    struct buf created;                      /* rename_inodes.c */
    struct buf unchecked;                    /* rename_check.c */
    bool has_moved_stamps;                   /* a move request does, and a transaction does not */
    uint64_t received_bytes; /* the channel's counter when the request was sent; its events can precede its response */
    int64_t answered_ns;     /* when the wait for the offline cache began (rename_offline.c) */
};

static inline struct rename *rename_of(const struct op *op)
{
    return op->own;
}

/* Does it leave the directory that it is in? Then that one outlives it (parent_marker.c). */
bool rename_leaves(const struct op *op);
bool rename_exchanges(const struct op *op);
/* below: the first keys below the other name. May a directory take that? It may replace an empty one: a marker without a value. */
bool rename_finds_room(const struct op *op, const Etcdserverpb__RangeResponse *below);
/* Adds what the two parent directories need to a transaction: their stamps, and the conditions of their sticky bits. */
void rename_add_parents(struct op *op);
/* Send op->request, which moves it. */
void rename_send(struct op *op, const char *path, op_then_fn then);
/* Replies to a rename that has been committed and applied to the inodes. */
void rename_succeed(struct op *op);
/* What that says; NULL: it failed, or is tried again, and the op is not to be touched any more. */
Etcdserverpb__TxnResponse *rename_answer(struct op *op, enum status st, struct slice answer);
/*
 * Detaches the handles and inodes of a file that another client has removed or replaced, because a rename would carry them over to another
 * file. kv and attributes are the key and its attribute key at revision rev, or NULL.
 */
void rename_identify(struct fs *fs, struct slice key, const Mvccpb__KeyValue *kv, const Mvccpb__KeyValue *attributes, int64_t rev);
/* Read what stands at both names, and decide. */
void rename_read(struct op *op);
/* Something changed meanwhile: read what stands at both names, and decide, again. */
void rename_again(struct op *op);

/* from, to: a key at each name or below it; to: NULL where nothing is there. */
void rename_tree(struct op *op, const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to);
void rename_on_tree_moved(struct op *op, enum status st, struct slice answer);
/* If all keys fit into one; else EXDEV, and mv(1) copies. */
void rename_in_transaction(struct op *op);

/* The inodes at or below the two names of a rename, held. They take a pass over all inodes to find, and are valid until the op waits. */
struct renamed_inodes {
    struct ino_table *table;
    struct ino **list;
    size_t count, cap;
};

void renamed_inodes_init(struct renamed_inodes *r, struct op *op);
void renamed_inodes_fini(struct renamed_inodes *r);

/* Ends the op after revision op->rev has moved the tree. */
void rename_finish_tree(struct op *op);
/* It was moved by revision op->rev. */
void rename_moved(struct op *op, struct renamed_inodes *r);
/* Before that: this key will be put over another one, and keeps its creating revision. */
void rename_note_created(struct op *op, struct slice key, int64_t create_rev);
/* Detaches the moved inodes and handles, as the events of another client's move would. For a rename that fails after rename_moved(). */
void rename_forget_moved(struct op *op);
/* Calls go(op) when the offline cache has a moved tree, or fails op. The watch must not be held. */
void rename_await_offline_cache(struct op *op, op_go_fn go);

#endif
