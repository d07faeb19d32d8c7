/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Locks that hold across the cluster: flock(2) and fcntl(2). Who asks for one has a key in the line of its file (line.h); whoever came before
 * him and does not go together with him is waited for. The keys belong to a lease of the mount, its session. If the node dies, they go with that.
 *
 * A lock is granted when this mount has heard all that was committed before, and has told the kernel. While it is held, its holder's writes are
 * fenced (fsd/client/fence.h).
 *
 * A shared lock needs only read permission on raftd (raftd/state/auth/shared_locks.h). offline.c grants it while the offline cache is shown.
 *
 * A lock outlives its handle until its key is gone for certain: the session goes on, and with it a key that nobody removes would keep all others
 * waiting.
 */
#ifndef FSD_LOCKS_LOCKS_H
#define FSD_LOCKS_LOCKS_H

#include "fsd/client/op.h"

#define SESSION_TTL_S 10 /* of a node that dies, so long do others wait for its locks */

struct lock;
struct locks; /* of a mount */

void fs_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int op);
void fs_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock);
void fs_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep);

/* A process closes a descriptor, and loses its locks on that file. True: it has some, and this goes on with fh_flush when others can have them. */
bool locks_close(fuse_req_t req, const struct fuse_file_info *fi);
/* Nobody has this handle any more, nor the locks that were asked for through it. */
void locks_drop_handle(struct fs *fs, const struct fh *fh);

void locks_start(struct fs *fs);
void locks_end(struct fs *fs); /* all are left, by ops that the mount's end waits for */
void locks_stop(struct fs *fs);

#endif
