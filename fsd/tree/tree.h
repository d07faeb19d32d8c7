/* SPDX-License-Identifier: Apache-2.0 */
/*
 * File system operations on the tree of keys. The tree appears in three views: the plain one, .linearizable and, read-only,
 * .revisions/N. The fs_ functions are libfuse handlers; the tree_ and read_only_ functions are entries for the tables in view_ops.h.
 */
#ifndef FSD_TREE_TREE_H
#define FSD_TREE_TREE_H

#include <errno.h>
#include <fcntl.h>

#include "fsd/client/op.h"
#include "fsd/inode/sharing.h"
#include "fsd/tree/known_name.h"
#include "fsd/tree/sized_reply.h"
#include "fsd/view_ops.h"

struct tree_state {
    struct open_retries lease_lookups; /* the threads that have just looked a file up below .leases/NAME/keys */
    struct sized_replies sized_replies;
    struct loop_timer hold;  /* commits buffered writes after HOLD_NS */
    int64_t patches_from_ns; /* the store has rejected a partial write; whole values are sent until this time */
    /* RELEASEDIR is asynchronous, so directories may still be open at the unmount. */
    LIST_HEAD(, open_dir) open_dirs;
    struct {
        int error; /* 0 if there is none, or it was returned again already */
        int32_t pid;
        uint64_t name; /* the hash of the name and its directory */
        uint64_t ino;  /* the inode that had the name */
        int64_t at_ns;
    } last_lookup; /* the last lookup that timed out */
    struct missed_lookup last_miss;
};

extern const struct view_ops tree_view_ops;
extern const struct view_ops past_view_ops;
extern const struct fh_ops tree_fh_ops;

/* Fail with EROFS. */
void read_only_mkdir(struct op *op, const char *name, mode_t mode);
void read_only_create(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode);
void read_only_remove(struct op *op, const char *name);
void read_only_setattr(struct op *op, const struct stat *attr, int to_set, struct fh *fh);
#define READ_ONLY_VIEW_OPS                                                                                                                 \
    .mkdir = read_only_mkdir, .create = read_only_create, .unlink = read_only_remove, .rmdir = read_only_remove,                           \
    .setattr = read_only_setattr, .other_change_error = EROFS

/* ---- names ---- */

/* Returns the op for a lookup, or NULL if it has replied already: with an error, or with the root of a view. */
struct op *lookup_begin(fuse_req_t req, fuse_ino_t parent, const char *name);
void tree_lookup(struct op *op, const char *name);
void tree_mkdir(struct op *op, const char *name, mode_t mode);
void tree_create(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode);
/* Creates a file that is attached to the lease, or attaches the existing file. */
void tree_create_with_lease(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode, int64_t lease);
void tree_unlink(struct op *op, const char *name);
void tree_rmdir(struct op *op, const char *name);
void fs_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev);
void fs_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char *name);
void fs_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name);
void fs_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t newparent, const char *newname, unsigned int flags);

/* ---- files ---- */

enum group_source {
    GROUP_OF_CALLER,
    GROUP_OF_DIRECTORY,
    GROUP_DEFAULT, /* a setgid directory has no stored group, so the new file gets none either */
};

/* op->own of an open, create, mknod, mkdir or symlink. */
struct opening {
    struct fuse_file_info fi;
    bool wants_handle;     /* the request is a create */
    bool made;             /* the create has made the file */
    bool is_creator;       /* the create has made the file as a pending one */
    uint64_t checked_ino;  /* of an open: the inode whose modes the kernel has checked */
    bool is_staged;        /* the new file is to be staged (staging.h) */
    mode_t mode;           /* of the new file, with its type */
    struct blob *target;   /* of a new symbolic link; holds a reference */
    int64_t lease;         /* to attach the new file to, or 0 */
    int64_t marker_rev;    /* when creating %empty: the create revision of the directory marker that becomes the file, or 0 */
    uint64_t marker_id;    /* the ID that this file gets (attributes.h) */
    struct ino *seat;      /* the kernel's inode if the name leads to another one by now; held; may be NULL */
    bool may_be_retry;     /* an open of the key by this process ID had got ESTALE when the request arrived */
    bool has_no_path;      /* the kernel has repeated the open without a lookup, as for a bind mount or /proc/PID/fd */
    bool has_tested_store; /* the store has just shown that it takes writes (emptying.h) */
    int64_t needed_rev;    /* with a seat: the file's revision when the open was first ready to reply */
    /* inheritance.h */
    enum group_source group_source;
    gid_t directory_gid;
    op_go_fn after_inheritance;
};

/* Returns whether an open with these flags can change the file. O_RDONLY | O_TRUNC does. */
static inline bool opening_changes(int flags)
{
    return (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC);
}

/* Replies with a handle of op->ino. just_read: this op has fetched the inode's state itself. */
void op_open(struct op *op, bool just_read);
/* Serves a close(2) of one descriptor: commits the handle's buffered writes and replies. */
void fh_flush(fuse_req_t req, struct fuse_file_info *fi);
/* Moves a reader with direct I/O to the newest revision that its inode has. */
void fh_take_newest(struct fh *fh);
/* Frees a handle after its last descriptor was closed. */
void fh_close(struct fs *fs, struct fh *fh);
/* Frees all file and directory handles at the unmount. */
void fs_close_handles(struct fs *fs);
/* Removes the file that op->fh created if its content was too large to commit and it is unchanged. Then replies with error. */
void op_unmake_file(struct op *op, int error);
void tree_open(struct op *op, const struct fuse_file_info *fi);
/* Reports the handle as ready for reading and writing. */
void tree_poll(fuse_req_t req, struct fh *fh, struct fuse_pollhandle *poller);
void fs_fsync(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi);
void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/* ---- attributes ---- */

void tree_getattr(struct op *op);
void tree_setattr(struct op *op, const struct stat *attr, int to_set, struct fh *fh);
void tree_readlink(struct op *op);
void fs_statfs(fuse_req_t req, fuse_ino_t ino);
void fs_forget(fuse_req_t req, fuse_ino_t ino, uint64_t count);
void fs_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets);
void fs_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name, const char *value, size_t size, int flags);
void fs_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name, size_t size);
void fs_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void fs_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);

/* ---- directories ---- */

void tree_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi);
/* Opens a listing of the keys below the directory i. If escape is not NULL, it appends the name to show for each name of the tree. */
void tree_open_listing(fuse_req_t req, struct ino *i, struct fuse_file_info *fi, void (*escape)(struct slice name, struct buf *out));
void fs_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync, struct fuse_file_info *fi);

#endif
