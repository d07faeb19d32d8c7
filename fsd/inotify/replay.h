/* SPDX-License-Identifier: Apache-2.0 */
/*
 * -o inotify: the kernel tells inotify of what processes of this node do, and of nothing else. So what others did to files is done once more, on the
 * mount itself, by a thread (replay_thread.h) whose calls are answered here and change nothing: no call of that thread that changes something gets any further.
 *
 * What was done through this mount is told by the kernel already. Its revisions are known once the store has answered, so a change waits for the answers
 * that were awaited when it was heard. It also waits until the kernel was told to forget what it had: whoever hears of it can read it.
 *
 * Only directories that the kernel knows can be watched; of others nothing is replayed.
 */
#ifndef FSD_INOTIFY_REPLAY_H
#define FSD_INOTIFY_REPLAY_H

#include "fsd/client/op.h"
#include "fsd/client/subscriber.h"

#define REPLAY_QUEUE_MAX 65536u /* that wait; beyond, changes are left out, and the log says so */

/* The calls of a mount that replays: those of the thread are answered here, the others as before. */
void replay_wrap(struct fuse_lowlevel_ops *ops);

/* path: absolute, and asked for before the mount was there; taken. */
void replay_start(struct fs *fs, char *path);
/* When the connection to the kernel is gone. */
void replay_stop(struct fs *fs);

/* Returns whether a change is queued or being replayed. Always false without -o inotify. */
bool replay_is_busy(const struct fs *fs);

/* Queues remote changes for replay. It must precede cache_subscriber, because it needs the inodes as they were before the events. */
extern const struct subscriber inotify_subscriber;

#endif
