/* SPDX-License-Identifier: Apache-2.0 */
/* Commits the buffered writes of a file as one transaction. */
#ifndef FSD_TREE_COMMIT_TXN_H
#define FSD_TREE_COMMIT_TXN_H

#include "fsd/client/op.h"

/*
 * Commits the pending creation, truncation and writes of op->file, then calls done. op->fh is the requesting handle, or NULL. op->ino
 * may be NULL if the file has handles.
 */
void publish(struct op *op, void (*done)(struct op *op, int error));
/* Commits like publish(), which keeps acknowledged writes through an outage of the store. This one gives them up. */
void publish_last(struct op *op, void (*done)(struct op *op, int error));
/* Commits like publish(), then sets the file's size. */
void publish_resize(struct op *op, uint64_t size, void (*done)(struct op *op, int error));

/* The timer that commits buffered writes (commit_timer.c). */
void commit_timer_init(struct fs *fs);
void commit_timer_start(struct fs *fs); /* call after buffering a write; it is committed within HOLD_NS */
void commit_timer_flush(struct fs *fs); /* commits all buffered writes and waits for all ops */

#endif
