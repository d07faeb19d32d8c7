/* SPDX-License-Identifier: Apache-2.0 */
/* Creates inodes from a directory listing, which saves a request per name. Unless noted, dir is the directory that was listed. */
#ifndef FSD_CACHE_LISTED_INODES_H
#define FSD_CACHE_LISTED_INODES_H

#include "fsd/fs.h"

enum ino_kind listed_kind(const struct child *c);
void listed_key(const struct ino *dir, const struct listing *l, const struct child *c, struct buf *ret_key);
/* Returns the file type for readdir(3), without permission bits. */
mode_t listed_type(struct fs *fs, const struct ino *dir, const struct listing *l, const struct child *c);
/* Returns the ID of a file (attributes.h), or 0. */
uint64_t listed_file_id(struct fs *fs, const struct listing *l, const struct child *c);
/* Returns whether the child gets an inode only on lookup, because it is uncommitted or is not a key of the store. */
bool listed_is_looked_up_later(const struct ino *dir, const struct child *c);
/*
 * Returns whether stat can be served without another request. etcd reports no sizes without values, and the first release of raftd
 * reports no metadata for subdirectories. i is the child's inode, or NULL.
 */
bool listed_is_enough(const struct listing *l, const struct child *c, const struct ino *i);
/* Caches kv from a response at revision rev, and invalidates the kernel's attributes if it changed. Returns the inode, held. */
struct ino *listed_take(struct fs *fs, const struct view *view, const Mvccpb__KeyValue *kv, struct slice key, bool with_value, int64_t rev);
/* Returns the child's inode, held and updated from the listing, or NULL if the listing is insufficient or outdated. */
struct ino *listed_inode(struct fs *fs, const struct ino *dir, const struct listing *l, const struct child *c);
/* Calls listed_inode for a component in the directory's cached listing. Returns NULL if there is none. */
struct ino *listed_find(struct fs *fs, struct ino *dir, struct slice component);
/* Caches the attributes of the subdirectory dir from the listing and its first key, unless they are known. */
void listed_take_directory(struct fs *fs, struct ino *dir, const struct listing *l, struct slice component, const Mvccpb__KeyValue *first);
/* Drops a cached listing if this event of an attribute key shows another file, and so perhaps another type, under a listed name. */
void listed_on_attribute_event(struct fs *fs, const Mvccpb__Event *e);

#endif
