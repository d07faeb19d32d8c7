/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is kept free of a disk, so that the log finds its next file and the store its next segment (raftd/node/disk/space.c says what becomes of it).
 * On a small disk both are small, so that most of it can be written.
 */
#ifndef RAFTD_DATADIR_DISK_RESERVE_H
#define RAFTD_DATADIR_DISK_RESERVE_H

#include <stdint.h>

struct reserve {
    uint64_t memtable_bytes; /* becomes a segment of the store */
    uint64_t log_file_bytes;
    uint64_t low_bytes; /* with less, clients' writes are refused */
};

/* memtable_bytes: as was asked for (--memtable-bytes); it gets no larger. disk_bytes 0: not known. quota_bytes 0: none. */
struct reserve reserve_of(uint64_t disk_bytes, uint64_t quota_bytes, uint64_t memtable_bytes);
/* The size of the disk that the directory is on; 0: not known. */
uint64_t reserve_disk_bytes(const char *path);

#endif
