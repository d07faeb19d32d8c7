/* SPDX-License-Identifier: Apache-2.0 */
/* Shares of a disk. */
#include "raftd/datadir/disk_reserve.h"

#include <sys/statvfs.h>

#include "common/limits.h"

/* Of the whole disk; from 1 GiB on both are what they would be without it. */
#define MEMTABLE_SHARE 16
#define LOG_FILE_SHARE 32

uint64_t reserve_disk_bytes(const char *path)
{
    struct statvfs st;

    return statvfs(path, &st) == 0 ? (uint64_t)st.f_blocks * st.f_frsize : 0;
}

struct reserve reserve_of(uint64_t disk_bytes, uint64_t quota_bytes, uint64_t memtable_bytes)
{
    struct reserve r = {.memtable_bytes = memtable_bytes, .log_file_bytes = WAL_SEGMENT_BYTES};

    if (disk_bytes && r.memtable_bytes > disk_bytes / MEMTABLE_SHARE)
        r.memtable_bytes = disk_bytes / MEMTABLE_SHARE;
    /* A quota counts what is in memory, too, where a record is longer than in a segment. */
    if (quota_bytes && r.memtable_bytes > quota_bytes / MEMTABLE_SHARE)
        r.memtable_bytes = quota_bytes / MEMTABLE_SHARE > MEMTABLE_BYTES_MIN ? quota_bytes / MEMTABLE_SHARE : MEMTABLE_BYTES_MIN;
    while (disk_bytes && r.log_file_bytes > disk_bytes / LOG_FILE_SHARE && r.log_file_bytes > WAL_SEGMENT_BYTES_MIN)
        r.log_file_bytes /= 2;
    /* What two checkpoints and the log's next files take. */
    r.low_bytes = 2 * (r.memtable_bytes + r.log_file_bytes);
    return r;
}
