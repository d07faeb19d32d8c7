/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file of a kept tree (kept_tree.h), written from a thread of its own: nothing waits for its disk. What is written anew stands beside the file until
 * it is whole. What goes wrong is logged once, and ends the writing until the next one that begins anew.
 */
#ifndef FSD_CACHE_KEEP_FILE_H
#define FSD_CACHE_KEEP_FILE_H

#include <stdint.h>

#include "common/buf.h"
#include "common/error.h"

struct offline_file;

/* Makes the directory, if there is none. Only one can have it: ST_BUSY. */
enum status offline_file_open(const char *dir, struct offline_file **ret_file, struct error *ret_error) MUST_CHECK;
/* Its content, and when it was last true, in nanoseconds since 1970; 0: there is none. */
int64_t offline_file_read(const struct offline_file *f, struct buf *out);

/* Begin anew; more of it, whose bytes are taken away; all of it is there; it was true at that time. */
void offline_file_begin(struct offline_file *f);
void offline_file_append(struct offline_file *f, struct buf *bytes);
void offline_file_finish(struct offline_file *f);
void offline_file_touch(struct offline_file *f, int64_t true_ns);
/* Has the thread yet to finish something that it was given? */
bool offline_file_is_busy(const struct offline_file *f);
/* Nothing of it stays. */
void offline_file_remove(struct offline_file *f);
/* When all that was given to it is on the disk. NULL is fine. */
void offline_file_close(struct offline_file *f);

#endif
