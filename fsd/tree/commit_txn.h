/* SPDX-License-Identifier: Apache-2.0 */
/* Commits the buffered writes of a file as one transaction. */
#ifndef FSD_TREE_COMMIT_TXN_H
#define FSD_TREE_COMMIT_TXN_H

#include "fsd/client/op.h"

/*
 * Commit what is held of op->file, its truncation, its creation, whatever is due; done(op, error). op->fh: on whose behalf, may be
 * NULL; op->ino: through which inode, may be NULL if there are handles.
 */
void publish(struct op *op, void (*done)(struct op *op, int error));
/* After that, give it a new size. */
void publish_resize(struct op *op, uint64_t size, void (*done)(struct op *op, int error));

/* commit_timer.c: what handles hold is committed without a call that asks for it */
void commit_timer_init(struct fs *fs);
void commit_timer_start(struct fs *fs); /* something is held: HOLD_NS from now at the latest */
void commit_timer_flush(struct fs *fs);   /* the mount ends: all of it, and wait */

#endif
