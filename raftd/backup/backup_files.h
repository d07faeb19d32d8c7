/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The backups that a member makes by itself, as files of one directory:
 *
 *     DIR/raftd-MEMBER-YYYYMMDDThhmmssZ.backup         whole, and durable; the time is that of its beginning, UTC
 *     DIR/raftd-MEMBER-YYYYMMDDThhmmssZ.backup.part    in the making, or what is left of one
 *
 * Several members may share a directory: each knows its own by its id. All of it may take as long as the disk does.
 */
#ifndef RAFTD_BACKUP_BACKUP_FILES_H
#define RAFTD_BACKUP_BACKUP_FILES_H

#include "common/buf.h"
#include "common/error.h"
#include "raftd/api/backup_sum.h"

#define BACKUP_NAME_BYTES 80

struct backup_files {
    const char *dir; /* the caller's */
    uint64_t member_id;
    unsigned keep; /* so many, the newest */
    /* the one in the making */
    int fd; /* -1: there is none */
    struct backup_sum sum;
    char name[BACKUP_NAME_BYTES]; /* also of the last one */
    bool is_whole;                /* it has its name */
};

/* When the newest one was begun, in nanoseconds since 1970; 0: there is none. ST_IO. */
enum status backup_files_find(const struct backup_files *f, int64_t *ret_newest_ns, struct error *ret_error) MUST_CHECK;
/* What is left of others in the making goes. ST_IO. */
enum status backup_files_begin(struct backup_files *f, int64_t now_ns, struct error *ret_error) MUST_CHECK;
/* What comes next of it (taken, in place). With the last it gets its name, and then the oldest go. ST_IO: nothing is left of it; or,
 * if it is whole, others are there that should have gone. */
enum status backup_files_add(struct backup_files *f, struct buf *bytes, bool is_last, struct error *ret_error) MUST_CHECK;
/* In place of the rest: nothing is left of it. */
void backup_files_drop(struct backup_files *f);

#endif
