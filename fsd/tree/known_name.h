/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Saves the reads of a name whose state the mount has just learned. The kernel looks a name up before it creates it, and it looks up the
 * target of every rename, however long it may cache the name.
 *
 * The results are those of a plain read: they need a watch that has delivered every revision that the mount has seen. A name that programs
 * lock with (won_name.h) is never served from here, because its removal by another client must show at once.
 *
 * Linux 6.19 to 7.1 ignore the invalidation of a name that they have cached as absent. raftfs then remembers such names in the kernel's
 * place. Like the kernel's cache, that memory is as new as the watch, and stays valid while the watch is disconnected.
 *
 * All functions are about the name that op has resolved (resolve.h).
 */
#ifndef FSD_TREE_KNOWN_NAME_H
#define FSD_TREE_KNOWN_NAME_H

#include "fsd/client/op.h"

/* The last lookup that found nothing. */
struct missed_lookup {
    uint64_t name; /* the hash of the key and the directory's inode */
    int32_t pid;   /* 0: none */
    int64_t rev, at_ns;
};

/* Records that the name is absent at op->rev. */
void known_name_note_absent(struct op *op);
/* Returns, once, whether the caller's own lookup has just found the name absent. Then it sets op->rev. */
bool known_name_is_absent(struct op *op);
/* Returns whether a lookup that has found nothing may be cached, because an event will invalidate it. */
bool known_name_can_cache_absent(const struct op *op);
/* Returns whether raftfs, and not the kernel, caches the absent names of this directory. */
bool known_name_keeps_absent(const struct fs *fs, const struct ino *dir);
/* Records that raftfs or the kernel caches the name as absent at op->rev. */
void known_name_remember_absent(struct op *op);
/* Returns whether the name is cached as absent, and neither an event nor a response has shown it since. Then it sets op->rev. */
bool known_name_recall_absent(struct op *op);
/* Drops the cached absence of the directories in op's listing. */
void known_name_note_listing(struct op *op);
/* Drops the cached absence before a call changes the name. If that call finds the name taken, the next lookup must find it too. */
void known_name_forget_absent(struct op *op);
/* Returns whether the name has a cached file that this mount has created without O_EXCL, or renamed there. Then it sets op->ino. */
bool known_name_is_file(struct op *op);

#endif
