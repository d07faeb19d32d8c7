/* SPDX-License-Identifier: Apache-2.0 */
/* The key file of an unpacked segment (doc/formats/segment.md) lists its keys in order. Startup reads it instead of the records. */
#ifndef MVCC_SEGMENT_KEY_FILE_H
#define MVCC_SEGMENT_KEY_FILE_H

#include "mvcc/segment/segment.h"

/*
 * Calls key_fn for each key. Returns false, without any call, if the file is missing, corrupt or belongs to another segment, or if
 * with_numbers is set and the file is from release 0.1.0, which stored no versions.
 */
bool key_file_read(const char *path, const struct segment_meta *meta, bool with_numbers, segment_key_fn key_fn, void *arg);

#endif
