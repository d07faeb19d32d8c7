/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/datadir/disk_reserve.h"

#include <sys/param.h>
#include <sys/statvfs.h>

#include "common/limits.h"

/* Largest fractions of the disk. From 1 GiB on they do not reduce the default sizes. */
#define MEMTABLE_DIVISOR 16
#define LOG_FILE_DIVISOR 32

uint64_t disk_capacity_bytes(const char *path)
{
    struct statvfs st;

    return statvfs(path, &st) == 0 ? (uint64_t)st.f_blocks * st.f_frsize : 0;
}

struct disk_reserve disk_reserve_compute(uint64_t disk_bytes, uint64_t quota_bytes, uint64_t memtable_bytes)
{
    struct disk_reserve r = {.memtable_bytes = memtable_bytes, .log_file_bytes = WAL_SEGMENT_BYTES};

    if (disk_bytes && r.memtable_bytes > disk_bytes / MEMTABLE_DIVISOR)
        r.memtable_bytes = disk_bytes / MEMTABLE_DIVISOR;
    /* The quota also counts the memtable, where a record is larger than in a segment. */
    if (quota_bytes && r.memtable_bytes > quota_bytes / MEMTABLE_DIVISOR)
        r.memtable_bytes = MAX(quota_bytes / MEMTABLE_DIVISOR, MEMTABLE_BYTES_MIN);
    while (disk_bytes && r.log_file_bytes > disk_bytes / LOG_FILE_DIVISOR && r.log_file_bytes > WAL_SEGMENT_BYTES_MIN)
        r.log_file_bytes /= 2;
    /* Enough for two flushes and two more log files. */
    r.low_bytes = 2 * (r.memtable_bytes + r.log_file_bytes);
    return r;
}
