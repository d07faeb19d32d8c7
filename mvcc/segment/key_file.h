/* SPDX-License-Identifier: Apache-2.0 */
/* The key file of an unpacked segment (doc/formats/segment.md) lists its keys in order. Startup reads it instead of the records. */
#ifndef MVCC_SEGMENT_KEY_FILE_H
#define MVCC_SEGMENT_KEY_FILE_H

#include "common/buf.h"
#include "mvcc/segment/segment.h"

/* Builds a key file: start with a zeroed struct, add each record, then write it. */
struct key_file {
    struct buf bytes;
    uint64_t count;
};

void key_file_add(struct key_file *s, const struct mvcc_kv *kv, int64_t sub, bool tombstone);
/* Returns false and sets errno on failure. Frees the memory in any case. */
bool key_file_write(struct key_file *s, const char *path, uint64_t sequence, bool no_sync);
void key_file_fini(struct key_file *s);

/*
 * Calls key_fn for each key. Returns false, without any call, if the file is missing, corrupt or belongs to another segment, or if
 * with_numbers is set and the file is from release 0.1.0, which stored no versions.
 */
bool key_file_read(const char *path, const struct segment_meta *meta, bool with_numbers, segment_key_fn key_fn, void *arg);

#endif
