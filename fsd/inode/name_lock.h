/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The locks under which the ops of one mount take turns on a key: to commit its file, or to create, remove or rename its name. A lock
 * belongs to the key, whichever file has that, and exists only while an op owns it. fsd/client/op.h takes and passes them. Pure.
 *
 * The rename of a directory first drains it: new work below it waits, while the work that has begun ends. The lock of its name then covers
 * all keys below it.
 */
#ifndef FSD_INODE_NAME_LOCK_H
#define FSD_INODE_NAME_LOCK_H

#include <stdint.h>
#include <sys/queue.h>
#include <uthash.h>

#include "common/slice.h"

struct op;
TAILQ_HEAD(op_list, op);

enum name_lock_scope { LOCKS_KEY, DRAINS_TREE, COVERS_TREE };

struct name_lock {
    struct op *owner;
    struct op_list waiters;
    UT_hash_handle hh;
    enum name_lock_scope scope;
    LIST_ENTRY(name_lock) tree; /* in name_locks.trees, unless it locks only its key */
    int64_t unmoved_rev;        /* if it covers its tree: a revision that precedes the rename */
    size_t key_len;
    uint8_t key[];
};

struct name_locks {
    struct name_lock *by_key;
    LIST_HEAD(, name_lock) trees;
};

/* Returns the lock of the key, or else one that covers it, or NULL. */
struct name_lock *name_lock_find(const struct name_locks *all, struct slice key);
/* Returns the lock that new work on the key has to wait for: one that drains the key's directory, or else that of name_lock_find(). */
struct name_lock *name_lock_find_for_new_work(const struct name_locks *all, struct slice key);
/* Locks a key that no op owns. */
struct name_lock *name_lock_new(struct name_locks *all, struct slice key, struct op *owner);
/* Makes new work below the lock's key wait, until name_lock_narrow(). */
void name_lock_drain(struct name_locks *all, struct name_lock *l);
/* Lets the lock cover the keys below its own, until name_lock_narrow(). */
void name_lock_widen(struct name_locks *all, struct name_lock *l, int64_t unmoved_rev);
void name_lock_narrow(struct name_lock *l);
/* Unlocks a key for which no op waits. */
void name_lock_free(struct name_locks *all, struct name_lock *l);

static inline struct slice name_lock_key(const struct name_lock *l)
{
    return slice_of(l->key, l->key_len);
}

#endif
