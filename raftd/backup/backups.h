/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Backups that a member makes by itself (--backup-dir): what Maintenance.Snapshot gives to clients, into files (backup_files.h). The node makes
 * them in steps on the loop, and a thread of their own writes them: a disk that hangs holds up nothing but the next one.
 *
 * Whoever looks at this member's status is told when the last one failed, or is older than two intervals. A member that knows no leader makes
 * none: it may be behind, and nobody can tell by how much.
 */
#ifndef RAFTD_BACKUP_BACKUPS_H
#define RAFTD_BACKUP_BACKUPS_H

#include "common/buf.h"
#include "common/scheduler.h"
#include "raftd/api/api.h"
#include "raftd/backup/backup_files.h"
#include "raftd/worker/storage_thread.h"

struct backups {
    struct loop *loop; /* the caller's, as are: */
    struct node *node;
    struct api *api;
    int64_t interval_ns;
    struct backup_files files; /* the thread's, while it has a job */

    /* private */
    struct storage_thread *thread; /* NULL: there are none to be made */
    struct loop_timer tick;
    struct task step;
    struct backup *backup; /* under way; NULL: none is */
    struct buf bytes;      /* the thread's, while it has a job */
    bool is_first, is_last, has_job;
    int64_t job_ns;                        /* when that one was submitted, by the loop's clock */
    int64_t newest_ns, tried_ns, begun_ns; /* wall clock: of the last one that is whole, of the last try, of this process */
    bool is_late;
    char complaint[300]; /* what the api shows; empty: nothing is wrong */
};

void backups_start(struct backups *b);
/* Before the node ends. */
void backups_stop(struct backups *b);
/* Waits for the disk. A zeroed one is fine, for both. */
void backups_close(struct backups *b);

#endif
