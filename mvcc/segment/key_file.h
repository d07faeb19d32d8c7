/* SPDX-License-Identifier: Apache-2.0 */
/* The side file of a segment (doc/format-segment.md): its keys in order, without values. A start reads these and not the records. */
#ifndef MVCC_SEGMENT_KEY_FILE_H
#define MVCC_SEGMENT_KEY_FILE_H

#include "common/buf.h"
#include "mvcc/segment/segment.h"

/* One in the making: zeroed, then a row for each record, then written. */
struct key_file {
    struct buf bytes;
    uint64_t count;
};

void key_file_add(struct key_file *s, const struct mvcc_kv *kv, int64_t sub, bool tombstone);
/* False: errno says why. Frees the memory in any case. */
bool key_file_write(struct key_file *s, const char *path, uint64_t sequence, bool no_sync);
void key_file_fini(struct key_file *s);

/*
 * False: it is not there, damaged, of another segment, or lacks what with_numbers asks for (those of releases before 0.2.0 do). Nothing was
 * called then.
 */
bool key_file_read(const char *path, const struct segment_meta *meta, bool with_numbers, segment_key_fn key_fn, void *arg);

#endif
