/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replies to the OPEN of any file, in any view, once the kernel's size of the inode covers the handle's content (fsd/inode/page_reads.h).
 *
 * The reply itself cannot carry a size, but storing a byte in the kernel's cache extends the file. That waits for the lock of a page,
 * which a READ may hold, so a thread does it. It is not the thread of the invalidations, because that one also waits for directories.
 */
#ifndef FSD_TREE_OPEN_REPLY_H
#define FSD_TREE_OPEN_REPLY_H

#include "fsd/client/op.h"

struct open_replies {
    struct notifier *notifier;
    struct loop_wake *wake;
    TAILQ_HEAD(, open_reply) waiting; /* for the thread, in its order */
};

void open_replies_start(struct fs *fs);
/* Fails the opens that wait. Call it before the handles are closed. */
void open_replies_abort(struct fs *fs);
/* Joins the thread. Close the FUSE connection first. */
void open_replies_stop(struct fs *fs);

/* Replies with the handle fi->fh, now or later, and ends op. */
void open_reply(struct op *op, const struct fuse_file_info *fi);

#endif
