/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file has an 8-byte magic, followed by pieces. A piece is a 4-byte length, a 4-byte CRC-32C of its 8-byte number and its data,
 * and the data. An empty piece ends the file.
 */
#include "mvcc/segment/state_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/crc32c.h"
#include "common/file.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/segment/segment.h"

#define MAGIC "RFTPIEC1"
#define HEAD_BYTES 8u
#define WRITE_BYTES (256u * 1024u)
#define SUFFIX ".pieces"
#define PIECE_BYTES_MAX (64u * 1024u * 1024u) /* a greater length means corruption */

struct state_file {
    char dir[4096], path[MVCC_FILE_BYTES]; /* the temporary name */
    int fd;
    uint64_t count;
    struct buf out; /* not written yet */
};

static void path_of(char *out, const char *dir, uint64_t sequence, const char *suffix)
{
    snprintf(out, MVCC_FILE_BYTES, "%s/%016" PRIx64 SUFFIX "%s", dir, sequence, suffix);
}

static enum status fail(const char *path, struct error *ret_error)
{
    int error = errno;

    return error_set(ret_error, error == ENOSPC || error == EDQUOT ? ST_NO_SPACE : ST_IO, "%s: cannot write the file: %s", path,
                     strerror(error));
}

enum status state_file_create(const char *dir, uint64_t sequence, struct state_file **ret_file, struct error *ret_error)
{
    struct state_file *f = mem_zero(sizeof *f);

    snprintf(f->dir, sizeof f->dir, "%s", dir);
    path_of(f->path, dir, sequence, ".tmp");
    f->fd = open(f->path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (f->fd < 0) {
        enum status st = fail(f->path, ret_error);
        free(f);
        return st;
    }
    buf_append(&f->out, MAGIC, HEAD_BYTES);
    *ret_file = f;
    return ST_OK;
}

static bool write_out(struct state_file *f)
{
    struct slice out = buf_slice(&f->out);
    bool ok = file_write_all(f->fd, out.data, out.len);

    buf_clear(&f->out);
    return ok;
}

static uint32_t checksum(uint64_t number, struct slice piece)
{
    uint8_t bytes[8];

    put_le64(bytes, number);
    return crc32c(crc32c(0, bytes, sizeof bytes), piece.data, piece.len);
}

static void append(struct state_file *f, struct slice piece)
{
    uint8_t head[HEAD_BYTES];

    put_le32(put_le32(head, (uint32_t)piece.len), checksum(f->count++, piece));
    buf_append(&f->out, head, sizeof head);
    buf_append_slice(&f->out, piece);
}

enum status state_file_add(struct state_file *f, struct slice piece, struct error *ret_error)
{
    if (piece.len)
        append(f, piece);
    if (buf_len(&f->out) >= WRITE_BYTES && !write_out(f))
        return fail(f->path, ret_error);
    return ST_OK;
}

static void file_free(struct state_file *f)
{
    close(f->fd);
    buf_fini(&f->out);
    free(f);
}

void state_file_discard(struct state_file *f)
{
    if (!f)
        return;
    unlink(f->path);
    file_free(f);
}

static enum status flush_and_rename(struct state_file *f, const char *path, bool no_sync, struct error *ret_error)
{
    if (!write_out(f))
        return fail(f->path, ret_error);
    if (!no_sync && fsync(f->fd) != 0)
        return fail(f->path, ret_error);
    if (rename(f->path, path) != 0)
        return fail(f->path, ret_error);
    return ST_OK;
}

enum status state_file_finish(struct state_file *f, uint64_t sequence, bool no_sync, struct error *ret_error)
{
    char path[MVCC_FILE_BYTES];
    enum status st;

    path_of(path, f->dir, sequence, "");
    append(f, slice_of(NULL, 0));
    st = flush_and_rename(f, path, no_sync, ret_error);
    if (st != ST_OK)
        unlink(f->path);
    else if (!no_sync && !PLANTED(lease_file_name_not_synced)) /* this file must be durable before its segment is */
        st = segment_sync_names(f->dir, ret_error);
    file_free(f);
    return st;
}

/* ---- reading ---- */

static enum status fail_corrupt(const char *path, struct error *ret_error)
{
    return error_set(ret_error, ST_CORRUPT, "%s: corrupt state file", path);
}

/* Replaces the contents of b by the next len bytes. Returns false if the file ends first. */
static bool read_exactly(FILE *file, struct buf *b, size_t len)
{
    buf_clear(b);
    buf_commit(b, fread(buf_reserve(b, len), 1, len, file));
    return buf_len(b) == len;
}

static enum status read_all(FILE *file, const char *path, mvcc_piece_fn piece_fn, void *arg, struct buf *b, struct error *ret_error)
{
    enum status st = ST_OK;

    if (!read_exactly(file, b, HEAD_BYTES) || memcmp(b->data, MAGIC, HEAD_BYTES) != 0)
        return fail_corrupt(path, ret_error);
    for (uint64_t number = 0; st == ST_OK; number++) {
        uint32_t len, crc;
        if (!read_exactly(file, b, HEAD_BYTES))
            return fail_corrupt(path, ret_error);
        len = get_le32(b->data);
        crc = get_le32(b->data + 4);
        if (len > PIECE_BYTES_MAX || !read_exactly(file, b, len) || checksum(number, buf_slice(b)) != crc)
            return fail_corrupt(path, ret_error);
        if (!len)
            return ST_OK;
        st = piece_fn(arg, buf_slice(b));
    }
    return error_set(ret_error, st, "%s: corrupt state file: its content is invalid", path);
}

enum status state_file_read(const char *dir, uint64_t sequence, mvcc_piece_fn piece_fn, void *arg, struct error *ret_error)
{
    char path[MVCC_FILE_BYTES];
    CLEANUP(buf_fini) struct buf b = {0};
    enum status st;
    FILE *file;

    path_of(path, dir, sequence, "");
    file = fopen(path, "re");
    if (!file)
        return errno == ENOENT ? ST_OK : error_set(ret_error, ST_IO, "%s: cannot read the file: %s", path, strerror(errno));
    st = read_all(file, path, piece_fn, arg, &b, ret_error);
    fclose(file);
    return st;
}

void state_file_keep_only(const char *dir, uint64_t sequence)
{
    DIR *d = opendir(dir);
    struct dirent *e;

    while (d && (e = file_next(d))) {
        char *end;
        uint64_t number = strtoull(e->d_name, &end, 16);
        if (end == e->d_name + 16 && strcmp(end, SUFFIX) == 0 && number != sequence)
            unlinkat(dirfd(d), e->d_name, 0);
    }
    if (d)
        closedir(d);
}
