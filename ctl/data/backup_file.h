/* SPDX-License-Identifier: Apache-2.0 */
/* A backup as a file (raftd/node/snapshot/backup.h): is it whole, and what is in it? */
#ifndef CTL_DATA_BACKUP_FILE_H
#define CTL_DATA_BACKUP_FILE_H

#include <stdint.h>
#include <stdio.h>

#include "common/error.h"
#include "ctl/client/progress.h"
#include "net/tls/digest.h"
#include "raftd/node/snapshot/backup.h"

struct backup_file {
    FILE *file;
    const char *path;
    bool is_plain;                       /* else it is a pipe or the like, and can be read only once */
    uint64_t bytes;                      /* of a plain one, or 0 */
    uint64_t at;                         /* read so far */
    struct digest *sum;                  /* of that */
    uint8_t digest[DIGEST_SHA256_BYTES]; /* that it ends with, once that was read: no other backup has it */
    const char *doing;                   /* what the progress calls it */
    struct progress progress;
};

/* ST_IO, ST_BAD_ARGUMENT: with words. Close it in any case. */
enum status backup_file_open(struct backup_file *f, const char *path, struct error *ret_error) MUST_CHECK;
/* To its first frame, also for a second time. ST_BAD_ARGUMENT: it is no backup; ST_CORRUPT, ST_IO. */
enum status backup_file_begin(struct backup_file *f, const char *doing, struct error *ret_error) MUST_CHECK;
/* The next frame; its payload in place of what stands in out. BACKUP_END comes only if all of the file is whole. ST_CORRUPT, ST_IO. */
enum status backup_file_next(struct backup_file *f, uint32_t *ret_kind, struct buf *out, struct error *ret_error) MUST_CHECK;
void backup_file_close(struct backup_file *f);

#endif
