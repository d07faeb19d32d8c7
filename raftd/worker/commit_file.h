/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file member/commit, which holds the node's commit mark (raftd/node/node.h). It is overwritten in place and never synced: it outlives
 * the process, but not always a power failure. No acknowledged write depends on it, so errors are logged and the member continues.
 * It has its own thread, so that a write neither blocks the loop nor waits for a sync.
 *
 *     8 magic "RFTCOMIT", 4 format, 4 CRC-32C of what follows, 8 incarnation of the data directory, 8 index, 8 term,
 *     8 flags (1: is_only_voter); little-endian
 */
#ifndef RAFTD_WORKER_COMMIT_FILE_H
#define RAFTD_WORKER_COMMIT_FILE_H

#include "raftd/datadir/data_dir.h"
#include "raftd/node/node.h"
#include "raftd/worker/storage_thread.h"

struct commit_file {
    const struct data_dir *dir;
    void (*written_fn)(void *arg); /* on the loop, also after an error */
    void *arg;
    /* private */
    struct storage_thread *thread;
    int fd; /* used by the thread; -1 until the first write */
    bool is_failing;
};

/* Returns the stored mark. Its index is 0 if the file is missing or invalid. Blocks. */
struct commit_mark commit_file_read(const struct data_dir *dir);

/* Starts the thread. The caller sets the public fields and zeroes the others. */
void commit_file_start(struct commit_file *f, struct loop *l);
void commit_file_write(struct commit_file *f, const struct commit_mark *mark);
/* Waits for a write in progress; written_fn is not called any more. Does nothing if the thread was not started. */
void commit_file_stop(struct commit_file *f);

#endif
