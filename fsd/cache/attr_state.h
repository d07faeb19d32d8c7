/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is known of attributes (attributes.h), and what a stat makes of them. The inode of a file never shows those of another one of the
 * same name: what an event says of a file that is not known here yet only means that the store is to be asked.
 */
#ifndef FSD_CACHE_ATTR_STATE_H
#define FSD_CACHE_ATTR_STATE_H

#include "fsd/fs.h"

/* An answer as of revision rev. kv: the key that keeps the attributes of i; NULL: there is none. */
void attr_take(struct fs *fs, struct ino *i, const Mvccpb__KeyValue *kv, int64_t rev);
/* The same of a file, with its own key (state_take). Returns the inode that stands for it, which the caller is to hold. */
struct ino *attr_take_file(struct fs *fs, struct ino *i, const Mvccpb__KeyValue *file, const Mvccpb__KeyValue *kv, int64_t rev);
/* Is it a symbolic link? */
bool attr_is_link(const struct ino *i);
/* It was one, and this revision, which wrote no attributes, has made a plain file of it. */
bool attr_was_link(const struct ino *i, const Mvccpb__KeyValue *kv);
/* Do the attributes that are kept belong to what stands there now? */
bool attr_belong(const struct ino *i);
/* Those of a file that was made here and is not in the store yet; empty: the defaults. */
void attr_take_pending(struct fs *fs, struct ino *i, struct slice message);
/* Of a directory; first: of the keys below its prefix, or NULL: its marker, if it has one. stamp: of attributes.h, or NULL. */
void attr_take_directory(struct fs *fs, struct ino *dir, const Mvccpb__KeyValue *first, const Mvccpb__KeyValue *kv,
                         const Mvccpb__KeyValue *stamp, int64_t rev);
/* All stamps that an answer tells. */
void attr_take_stamps(struct fs *fs, const Etcdserverpb__TxnResponse *r);
/* The watch tells that a file came or went. */
void attr_on_entry(struct fs *fs, const Mvccpb__KeyValue *file);
/* A file is made in it that will be in the store with its first write, or its close: until then this is when an entry came. */
void attr_await_entry(struct fs *fs, struct slice prefix);
int64_t attr_awaited_ns(struct fs *fs, struct ino *dir); /* 0: there is none */
/* The directory in which a file has its name: also %value, and %empty. */
void attr_directory_of(const struct fs *fs, struct slice file, struct buf *ret_prefix);
/* The watch tells of a directory's marker; gone: it was removed. */
void attr_on_marker(struct fs *fs, struct ino *dir, const Mvccpb__KeyValue *marker, bool gone);
/*
 * This mount has written them, by revision rev. key: of a file, or a directory's prefix. message: empty: they are the defaults. kv: what the
 * store says of their key, or NULL. from: the inode that the kernel asks about by itself, or NULL.
 */
void attr_written(struct fs *fs, enum ino_kind kind, struct slice key, struct slice message, const Mvccpb__KeyValue *kv, int64_t rev,
                  const struct ino *from);
/* The watch tells of a key that keeps attributes. */
void attr_on_event(struct fs *fs, const Mvccpb__Event *e);
/* Those of the file that both inodes stand for. */
void attr_inherit(struct ino *heir, const struct ino *i);
/* When was the key of an answer committed? */
int64_t attr_commit_ns(const struct fs *fs, const Mvccpb__KeyValue *kv);
int64_t attr_creation_ns(const struct fs *fs, const Mvccpb__KeyValue *kv);

void state_fill_attr(struct fs *fs, struct ino *i, struct stat *ret_attr);

/* ---- in transactions. key: of a file, or a directory's prefix; the one without a name adds nothing ---- */

/* One range; of a directory two, the second one of its stamp. rev: as it was then; 0: as it is. */
void attr_request(struct buf *request, enum ino_kind kind, struct slice key, int64_t rev, bool serializable);
/* An entry of this directory comes or goes: two operations, whose answer is for attr_take_stamps. */
void attr_stamp(struct buf *request, struct slice prefix);
/* message: empty: none are kept any more. */
void attr_put(struct buf *request, enum ino_kind kind, struct slice key, struct slice message);
void attr_delete(struct buf *request, enum ino_kind kind, struct slice key);
void attr_put_stamp(struct buf *request, struct slice prefix);
void attr_delete_stamp(struct buf *request, struct slice prefix);

#endif
