/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The disk space that a member keeps free for the next log files and store segments; raftd/node/disk/space.c enforces it. On a small
 * disk the files are smaller, so that most of the disk remains usable.
 */
#ifndef RAFTD_DATADIR_DISK_RESERVE_H
#define RAFTD_DATADIR_DISK_RESERVE_H

#include <stdint.h>

struct disk_reserve {
    uint64_t memtable_bytes; /* size at which the memtable is flushed to a segment */
    uint64_t log_file_bytes;
    uint64_t low_bytes; /* client writes are refused if less space is free */
};

/*
 * Computes the sizes. memtable_bytes is the upper bound from --memtable-bytes. disk_bytes is 0 if unknown; quota_bytes is 0 without a
 * quota.
 */
struct disk_reserve disk_reserve_compute(uint64_t disk_bytes, uint64_t quota_bytes, uint64_t memtable_bytes);
/* Returns the size of the file system that holds the path, or 0 if it is unknown. */
uint64_t disk_capacity_bytes(const char *path);

#endif
