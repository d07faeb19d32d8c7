/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the watch events that replace a file without saying so: all on etcd, and on raftd those that take the file's ID away, as an
 * automatic rollback does. The event of the attribute key comes too late, because open descriptors have got the new content by then.
 *
 * That content may be private. So where modes are enforced and a user other than root has the file open, the watch waits for one read of
 * the attribute key at the event's revision. If the read fails, the watch restarts and repeats the event.
 */
#ifndef FSD_CLIENT_FILE_IDS_H
#define FSD_CLIENT_FILE_IDS_H

#include "fsd/fs.h"
#include "proto/rpc.pb-c.h"

#define FILE_ID_READS_MAX 128u /* at a time */

struct file_ids {
    struct fs *fs;
    struct loop_task *on_read; /* is queued when the last running read ends */
    unsigned running;
    LIST_HEAD(, file_id_read) reads;
};

/* Gives the event another file ID if it replaces an open file, or starts the read that tells. Call it again when no read is running. */
void file_ids_complete(struct file_ids *ids, Mvccpb__Event *e);
/* Frees or cancels the reads for revisions up to rev. */
void file_ids_release(struct file_ids *ids, int64_t rev);

#endif
