/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the queue of replays (replay.c) shares with the handlers for the thread's requests (replay_calls.c). */
#ifndef FSD_INOTIFY_REPLAY_QUEUE_H
#define FSD_INOTIFY_REPLAY_QUEUE_H

#include "common/crc32c.h"
#include "fsd/inotify/replay.h"
#include "fsd/inotify/replay_thread.h"
#include "fsd/inotify/rescan.h"

#define OWN_SLOTS 4096u /* recent revisions of this mount, indexed modulo this size */

/* A queued or running replay. */
struct replay {
    struct replay_job job;
    const struct view *view; /* in which it is replayed */
    struct buf names;        /* holds the strings of job */
    struct buf key;          /* of the file or directory */
    struct buf dir_key;      /* of the parent directory */
    struct buf to_key;       /* of a rename's target */
    struct buf to_dir_key;   /* of the parent directory of a rename's target */
    struct buf moved_key;    /* for the check of a write: the source of the rename before it */
    unsigned retries;
    bool is_of_attributes;          /* the event is that of an attribute key */
    bool needs_check;               /* the store is asked first whether the change has happened (replay_check.h) */
    struct ino *removed, *replaced; /* the old inodes of source and target, whose watchers need the event; held, or NULL */
    bool is_looked_up;              /* the kernel has got the source from the thread's own lookup */
    int64_t rev;
    int64_t private_rev;   /* as in struct file_action */
    uint64_t last_write;   /* this mount's last write when the event arrived */
    uint64_t invalidation; /* the invalidation to wait for */
    bool has_invalidation;
    TAILQ_ENTRY(replay) link;
};

/* The inode of a directory that was replaced. Its watchers get no more events, and no replay reports that yet (replaced_dirs.h). */
struct replaced_dir {
    struct ino *dir; /* held */
    int64_t rev;     /* the events up to this revision may still report it */
    TAILQ_ENTRY(replaced_dir) link;
};

struct replay_queue {
    struct fs *fs;
    struct replay_thread *thread;
    struct rescan *rescan;
    struct loop_wake *wake;
    struct loop_timer timer;
    TAILQ_HEAD(, replay) waiting;
    unsigned count;
    TAILQ_HEAD(, replaced_dir) replaced_dirs;
    struct replay *current; /* or NULL */
    bool is_full;
    struct own_write {
        int64_t rev;
        const struct view *view; /* in which the kernel has reported it */
    } own_writes[OWN_SLOTS];
    struct recent_rename {
        int64_t rev;
        uint32_t owners[3]; /* checksums of its target and of both parents, whose attribute keys a rename can write */
    } renames[OWN_SLOTS];   /* indexed in the same way */
    /* the events of the revision that is being received */
    struct key_change *changes;
    size_t change_count, change_cap, delete_count;
    int64_t change_rev;
    bool is_by_mount;          /* raftd has named a mount as its author */
    bool is_truncated;         /* some exceeded SIDE_MAX and were dropped */
    struct grpc_request *call; /* checks the current replay */
};

/* Returns the inode if the kernel knows it, else NULL. */
static inline struct ino *find_known(struct fs *fs, const struct view *view, enum ino_kind kind, struct slice key)
{
    struct ino *i = ino_find(&fs->table, view, kind, key);

    return i && (i->lookups || i->id == INO_ROOT) ? i : NULL;
}

static inline uint32_t replay_checksum(struct slice key)
{
    return crc32c(0, key.data, key.len);
}

/* Appends the path of the directory with this prefix, as a replay_path has it. */
void replay_append_dir(const struct fs *fs, const struct view *view, struct slice dir, struct buf *path);

#endif
