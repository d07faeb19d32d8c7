/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Closing commits: commits that begin when a handle is released, such as the truncation of `: > f`. The kernel sends RELEASE in the
 * background, so close(2) returns before the commit. However, the kernel queues RELEASE before close(2) returns. Later calls on this mount
 * therefore find the closing commit in progress, and a call that could observe its result waits for it.
 */
#ifndef FSD_TREE_CLOSING_H
#define FSD_TREE_CLOSING_H

#include "common/clock.h"
#include "fsd/client/op.h"

/* Calls wait until this long after the release. Without a quorum they then get the last committed content. */
#define CLOSING_WAIT_NS_MAX (NS_PER_S / 2)

/* Marks op as the closing commit of op->file. Without a file it may change any key, as the revocation of a lease does. */
void closing_begin(struct op *op);
/* Resumes the calls that wait for op. Does nothing if op is not a closing commit. */
void closing_end(struct op *op);

/* Returns true if op has to wait for an earlier closing commit that affects op->ino. go(op) is then called later, and checks again. */
bool closing_delays(struct op *op, op_go_fn go);

/* Request handlers that wait for closing commits, and then call the fs_ handler of the same name. */
void closing_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void closing_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);
void closing_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size);
void closing_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi);

#endif
