/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An emptying is a truncation by open(2) that no write follows. It is committed after close(2) has returned (closing.h), so no call can
 * report its failure. While the mount has a reason to expect that failure, an open that would discard content first tests whether the
 * store takes a write.
 *
 * A failed emptying is never repeated: its command, such as `curl URL >list`, may have written nothing because of the same outage.
 */
#ifndef FSD_TREE_EMPTYING_H
#define FSD_TREE_EMPTYING_H

#include "fsd/client/op.h"

/* Returns true if the open of op->ino has to wait for that test. It then fails op, or calls go(op), which checks again. */
bool emptying_delays_open(struct op *op, op_go_fn go);
/* Returns whether a write needs that test before it is buffered. Its failure would be as silent: a shell ignores the error of close(2). */
bool emptying_doubts_buffering(const struct fs *fs, const struct fh *fh, off_t offset);
/* Runs the test for a write through op->fh. It fails op, or calls go(op). */
void emptying_test_for_write(struct op *op, op_go_fn go);

#endif
