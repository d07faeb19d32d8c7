/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the offline cache from taking back what the mount has shown, and from giving the winner of a name something older than that name
 * (won_name.h). The cache has one revision and the mount's own writes, so a response or an event can be ahead of it. A read of such a name
 * goes to the store, and a listing gets the names as they were last shown. All other reads are served.
 *
 * The functions do nothing on a mount without an offline cache.
 */
#ifndef FSD_OFFLINE_OFFLINE_READS_H
#define FSD_OFFLINE_OFFLINE_READS_H

#include "fsd/client/op.h"
#include "fsd/offline/offline_tree.h"

/* Records that a program has learned of this revision of a file. */
void offline_reads_note_file(struct fs *fs, struct slice key, int64_t rev);
/* Records that the kernel gets this inode's attributes or content. */
void offline_reads_note_inode(struct fs *fs, const struct ino *i);
/* Records an entry of a lookup or a listing. That of a torn inode shows only its name: the kernel requests the attributes again before use. */
void offline_reads_note_entry(struct fs *fs, const struct ino *i);
/* Records whether op's response has the file or directory with this key, which may be empty. */
void offline_reads_note_name(const struct op *op, const struct view *view, struct slice key, bool exists);
/* Records that the first range of op's transaction has not found op->ino. */
void offline_reads_note_absent(struct op *op);
/* Records that revision op->rev has put another tree at this prefix, or has left none. */
void offline_reads_note_move(const struct op *op, struct slice prefix, bool exists);
/* Records that op's caller has won the name with this key at revision op->rev. */
void offline_reads_note_claim(const struct op *op, struct slice key);
/* Records op's complete listing, or adjusts it if the cache has served it. */
void offline_reads_finish_listing(struct op *op);

/*
 * Return whether the cache has served op's last request, and is too old for that name, for op->ino or for op's listing. op is then
 * linearizable, and has to repeat the request. The prefix is that of the directory which would hide the file. Either may be empty.
 */
bool offline_reads_reject_name(struct op *op, struct slice key, struct slice prefix);
bool offline_reads_reject_file(struct op *op);
bool offline_reads_reject_listing(struct op *op);
/* Returns whether the cache has served a later page of a listing that has another revision, which must then start again. */
bool offline_reads_reject_page(const struct op *op);
/* Returns the revision that op's request may name, and that the cache's response gets; 0: that of the tree. */
int64_t offline_reads_served_rev(const struct op *op, const struct offline_tree *t);

/* Adds ranges to op's write of this file, from which the mount learns the modes of the directories above it (offline_writes.h). */
void offline_reads_request_modes(struct op *op, struct slice key);
/* Records those modes if the ranges were added to a read instead. */
void offline_reads_take_modes(const struct op *op, struct slice response);
/* Returns whether the file's content or attributes are newer than the cache's revision. Only then may the next function be called. */
bool offline_reads_is_ahead(const struct fs *fs, const struct ino *file);
/* Returns whether the mount knows newer attributes of a directory than the cache has, and sets the mode, owner and group of both. */
bool offline_reads_find_new_modes(struct fs *fs, struct slice prefix, struct stat *ret_cached, struct stat *ret_new);

#endif
