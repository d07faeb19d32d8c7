/* SPDX-License-Identifier: Apache-2.0 */
/* A file that appears complete or not at all. It is written as FILE.part with mode 0600, then synced and renamed to FILE. */
#ifndef CTL_DATA_OUTPUT_FILE_H
#define CTL_DATA_OUTPUT_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"

#define OUTPUT_FILE_SUFFIX ".part"

struct backup_info;

struct output_file {
    const char *path;
    char *part;
    int fd;     /* open for reading and writing; -1 if opening failed */
    int dir_fd; /* stays the same if another user replaces a directory of the path */
    bool is_committed;
    /* Of a verified backup. */
    int64_t revision;
    int64_t written_ns; /* the time of its last write, or 0 */
    bool needs_etcd;    /* only etcd can restore it */
};

/* Rejects a path that exists and is not a regular file, such as /dev/stdout, because the new file would replace it. */
enum status output_file_validate(const char *path, struct error *ret_error) MUST_CHECK;
/* Creates FILE.part in place of anything with that name. Call output_file_close even after a failure. */
enum status output_file_open(struct output_file *f, const char *path, struct error *ret_error) MUST_CHECK;
/* Gives FILE.part the mode of FILE and, if this user may, its owner. Returns false with errno. */
bool output_file_keep_access(const struct output_file *f);
/* Turns the errno of a failed write into ST_IO with a message. */
enum status output_file_fail(const struct output_file *f, int error, struct error *ret_error);
/*
 * Syncs FILE.part, and reads it from the disk as a restore would. Fails like backup_verify. An etcd snapshot that is intact but beyond
 * raftd's limits passes with a warning, because etcd can restore it.
 */
enum status output_file_verify_backup(struct output_file *f, struct error *ret_error) MUST_CHECK;
/* Records the result of backup_verify, for a backup that went to another place than FILE.part. Fails unless st is ST_OK. */
enum status output_file_note_verified(struct output_file *f, enum status st, const struct backup_info *info, const struct error *why,
                                      struct error *ret_error) MUST_CHECK;
enum status output_file_commit(struct output_file *f, struct error *ret_error) MUST_CHECK;
/* Removes FILE.part unless it was committed. */
void output_file_close(struct output_file *f);

#endif
