/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches file attributes (fskeys/attributes.h) in inodes and builds stat results from them. A directory's stamp is the key whose
 * commit time is its mtime. An inode never shows the attributes of another file with the same name: an event for an unknown file only
 * invalidates them.
 */
#ifndef FSD_CACHE_ATTR_STATE_H
#define FSD_CACHE_ATTR_STATE_H

#include "fsd/fs.h"

/* Caches the attribute key kv, or its absence if kv is NULL, from a response at revision rev. */
void attr_take(struct fs *fs, struct ino *i, const Mvccpb__KeyValue *kv, int64_t rev);
/* Calls state_take and attr_take for a file. Returns the file's current inode, which the caller must hold. */
struct ino *attr_take_file(struct fs *fs, struct ino *i, const Mvccpb__KeyValue *file, const Mvccpb__KeyValue *kv, int64_t rev);
bool attr_is_link(const struct ino *i);
/* Returns whether i was a symbolic link that kv, by writing no attributes, has turned into a regular file. */
bool attr_was_link(const struct ino *i, const Mvccpb__KeyValue *kv);
/* Returns whether the cached attributes belong to the current file. */
bool attr_belong(const struct ino *i);
/* Sets the attributes of a new file that is not committed yet. An empty message means the defaults. */
void attr_take_pending(struct fs *fs, struct ino *i, struct slice message);
/* Returns whether a directory's first key and stamp at revision rev, either of which may be NULL, are those of another one than dir. */
bool attr_is_other_directory(const struct fs *fs, const struct ino *dir, const Mvccpb__KeyValue *first, const Mvccpb__KeyValue *stamp,
                             int64_t rev);
/* Caches a directory's attributes, unless they are another directory's. first is its first key, which is the marker if it has one. first, kv and stamp may be NULL. */
void attr_take_directory(struct fs *fs, struct ino *dir, const Mvccpb__KeyValue *first, const Mvccpb__KeyValue *kv,
                         const Mvccpb__KeyValue *stamp, int64_t rev);
/* Applies all stamps in a response. */
void attr_take_stamps(struct fs *fs, const Etcdserverpb__TxnResponse *r);
/* Updates a directory's mtime when the watch reports that a file was created or deleted. */
void attr_on_entry(struct fs *fs, const Mvccpb__KeyValue *file);
/* Sets a provisional mtime on a directory with a new file that is not committed until its first write or close. */
void attr_await_entry(struct fs *fs, struct slice prefix);
int64_t attr_awaited_ns(struct fs *fs, struct ino *dir); /* returns that time, or 0 */
/* Returns the prefix of the directory that lists the file, also for %value and %empty. */
void attr_directory_of(const struct fs *fs, struct slice file, struct buf *ret_prefix);
/* Applies a watch event for a directory's marker. gone: the marker was deleted. */
void attr_on_marker(struct fs *fs, struct ino *dir, const Mvccpb__KeyValue *marker, bool gone);
/*
 * Caches attributes that this mount wrote at revision rev. key is a file's key or a directory's prefix. An empty message means the
 * defaults. kv is the attribute key as the store returned it, or NULL. from is an inode that needs no invalidation, or NULL.
 */
void attr_written(struct fs *fs, enum ino_kind kind, struct slice key, struct slice message, const Mvccpb__KeyValue *kv, int64_t rev,
                  const struct ino *from);
/* Applies a watch event for an attribute key or a stamp. */
void attr_on_event(struct fs *fs, const Mvccpb__Event *e);
/* Copies the attributes to another inode of the same file. */
void attr_inherit(struct ino *heir, const struct ino *i);
/* Copies the attributes to a retired inode of the same file. They admit no further reader to content that has been overwritten. */
void attr_update_retired(const struct fs *fs, struct ino *old, const struct ino *i);
/* Return the time at which a key was last modified, or created. */
int64_t attr_commit_ns(const struct fs *fs, const Mvccpb__KeyValue *kv);
int64_t attr_creation_ns(const struct fs *fs, const Mvccpb__KeyValue *kv);

/* Returns the owner that these attributes give. NULL stands for the defaults. */
uid_t attr_uid(const struct fs *fs, const struct attributes *stored);
/* Sets only the mode, the owner and the group that i would show with these attributes. NULL stands for the defaults. */
void attr_fill_owner(const struct fs *fs, const struct ino *i, const struct attributes *stored, struct stat *ret_attr);
/* Call it for an event whose change the inode already has. The kernel may not have it. */
void attr_on_known_event(struct fs *fs, struct ino *i, int64_t rev);
/* Returns whether both have the same mode, owner and group. */
bool attr_has_same_modes(const struct attributes *a, const struct attributes *b);
/* Returns whether a retired inode, which keeps the modes of its own content, has an heir with other ones. */
bool attr_has_later_modes(const struct ino *i);
/* Returns the size that matches the kernel's cached pages. */
uint64_t state_size(const struct fs *fs, const struct ino *i);
/* Call it before a reply with that size. The kernel then ignores a size whose extension may not have dropped the last page yet. */
void state_protect_pages(struct fs *fs, struct ino *i);
/* Returns how long the kernel may cache the attributes, in seconds. */
double state_attr_timeout(struct fs *fs, struct ino *i);
/* Fills the attributes that stat(2) shows. */
void state_fill_newest_attr(struct fs *fs, struct ino *i, struct stat *ret_attr);
/* Fills the attributes for a reply, with the size and mtime of a pin, and notes that the kernel may have this size from now on. */
void state_fill_attr(struct fs *fs, struct ino *i, struct stat *ret_attr);

/* ---- transaction builders. key is a file's key or a directory's prefix. Nothing is added if it has no attribute key. ---- */

/* Adds a range for the attributes and, for a directory, a second one for its stamp. rev 0 is the current revision. */
void attr_request(struct buf *request, enum ino_kind kind, struct slice key, int64_t rev, bool serializable);
/* Adds a put and a range of the directory's stamp. Pass the response to attr_take_stamps. */
void attr_stamp_as(struct buf *request, struct slice prefix, bool is_made);
/* Calls attr_stamp_as for a directory that exists, and keeps what its stamp says (dir_identity.h). */
void attr_stamp(struct fs *fs, struct buf *request, struct slice prefix);
/* Writes the attributes, or deletes them if the message is empty. */
void attr_put(struct buf *request, enum ino_kind kind, struct slice key, struct slice message);
void attr_delete(struct buf *request, enum ino_kind kind, struct slice key);
void attr_put_stamp(struct buf *request, struct slice prefix, bool is_made);
void attr_delete_stamp(struct buf *request, struct slice prefix);

#endif
