/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetches the values of files in a listed directory. A read of one file also fetches some of the uncached files after it. The first
 * request fetches one file, the next two, then four, so reading a single file costs nothing extra. Link targets are short, so
 * reading one fetches the maximum number of other targets at once, and no regular files.
 *
 * In a tree of small directories, that slow start would never end. So each prefetched file that a process opens earns it a credit of
 * twice that file's bytes, which its next request may fetch in any directory. Only the last process that has earned credit keeps it.
 */
#ifndef FSD_CACHE_READAHEAD_H
#define FSD_CACHE_READAHEAD_H

#include "fsd/client/op.h"

#define READAHEAD_FILES_MAX 64u               /* per request */
#define READAHEAD_FILE_BYTES (16u << 10)      /* larger files are not read ahead, if their size is known */
#define READAHEAD_RESPONSE_BYTES (512u << 10) /* after a larger response, fewer files are requested */

/*
 * Appends the prefetch ranges to op->request, a transaction that reads the file with this key. Only the plain tree and past
 * revisions are prefetched.
 */
void readahead_request(struct op *op, const struct view *view, struct slice key);
/* Caches the prefetched files, from response index `first` on, at op->rev. Holds those of the plain tree for their lookups. */
void readahead_apply(struct op *op, const struct view *view, struct slice key, const Etcdserverpb__TxnResponse *r, size_t first);
/* Records that the caller opens op->ino. */
void readahead_note_open(struct op *op);
/* Takes over the caller's hold on i, and releases the inode that has been held longest. */
void readahead_hold(struct fs *fs, struct ino *i);
void readahead_release(struct fs *fs);

#endif
