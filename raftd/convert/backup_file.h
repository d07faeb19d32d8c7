/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a backup file (raftd/node/snapshot/backup.h) frame by frame and verifies its checksums. Also recognizes an etcd snapshot. */
#ifndef RAFTD_CONVERT_BACKUP_FILE_H
#define RAFTD_CONVERT_BACKUP_FILE_H

#include <stdint.h>
#include <stdio.h>

#include "common/error.h"
#include "common/progress.h"
#include "net/tls/digest.h"
#include "raftd/convert/etcd/etcd_snapshot.h"
#include "raftd/node/snapshot/backup.h"

struct backup_file {
    FILE *file;
    const char *path;
    bool is_regular;                     /* false for a pipe or device, which can be read only once */
    uint64_t bytes;                      /* size of a regular file, otherwise 0 */
    uint64_t at;                         /* bytes read so far */
    struct digest *sum;                  /* SHA-256 of those bytes */
    uint8_t digest[DIGEST_SHA256_BYTES]; /* from the trailer, once it has been read; identifies the backup */
    size_t frame_bytes_max;              /* a longer frame counts as corrupt; the caller may lower it to bound its memory */
    const char *label;                   /* shown in the progress line */
    struct progress progress;
    bool is_etcd; /* read it through `etcd`; `at` and `digest` are set, and there are no frames */
    struct etcd_snapshot etcd;
};

/* Opens the file. Fails with ST_IO, ST_BAD_ARGUMENT, or like etcd_snapshot_open. Call backup_file_close even after a failure. */
enum status backup_file_open(struct backup_file *f, const char *path, bool skip_hash_check, struct error *ret_error) MUST_CHECK;
/* Takes over a stream at the start of a raftd backup, to read it without a progress line. `name` is for messages. */
void backup_file_adopt(struct backup_file *f, FILE *file, const char *name);
/* Positions the reader at the first frame; may be called again. Fails with ST_BAD_ARGUMENT (not a backup), ST_CORRUPT or ST_IO. */
enum status backup_file_begin(struct backup_file *f, const char *label, struct error *ret_error) MUST_CHECK;
/*
 * Replaces the contents of `out` with the payload of the next frame. Returns the kind BACKUP_END only if the whole file is intact.
 * Fails with ST_CORRUPT or ST_IO.
 */
enum status backup_file_next(struct backup_file *f, uint32_t *ret_kind, struct buf *out, struct error *ret_error) MUST_CHECK;
void backup_file_close(struct backup_file *f);

#endif
