/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a new bbolt file (bolt_format.h) from keys in ascending order, one bucket after the other. It builds each tree from the leaves
 * up, so it holds only a few nodes per level in memory. The pages are full, and the file has no free pages.
 */
#ifndef RAFTD_CONVERT_ETCD_BOLT_WRITER_H
#define RAFTD_CONVERT_ETCD_BOLT_WRITER_H

#include "common/invariant.h"
#include "common/slice.h"

#define BOLT_WRITER_PAGE_BYTES 4096u
#define BOLT_WRITER_BUCKETS_MAX 16u

struct bolt_writer;

/* fd is an empty regular file, open for reading and writing. It stays the caller's. */
struct bolt_writer *bolt_writer_new(int fd);
void bolt_writer_free(struct bolt_writer *w);

/* Ends the current bucket and starts another, in any order of names. The name must outlive the writer. */
void bolt_writer_begin_bucket(struct bolt_writer *w, const char *name);
/* Adds an element to the current bucket. The key must not be empty, and must be greater than the previous one. */
void bolt_writer_put(struct bolt_writer *w, struct slice key, struct slice value);
/* Returns the errno of the first failed write, or 0. After a failure, nothing more is written. */
int bolt_writer_error(const struct bolt_writer *w);
/* Completes the file and appends its SHA-256, as etcd's Snapshot call does. Does not sync. Returns an errno or 0. */
int bolt_writer_finish(struct bolt_writer *w) MUST_CHECK;

#endif
