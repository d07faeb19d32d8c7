/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mount: the kernel on one side, a store that speaks the etcd v3 API on the other, and between them the table of inodes. One
 * thread and one loop, but for the thread that tells the kernel what it may no longer cache (notify.h).
 */
#ifndef FSD_FS_H
#define FSD_FS_H

#define FUSE_USE_VERSION 314
#include <limits.h>
#include <fuse_lowlevel.h>

#include "common/buf.h"
#include "common/error.h"
#include "fsd/inode/commit.h"
#include "fsd/inode/ino.h"
#include "fsd/inode/listing.h"
#include "fsd/inode/tell.h"
#include "fskeys/ns.h"
#include "fskeys/request.h"
#include "net/grpc/grpc_client.h"
#include "net/event/loop.h"
#include "proto/arena.h"
#include "proto/rpc.pb-c.h"

/* How long the kernel may keep what the watch keeps true. */
#define CACHE_S 3600.0
#define VALUE_CACHE_BYTES_MAX (64u << 20)

struct fs_options {
    const char *prefix;
    int64_t timeout_ns;
    int64_t idle_timeout_ns; /* as in struct grpc_timeout; 0 if the user has set -o timeout */
    int64_t max_staleness_ns; /* 0: no bound */
    enum commit_mode commit;
    uid_t uid;
    gid_t gid;
    mode_t umask;          /* of what has no mode of its own */
    bool one_uid, one_gid; /* uid=, gid= were given: everything is theirs, whatever is kept */
    mode_t never;          /* umask= was given: bits that nothing has */
    bool kernel_checks;    /* default_permissions: who may do what */
    bool read_only;        /* ro: the kernel refuses writes, or with inotify fuse/read_only.h */
    bool views;            /* the root lists them */
    bool private_views;    /* only root and the user who mounted can enter the views other than .linearizable */
    bool batch_copies;     /* staged files may delay their writes and their creation (fsd/tree/staging.h) */
    bool inotify;          /* the kernel is to tell of what others do */
};

struct fs {
    struct fs_options options;
    struct loop *loop;
    struct fuse_session *session;
    struct grpc_channel *channel;
    char endpoint[320]; /* in use, or being tried */
    struct buf root;    /* the prefix: ends with '/', or empty */
    struct arena arena; /* for decoded messages; reset after each request and response */
    int64_t mounted_ns; /* shown for timestamps that the store does not have */
    char mountpoint[PATH_MAX]; /* the label of the metrics */
    struct ino_table table;
    struct teller teller;
    size_t piece_bytes; /* the kernel splits longer writes (inode/commit.h) */
    bool has_streams;   /* the kernel knows FOPEN_STREAM */
    bool splices_pages; /* the kernel may splice from its page cache without refreshing the size (inode/page_reads.h) */

    /* The interfaces through which lower layers reach higher ones. */
    const struct subscriber *const *subscribers; /* client/subscriber.h; ends with NULL */
    const struct read_fallback *fallback;        /* client/op.h; NULL without -o keep */
    const struct view_ops *const *view_ops;      /* view_ops.h */

    /* The state of each subject, by layer. */
    struct store_state *store;
    struct history *history;
    struct identity *identity;
    struct rights *rights;
    struct fs_watch *watch;
    struct op_queues *ops;
    struct failures *failures;
    struct blocked_calls *blocked;
    struct fences *fences;
    struct cache_state *cache;
    struct offline_cache *keep; /* NULL without -o keep */
    struct staleness *staleness;
    struct mode_history *mode_history;
    struct path_checks *path_checks;
    struct tree_state *tree;
    struct locks *locks;
    struct replay_queue *replays; /* NULL without -o inotify */
    struct lease_holds *lease_holds;
    struct watch_readers *watch_readers;
    struct forget *forget;
};

static inline struct fh *fh_of(const struct fuse_file_info *fi)
{
    return (struct fh *)(uintptr_t)fi->fh;
}

/* Spares the FLUSH request at each close. libfuse before 3.11 and Linux before 5.16 send it anyway. */
static inline void file_info_skip_flush(struct fuse_file_info *fi)
{
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 11)
    fi->noflush = true;
#else
    (void)fi;
#endif
}

static inline struct fs *fs_of(fuse_req_t req)
{
    return fuse_req_userdata(req);
}

#endif
