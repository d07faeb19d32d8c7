/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mount: the kernel on one side, a store that speaks the etcd v3 API on the other, and between them the table of inodes. One
 * thread and one loop, but for the thread that tells the kernel what it may no longer cache (notify.h).
 */
#ifndef FSD_FS_H
#define FSD_FS_H

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "common/buf.h"
#include "common/error.h"
#include "fsd/inode/listing.h"
#include "fsd/inode/commit.h"
#include "fsd/inode/heard_changes.h"
#include "fsd/inode/ino.h"
#include "fskeys/ns.h"
#include "fsd/client/key_permissions.h"
#include "fsd/client/restore_check.h"
#include "fsd/client/fence.h"
#include "fskeys/request.h"
#include "fsd/client/revclock.h"
#include "fsd/client/watch_progress.h"
#include "fsd/offline/staleness.h"
#include "fsd/inode/sharing.h"
#include "fsd/inode/tell.h"
#include "net/grpc/grpc_client.h"
#include "net/event/loop.h"
#include "proto/arena.h"
#include "proto/rpc.pb-c.h"

/* How long the kernel may keep what the watch keeps true. */
#define CACHE_S 3600.0
#define VALUE_CACHE_BYTES_MAX (64u << 20)
#define AHEAD_HELD 4096u /* files that were read ahead and wait for their look-up */
#define OPS_MAX 4096u /* requests of the kernel under way; beyond: EAGAIN */

struct fs_options {
    const char *prefix;
    int64_t timeout_ns;
    int64_t max_staleness_ns; /* 0: no bound */
    enum commit_mode commit;
    uid_t uid;
    gid_t gid;
    mode_t umask;          /* of what has no mode of its own */
    bool one_uid, one_gid; /* uid=, gid= were given: everything is theirs, whatever is kept */
    mode_t never;          /* umask= was given: bits that nothing has */
    bool kernel_checks;    /* default_permissions: who may do what */
    bool read_only;        /* ro: the kernel refuses writes */
    bool views;            /* the root lists them */
    bool private_views;    /* only root and the user who mounted can enter the views other than .linearizable */
    bool inotify;          /* the kernel is to tell of what others do */
};

struct fs {
    struct fs_options options;
    struct loop *loop;
    struct fuse_session *session;
    struct loop_watch *fuse_watch;
    struct grpc_channel *channel;
    struct teller teller;
    struct ino_table table;
    struct buf root; /* the prefix: ends with '/', or empty */
    struct arena arena;
    int64_t mounted_ns;  /* stands for times that nobody knows */
    struct keep *keep;   /* fsd/offline/offline_cache.h; NULL: nothing is kept */
    int64_t true_ns;     /* wall clock: what plain reads show was the newest then */
    struct op_list ops;
    unsigned op_count;
    struct op_list runnable; /* got what they waited for */
    struct op_list listeners; /* wait for the watch */
    struct op_list untold;    /* wait until the kernel has been told, in that order */
    struct loop_wake *told;
    struct loop_task run;
    TAILQ_HEAD(, parked) parked; /* calls that may wait without end */
    unsigned parked_count;
    LIST_HEAD(, open_dir) open_dirs; /* calls/open_dirs.h */
    LIST_HEAD(, lease_file) lease_holds; /* open hold files (fsd/views/lease_files.c) */
    struct followers *followers; /* watch_reader.h */
    struct locks *locks;         /* locks/locks.h */
    struct replays *replays;     /* fsd/inotify/replay.h; NULL: without -o inotify */
    struct fences fences;
    struct identity *identity;   /* identity.h */
    struct rights *rights;       /* roles.h */
    const struct reach *reach;   /* what the user may do; NULL: not known, the store will say */
    bool is_limited;             /* not all of the mount may be read */
    int64_t seen_rev;    /* the newest revision any answer or event came from: reads here never go behind it */
    char endpoint[320];  /* that is used or tried */
    struct {
        int error;       /* 0: none, or told already */
        int32_t pid;
        uint64_t name; /* its hash, with the directory */
        uint64_t ino;  /* whose name it was */
        int64_t at_ns;
    } last_lookup;       /* that failed */
    struct sent_back sent_back;
    struct {
        struct ino *held[AHEAD_HELD]; /* or NULL */
        unsigned next;
    } ahead; /* fsd/cache/readahead.h */
    bool tells_sizes;        /* the store does, of a value that it leaves out: raftd */
    int64_t patches_from_ns; /* until then whole values are sent: the store did not know others */
    int64_t pieces_from_ns;  /* likewise, one piece in place of several */
    struct loop_timer hold; /* commits what was held too long */
    struct {
        int error;
        int64_t at_ns;
        unsigned untold;
    } last_failure;
    /* watch.c */
    struct grpc_request *watch;
    bool watching;       /* the watch is known to stand */
    unsigned watches;    /* on that stream that have yet to begin */
    int64_t tree_watch;  /* the number there of the one that tells of files; -1: not known yet */
    bool watches_anew;   /* from now on, not from where the last ones were, */
    bool keeps_anew;     /* and what -o keep= has is to be copied, also if the connection that was to tell broke */
    int64_t watch_rev;   /* everything up to it has been heard */
    int64_t attributes_rev; /* likewise, of the keys that keep attributes */
    int64_t progress_rev; /* likewise, most probably */
    int64_t large_rev;   /* the last one that came in several messages */
    struct settling settling; /* of what moves watch_rev and attributes_rev on without events */
    int64_t asked_rev;   /* seen_rev when the store was asked whether it is the same */
    struct restore_check past;
    struct loop_timer progress;
    struct staleness staleness;
    unsigned watch_holds; /* events wait for renames under way */
    struct buf watch_waiting; /* 8 length, message, ... */
    struct loop_task watch_catch_up;
    struct loop_timer watch_retry;
    struct heard heard;
    struct revclock revclock;
    struct {
        struct mode_record *files, *dirs;
        uint64_t generation; /* counts how often both tables were emptied */
    } mode_history;          /* access/mode_history.h */
};

/* The store is at this revision. */
void fs_note_revision(struct fs *fs, const Etcdserverpb__ResponseHeader *h);

/* The keys of the mount: from *ret_key to ret_end. Keys led by NUL are outside of every mount. */
void fs_root_range(const struct fs *fs, struct slice *ret_key, struct buf *ret_end);

static inline struct fs *fs_of(fuse_req_t req)
{
    return fuse_req_userdata(req);
}

#endif
