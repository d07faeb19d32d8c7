/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Generates inotify events for remote changes (-o inotify). The kernel reports only local system calls, so a thread (replay_thread.h)
 * repeats each remote change on the mount. This module intercepts the thread's requests and replies without changing the store.
 *
 * The kernel has already reported changes made through this mount. Their revisions are known only from the store's responses, so a
 * replay waits for the writes that were in flight when its event arrived. It also waits for pending invalidations, so that a process
 * that receives the inotify event reads the new state.
 *
 * Only inodes that the kernel knows can be watched; changes elsewhere are not replayed.
 */
#ifndef FSD_INOTIFY_REPLAY_H
#define FSD_INOTIFY_REPLAY_H

#include "fsd/client/op.h"
#include "fsd/client/subscriber.h"

#define REPLAY_QUEUE_MAX 65536u /* queue limit; further changes are dropped with a warning */

/* Wraps the handlers in ops, so that requests from the replay thread are intercepted. */
void replay_wrap(struct fuse_lowlevel_ops *ops);

/* Takes ownership of path, the absolute mount point, which must have been resolved before mounting. */
void replay_start(struct fs *fs, char *path);
/* Stops replaying. Close the FUSE connection first. */
void replay_stop(struct fs *fs);

/* Returns whether a change is queued or being replayed. Always false without -o inotify. */
bool replay_is_busy(const struct fs *fs);

/* Queues remote changes for replay. It must precede cache_subscriber, because it needs the inodes as they were before the events. */
extern const struct subscriber inotify_subscriber;

#endif
