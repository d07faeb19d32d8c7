/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes the file of the offline cache (offline_tree.h) on its own thread, so that the mount never waits for the disk. A rewrite goes to
 * a temporary file, which replaces the old one when it is complete. An error stops all writing until the next rewrite.
 */
#ifndef FSD_OFFLINE_OFFLINE_FILE_H
#define FSD_OFFLINE_OFFLINE_FILE_H

#include <stdint.h>

#include "common/buf.h"
#include "common/error.h"

struct offline_file;

/* Creates the directory if necessary and locks it. ST_BUSY: another mount uses it. */
enum status offline_file_open(const char *dir, struct offline_file **ret_file, struct error *ret_error) MUST_CHECK;
/* Reads the file. Returns when it was last known to be current, in nanoseconds since the Unix epoch, or 0 if there is no file. */
int64_t offline_file_read(const struct offline_file *f, struct buf *out);

/*
 * Queue a job, in this order: start a rewrite; append bytes, taking over the buffer; sync the rewritten file and rename it into place;
 * sync, and record when the contents were last known to be current. An append does not change that time.
 */
void offline_file_begin(struct offline_file *f, int64_t valid_ns);
void offline_file_append(struct offline_file *f, struct buf *bytes);
void offline_file_finish(struct offline_file *f);
void offline_file_touch(struct offline_file *f, int64_t valid_ns);
/* Returns whether jobs are queued or running. */
bool offline_file_is_busy(const struct offline_file *f);
/* Returns the errno of the last failure, or 0 if a rewrite has succeeded since. */
int offline_file_error(const struct offline_file *f);
/* Queues the removal of the file and of an unfinished rewrite. */
void offline_file_remove(struct offline_file *f);
/* Waits until all jobs are done and synced. Accepts NULL. */
void offline_file_close(struct offline_file *f);

#endif
