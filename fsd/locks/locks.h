/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Cluster-wide flock(2) and fcntl(2) locks. Each request creates a key in the file's wait queue (fskeys/wait_queue.h) and waits for the
 * earlier entries that conflict with it. The keys are attached to the mount's session, a lease, so they expire if the node dies.
 *
 * A lock is granted only after the mount has received all earlier commits and has invalidated the kernel's cache for them. While the
 * lock is held, the holder's writes are fenced (fsd/client/fence.h).
 *
 * A shared lock needs only read permission on raftd (raftd/state/auth/shared_locks.h). offline.c grants it while the mount serves from
 * the offline cache.
 *
 * A blocking request does not fail while the store is unavailable. It is repeated with the same key, so it never has two queue entries.
 *
 * A lock outlives its file handle until its key is known to be deleted. The session continues, so a leftover key would block all other
 * waiters.
 */
#ifndef FSD_LOCKS_LOCKS_H
#define FSD_LOCKS_LOCKS_H

#include "fsd/client/op.h"

#define SESSION_TTL_S 10 /* how long other nodes wait for the locks of a dead node */

struct lock;
struct locks; /* of a mount */

void fs_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op);
void fs_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock);
void fs_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep);

/*
 * Releases the process's locks on a file when it closes a descriptor. Returns false if it has none. Otherwise calls fh_flush() once
 * the locks are released.
 */
bool locks_close(fuse_req_t req, const struct fuse_file_info *fi);
/* Releases the locks that were requested through a handle that is being closed. */
void locks_drop_handle(struct fs *fs, const struct fh *fh);

void locks_start(struct fs *fs);
void locks_release_all(struct fs *fs); /* starts to release all locks; unmounting waits for those ops */
void locks_stop(struct fs *fs);

/* Compares the locks with the store whenever the history is checked (fsd/client/history.h). */
extern const struct subscriber locks_subscriber;

#endif
