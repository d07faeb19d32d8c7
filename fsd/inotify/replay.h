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

#define REPLAYS_MAX 65536u /* that wait; beyond, changes are left out, and the log says so */

/* The calls of a mount that replays: those of the thread are answered here, the others as before. */
void replay_wrap(struct fuse_lowlevel_ops *ops);

/* path: absolute, and asked for before the mount was there; taken. */
void replay_start(struct fs *fs, char *path);
/* When the connection to the kernel is gone. */
void replay_stop(struct fs *fs);

/* All of these do nothing in a mount that does not replay. */

/* The mount hears of these, and is about to take them in. is_cut: of the last one's revision more will come. */
void replay_hear(struct fs *fs, Mvccpb__Event **events, size_t count, bool is_cut);
/* The watch goes on where all before was heard: what came in part comes again. */
void replay_hear_again(struct fs *fs);
/* These forward to the functions of the same names in rescan.h, which find the changes that the watch has missed. */
void replay_on_gap(struct fs *fs, bool is_restored);
void replay_on_watch(struct fs *fs);
void replay_on_offline_read(struct fs *fs);
/* Is a change waiting to be replayed, or being replayed? */
bool replay_is_busy(const struct fs *fs);
/* A call is about to change the store; it was answered, and has made this revision (0: none). */
void replay_note_change(struct op *op);
void replay_note_own(struct op *op, int64_t rev);

#endif
