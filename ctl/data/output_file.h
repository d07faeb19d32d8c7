/* SPDX-License-Identifier: Apache-2.0 */
/* A file that appears complete or not at all. It is written as FILE.part with mode 0600, then synced and renamed to FILE. */
#ifndef CTL_DATA_OUTPUT_FILE_H
#define CTL_DATA_OUTPUT_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"

#define OUTPUT_FILE_SUFFIX ".part"

struct output_file {
    const char *path;
    char *part;
    int fd; /* open for reading and writing; -1 if opening failed */
    bool is_committed;
    int64_t written_ns; /* of a verified backup: the time of its last write, or 0 */
};

/* Rejects a path that exists and is not a regular file, such as /dev/stdout, because the new file would replace it. */
enum status output_file_validate(const char *path, struct error *ret_error) MUST_CHECK;
/* Creates or truncates FILE.part. Call output_file_close even after a failure. */
enum status output_file_open(struct output_file *f, const char *path, struct error *ret_error) MUST_CHECK;
/* Turns the errno of a failed write into ST_IO with a message. */
enum status output_file_fail(const struct output_file *f, int error, struct error *ret_error);
/*
 * Reads FILE.part as a restore would. Fails with ST_CORRUPT or ST_IO. A format that this program does not know passes, so that a newer
 * cluster can still be saved.
 */
enum status output_file_verify_backup(struct output_file *f, struct error *ret_error) MUST_CHECK;
enum status output_file_commit(struct output_file *f, struct error *ret_error) MUST_CHECK;
/* Removes FILE.part unless it was committed. */
void output_file_close(struct output_file *f);

#endif
