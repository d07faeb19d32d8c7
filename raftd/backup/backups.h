/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Periodic backups (--backup-dir): writes the stream of Maintenance.Snapshot to files (backup_files.h). A background task produces the
 * stream in batches, and a dedicated thread writes them and reads the file back, so a backup disk that hangs delays only backups.
 *
 * The member's status shows a warning if the last backup failed or is older than two intervals. A member without a quorum makes no
 * backup, because its data may be arbitrarily stale.
 */
#ifndef RAFTD_BACKUP_BACKUPS_H
#define RAFTD_BACKUP_BACKUPS_H

#include "common/buf.h"
#include "common/scheduler.h"
#include "raftd/api/api.h"
#include "raftd/backup/backup_files.h"
#include "raftd/worker/storage_thread.h"

struct backups {
    struct loop *loop; /* the public fields are set by the caller */
    struct node *node;
    struct api *api;
    int64_t interval_ns;
    struct backup_files files; /* owned by the thread while has_job is set */

    /* private */
    struct storage_thread *thread; /* NULL: backups are disabled */
    struct loop_timer tick;
    struct task step;
    struct backup *backup; /* NULL: no backup is in progress */
    struct buf bytes;      /* the current batch; owned by the thread while has_job is set */
    bool is_first, is_last, has_job;
    _Atomic bool is_aborted;                   /* ends the thread's read-back */
    _Atomic int64_t job_ns;                    /* monotonic: when the job was submitted, or last read a frame back */
    int64_t newest_ns, attempt_ns, started_ns; /* wall clock: newest complete backup, last attempt, backups_start */
    bool is_overdue;
    char warning[300]; /* shown in the status; empty: no problem */
};

void backups_start(struct backups *b);
/* Aborts the current backup. Call it before the node is freed. Does nothing if backups were not started. */
void backups_stop(struct backups *b);
/* Waits for the thread, and removes a partial file. Does nothing if backups were not started. */
void backups_close(struct backups *b);

#endif
