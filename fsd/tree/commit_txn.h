/* SPDX-License-Identifier: Apache-2.0 */
/* Open files: from a handle, and what was written to it, to the store. */
#ifndef FSD_TREE_COMMIT_TXN_H
#define FSD_TREE_COMMIT_TXN_H

#include <fcntl.h>

#include "fsd/client/op.h"

/* op->own of open(2) and create(2). */
struct opening {
    struct fuse_file_info fi;
    bool wants_handle;   /* a create */
    bool made;           /* ... that made the file */
    mode_t mode;         /* of what is to be made, with its type */
    struct blob *target; /* of a symbolic link to be made; counted */
    int64_t lease;       /* that what is made goes with; 0: none */
    int64_t marker_rev;  /* making %empty: the create revision of the directory marker that becomes the file; 0: there is none */
    struct ino *seat;    /* the kernel's inode, where the name leads to another one by now; held; may be NULL */
};
/* Also O_RDONLY | O_TRUNC: it changes the file. */
static inline bool opening_changes(int flags)
{
    return (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC);
}
/* Answer with a handle of op->ino. just_read: its state is an answer to this very op. */
void op_open(struct op *op, bool just_read);
/* A close(2) of one of its descriptors: what it held is committed. Answers. */
void fh_flush(fuse_req_t req, struct fuse_file_info *fi);
/* Nobody has this handle any more. */
void fh_close(struct fs *fs, struct fh *fh);
void fs_close_handles(struct fs *fs); /* the mount ends */

/* If op->fh has made its file in vain, that goes, unless somebody else has changed it. Then the request is answered with error. */
void op_unmake_file(struct op *op, int error);

/* publish.c: from what was written to the store */
/*
 * Commit what is held of op->file, its truncation, its creation, whatever is due; done(op, error). op->fh: on whose behalf, may be
 * NULL; op->ino: through which inode, may be NULL if there are handles.
 */
void publish(struct op *op, void (*done)(struct op *op, int error));
/* After that, give it a new size. */
void publish_resize(struct op *op, uint64_t size, void (*done)(struct op *op, int error));

/* commit_timer.c: what handles hold is committed without a call that asks for it */
void hold_init(struct fs *fs);
void hold_watch(struct fs *fs); /* something is held: HOLD_NS from now at the latest */
void hold_end(struct fs *fs);   /* the mount ends: all of it, and wait */

#endif
