/* SPDX-License-Identifier: Apache-2.0 */
/* What answers and events say about files and names, what is known of them by now, and what the kernel is told. */
#ifndef FSD_CACHE_STATE_H
#define FSD_CACHE_STATE_H

#include "fsd/client/subscriber.h"
#include "fsd/fs.h"

#define READAHEAD_HELD 4096u /* inodes that were read ahead and wait for their lookup */

struct cache_state {
    int64_t large_rev; /* the last revision that arrived in several responses */
    struct {
        struct ino *held[READAHEAD_HELD]; /* or NULL */
        unsigned next;
    } ahead; /* readahead.h */
};

/* May what an answer from revision rev says about this name (of a key, or a directory's prefix) be kept? */
bool state_is_fresh(const struct fs *fs, const struct view *view, struct slice name, int64_t rev);
/*
 * Note a file's state from an answer. Returns the inode that stands for the key: another one if i had to be retired. The caller
 * holds i and is to hold what it gets.
 */
struct ino *state_take(struct fs *fs, struct ino *i, const Mvccpb__KeyValue *kv, bool with_value, int64_t rev);
/* What has its name now is another file, though the store does not say so: returns the inode that is to stand for that. The caller holds i. */
struct ino *state_replace(struct fs *fs, struct ino *i);
/* Its key was moved by its name in another view, and the kernel has the old name in this one: whoever comes by that is to look it up again. */
void state_moved_elsewhere(struct fs *fs, struct ino *i);
/* A commit of ours went through. from: the inode it was made through; the kernel knows of that one already; or NULL. */
void state_committed(struct fs *fs, struct slice key, const Mvccpb__KeyValue *kv, struct blob *value, const struct ino *from);
/* Who reads it through the page cache keeps that inode, and the name gets another one: done before the kernel changes its size. */
void state_retire_readers(struct fs *fs, struct ino *i);
/* The size that belongs to the pages which the kernel has. */
uint64_t state_size(const struct fs *fs, const struct ino *i);
/* The key, or the directory, was removed by us. */
void state_removed(struct fs *fs, struct slice key);
void state_directory_removed(struct fs *fs, struct slice prefix);
/* An answer says that neither the key nor the directory (if any) is there. */
void state_absent(struct fs *fs, const struct view *view, struct slice key, struct slice prefix, int64_t rev);
/* What the kernel believes of its size came from a handle that wrote: it is to ask. */
void state_content_changed(struct fs *fs, struct slice key);
/* What handles have done to it; NULL: nothing. No reference. */
struct file *state_file(const struct fs *fs, const struct ino *i);
/* The last handle that wrote is gone. */
void state_leave_file(struct fs *fs, struct file *f);
/* How long the kernel may keep its attributes. */
double state_attr_timeout(struct fs *fs, struct ino *i);
/* A name comes or goes: the kernel is to look it, and the listing it is in, up again. key: of a file or a directory. */
void state_name_changed(struct fs *fs, struct slice key);
/* Forget everything that is cached, here and in the kernel. */
void state_drop_all(struct fs *fs);
/* Calls state_drop_all(), and detaches all files from their names, because the store was replaced. */
void state_forget_all(struct fs *fs);
/* Applies watch events of files. is_cut: more events follow for the last revision. */
void state_on_events(struct fs *fs, Mvccpb__Event **events, size_t count, bool is_cut);
/*
 * Whoever has got a lock through this handle reads from now on what is there now; so do those who write the file, or share his pages. False: that is not
 * here, and has to be read first.
 */
bool state_catch_up(struct fs *fs, struct fh *fh);
/* Does the kernel know everything that was said of this inode? */
bool state_is_invalidated(const struct fs *fs, const struct ino *i);

/* Returns how long the kernel may cache a directory entry that leads to i. */
double fs_entry_timeout(const struct fs *fs, const struct ino *i);
/* Calls file_mark_gone(), and first detaches the inodes of key from their name. */
void fs_file_removed(struct fs *fs, struct file *f, struct slice key);

/* Applies watch events to the inodes and invalidates the kernel's caches. */
extern const struct subscriber cache_subscriber;

#endif
