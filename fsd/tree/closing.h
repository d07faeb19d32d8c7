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

/* Returns true if op has to wait for an earlier closing commit that affects op->ino. go(op) is then called later, and checks again. */
bool closing_delays(struct op *op, op_go_fn go);

/* Returns until when a call on i has to wait, or 0. call is NULL for a request that has no op yet. */
int64_t closing_wait_until_ns(const struct fs *fs, const struct ino *i, const struct op *call);

#endif
