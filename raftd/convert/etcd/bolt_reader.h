/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the buckets of an untrusted bbolt file (bolt_format.h) in key order. Every page ID, offset and length is checked before it is
 * used, and a walk reads each page at most once. A walk holds one node per level of the tree, and one bit per page of the file.
 *
 * Functions fail with ST_CORRUPT, ST_IO, or ST_BAD_ARGUMENT (valid but not supported). Their messages do not name the file.
 */
#ifndef RAFTD_CONVERT_ETCD_BOLT_READER_H
#define RAFTD_CONVERT_ETCD_BOLT_READER_H

#include "common/error.h"
#include "common/slice.h"

#define BOLT_PAGE_BYTES_MIN 512u
#define BOLT_PAGE_BYTES_MAX 65536u
#define BOLT_BRANCH_BYTES_MAX (1u << 20)
#define BOLT_LEAF_BYTES_MAX (128u << 20) /* bbolt keeps up to five values in one leaf, however large they are */

/* Needs no cleanup. */
struct bolt_reader {
    int fd; /* the caller's */
    uint32_t page_bytes;
    uint64_t page_count, root_page;
    uint64_t bytes_read; /* by all walks, for showing progress */
};

/* Receives one element; its bytes are valid during the call. Any result but ST_OK ends the walk. */
typedef enum status (*bolt_element_fn)(void *arg, struct slice key, struct slice value, struct error *ret_error);

/* Returns whether the file starts with bbolt's magic number. Does not move the file offset, and returns false for a pipe. */
bool bolt_has_magic(int fd);
/* Verifies both meta pages, and that the first `bytes` of the file hold all pages. */
enum status bolt_reader_init(struct bolt_reader *r, int fd, uint64_t bytes, struct error *ret_error) MUST_CHECK;
/* Calls element_fn for each element of a top-level bucket. Fails with ST_NOT_FOUND if there is no such bucket. */
enum status bolt_reader_walk(struct bolt_reader *r, const char *bucket, bolt_element_fn element_fn, void *arg,
                             struct error *ret_error) MUST_CHECK;
/* Reads exactly len bytes of the file. */
enum status bolt_read_at(int fd, uint64_t offset, void *ret_bytes, size_t len, struct error *ret_error) MUST_CHECK;

#endif
