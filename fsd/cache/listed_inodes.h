/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a listing says of the files in it, as inodes: so nobody has to ask for them again, name by name. dir: the directory that was listed.
 */
#ifndef FSD_CACHE_LISTED_INODES_H
#define FSD_CACHE_LISTED_INODES_H

#include "fsd/fs.h"

enum ino_kind listed_kind(const struct child *c);
void listed_key(const struct ino *dir, const struct listing *l, const struct child *c, struct buf *ret_key);
/* With the permissions of nothing: what readdir(3) tells. */
mode_t listed_type(struct fs *fs, const struct ino *dir, const struct listing *l, const struct child *c);
/* Nothing is asked about it, or told, before the kernel looks it up: it is not in the store yet, or is no file of the store. */
bool listed_is_looked_up_later(const struct ino *dir, const struct child *c);
/*
 * Is what a stat would say known without another question? A plain etcd does not tell sizes without values, and the first release of raftd
 * nothing of what is in directories. i: the child's inode, or NULL.
 */
bool listed_is_enough(const struct listing *l, const struct child *c, const struct ino *i);
/* An answer as of revision rev, with or without the value. Returns the inode that stands for the file, held; the kernel hears of what is new. */
struct ino *listed_take(struct fs *fs, const struct view *view, const Mvccpb__KeyValue *kv, struct slice key, bool with_value, int64_t rev);
/* The inode of a child, held, with what the listing says of it; NULL: nobody has said enough, or something newer was heard. */
struct ino *listed_inode(struct fs *fs, const struct ino *dir, const struct listing *l, const struct child *c);
/* The same of a component in a directory whose listing is kept. */
struct ino *listed_find(struct fs *fs, struct ino *dir, struct slice component);
/* What the listing and the first key below a directory say of that, unless it is known. */
void listed_take_directory(struct fs *fs, struct ino *dir, const struct listing *l, struct slice component, const Mvccpb__KeyValue *first);

#endif
