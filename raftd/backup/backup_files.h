/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The files of periodic backups:
 *
 *     DIR/raftd-MEMBER-YYYYMMDDThhmmssZ.backup         durable and read back; the time is its start, in UTC
 *     DIR/raftd-MEMBER-YYYYMMDDThhmmssZ.backup.part    being written, or left over from an interrupted backup
 *
 * Several members may share a directory: each touches only the files with its own member id. All functions block on the disk, and fail
 * with ST_IO unless noted otherwise.
 */
#ifndef RAFTD_BACKUP_BACKUP_FILES_H
#define RAFTD_BACKUP_BACKUP_FILES_H

#include "common/buf.h"
#include "common/error.h"
#include "raftd/api/services/backup_sum.h"
#include "raftd/convert/backup_info.h"

#define BACKUP_NAME_BYTES 80

struct backup_files {
    const char *dir; /* owned by the caller */
    uint64_t member_id;
    unsigned keep; /* number of newest backups to keep */
    /* The current backup. */
    int fd; /* -1: no backup is being written */
    struct backup_sum sum;
    size_t batch_bytes_max;       /* the longest append, which bounds the frames */
    char name[BACKUP_NAME_BYTES]; /* without suffix; stays valid after the backup ends */
    bool is_complete;             /* the file has its final name */
};

/* Finds the start time of the newest backup, in nanoseconds since 1970, or 0 if there is none. */
enum status backup_files_find_newest(const struct backup_files *f, int64_t *ret_newest_ns, struct error *ret_error) MUST_CHECK;
/* Removes leftover partial files, and creates a new one. */
enum status backup_files_begin(struct backup_files *f, int64_t now_ns, struct error *ret_error) MUST_CHECK;
/* Appends whole frames to the file. With is_last it adds the checksum to bytes. After an error the partial file is removed. */
enum status backup_files_append(struct backup_files *f, struct buf *bytes, bool is_last, struct error *ret_error) MUST_CHECK;
/*
 * Reads the file back from the disk into `info`, commits it, and removes the oldest backups. Holds one frame in memory at a time. Also
 * fails like backup_verify. After an error the partial file is removed, unless is_complete is set: then only the removal of old backups
 * failed.
 */
enum status backup_files_finish(struct backup_files *f, struct backup_info *info, struct error *ret_error) MUST_CHECK;
/* Closes and removes the partial file, if there is one. */
void backup_files_discard(struct backup_files *f);

#endif
