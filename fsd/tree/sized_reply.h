/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replies that wait until the kernel's size of an inode covers the content of a handle (fsd/inode/page_reads.h), in any view.
 *
 * The reply to an open cannot carry a size, and the kernel may ignore that of a getattr. But storing a byte in the kernel's cache extends
 * the file. That waits for the lock of a page, which a READ may hold, so a thread does it. It is not the thread of the invalidations,
 * because that one also waits for directories.
 */
#ifndef FSD_TREE_SIZED_REPLY_H
#define FSD_TREE_SIZED_REPLY_H

#include "fsd/client/op.h"

struct sized_replies {
    struct notifier *notifier;
    struct loop_wake *wake;
    TAILQ_HEAD(sized_reply_list, sized_reply) waiting; /* for the thread, in its order */
    struct sized_reply_list blocked;                   /* by other handles (page_cache_blocked_until) */
    struct loop_timer unblock;
};

void sized_replies_start(struct fs *fs);
/* Checks the blocked opens again, from the event loop. */
void sized_replies_resume(struct fs *fs);
/* Fails the calls that wait. Call it before the handles are closed. */
void sized_replies_abort(struct fs *fs);
/* Joins the thread. Close the FUSE connection first. */
void sized_replies_stop(struct fs *fs);

/* Replies with the handle fi->fh, now or later, and ends op. */
void sized_reply_open(struct op *op, const struct fuse_file_info *fi);
/*
 * Replies later to a getattr, and ends op, if it has to wait for an extension: for `grown`, which is the caller's handle that has moved to a
 * larger revision or NULL, or for another reader of the same pin. Otherwise returns false, without a reply.
 */
bool sized_reply_attr(struct op *op, const struct fh *grown, const struct stat *attr);
/*
 * Replies later to a getattr of a file that has grown under its cached readers, with the new size, and ends op. The caller may map that
 * many bytes, even if the kernel ignores the reply. Returns false, without a reply, if the kernel has the size already.
 */
bool sized_reply_append(struct op *op, const struct stat *attr);

#endif
