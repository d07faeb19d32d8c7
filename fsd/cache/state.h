/* SPDX-License-Identifier: Apache-2.0 */
/* The inode cache: applies responses and watch events to inodes, and invalidates the kernel's caches accordingly. */
#ifndef FSD_CACHE_STATE_H
#define FSD_CACHE_STATE_H

#include "fsd/cache/open_files.h"
#include "fsd/client/subscriber.h"
#include "fsd/fs.h"

#define READAHEAD_HELD 4096u /* inodes that were read ahead and wait for their lookup */

struct cache_state {
    int64_t large_rev;            /* the last revision that arrived in several responses */
    int64_t progress_rev;         /* all watches have delivered the events up to this revision */
    int64_t torn_rev;             /* of this stream's newest event that has torn an inode (torn.h) */
    struct buf early_events;      /* attribute events that wait for the watch of the files (torn.h): 4 bytes of length, Event, ... */
    uint64_t won_first, won_last; /* the notices that were undelivered when a name was last won (fsd/tree/won_name.h) */
    bool is_dropped;              /* everything was dropped while the watch was down, and it still is, so nothing is cached */
    const char *broken_rule;      /* that was logged last (fsd/inode/ino_check.h), or NULL */
    struct {
        struct ino *held[READAHEAD_HELD]; /* or NULL */
        unsigned next;
        struct readahead_credit {
            int32_t pid;
            uint64_t bytes;
        } credit;
    } ahead; /* readahead.h */
};

/* Returns whether a response at revision rev may be cached for this key or directory prefix. */
bool state_is_fresh(const struct fs *fs, const struct view *view, struct slice name, int64_t rev);
/* Caches a file from a response. Returns its inode, a new one if i was retired. The caller holds i and must hold the result. */
struct ino *state_take(struct fs *fs, struct ino *i, const Mvccpb__KeyValue *kv, bool with_value, int64_t rev);
/* Detaches i, which the caller holds, from its name. Its open handles go on as those of a removed file. */
void state_detach(struct fs *fs, struct ino *i);
/* Retires i, which the caller holds, because its name now belongs to another file. Returns the new inode. */
struct ino *state_replace(struct fs *fs, struct ino *i);
/* Records which file has the key at revision rev, and detaches the inodes of any earlier file from the name. The caller holds its own. */
void state_identify(struct fs *fs, struct slice key, struct file_identity identity, int64_t rev);
/* Forces a new lookup of i's name, because the key was renamed through another view. */
void state_moved_elsewhere(struct fs *fs, struct ino *i);
/* Applies this mount's own commit. from is the inode that it went through, which needs no invalidation, or NULL. */
void state_committed(struct fs *fs, struct slice key, const Mvccpb__KeyValue *kv, struct blob *value, const struct ino *from);
/* Leaves i to its page cache readers and gives the name a new inode. Call it before the kernel changes the size. */
void state_retire_readers(struct fs *fs, struct ino *i);
/* Apply this mount's own removal of a key or a directory. */
void state_removed(struct fs *fs, struct slice key);
void state_directory_removed(struct fs *fs, struct slice prefix);
/* Detaches a directory from its name, which another directory has taken. */
void state_directory_replaced(struct fs *fs, struct ino *dir);
/* Records that neither the key nor the directory, if given, exists at revision rev. */
void state_absent(struct fs *fs, const struct view *view, struct slice key, struct slice prefix, int64_t rev);
/* Invalidates the size that the kernel derived from a handle's writes. */
void state_content_changed(struct fs *fs, struct slice key);
/* Invalidates the entry of a created or removed file or directory, and the listing of its parent. */
void state_name_changed(struct fs *fs, struct slice key);
/* Drops everything that the mount and the kernel have cached. */
void state_drop_all(struct fs *fs);
/* Applies watch events of files. is_cut: more events follow for the last revision. */
void state_on_events(struct fs *fs, Mvccpb__Event **events, size_t count, bool is_cut);
/* Applies one event. removes: its revision deletes a key. */
void state_on_event(struct fs *fs, const Mvccpb__Event *e, bool removes);
/*
 * Moves a handle that has acquired a lock to the current revision, along with the file's writers and the handles that share its pages or
 * its fcntl(2) lock. Returns false if that revision has to be read first.
 */
bool state_catch_up(struct fs *fs, struct fh *fh);
/* Returns whether all invalidations of this inode have reached the kernel. */
bool state_is_invalidated(const struct fs *fs, const struct ino *i);

/* Returns how long the kernel may cache a directory entry that leads to i. */
double fs_entry_timeout(const struct fs *fs, const struct ino *i);

/* Applies watch events to the inodes and invalidates the kernel's caches. */
extern const struct subscriber cache_subscriber;

#endif
