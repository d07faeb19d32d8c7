/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/convert/backup_file.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "common/codec.h"
#include "raftd/convert/etcd/bolt_format.h"

static enum status fail(const struct backup_file *f, struct error *ret_error)
{
    if (ferror(f->file))
        return error_set(ret_error, ST_IO, "%s: cannot read the backup: %s", f->path, strerror(errno));
    if (!f->at)
        return error_set(ret_error, ST_CORRUPT, "%s: the file is empty; copy it again or use another backup", f->path);
    return error_set(ret_error, ST_CORRUPT,
                     "%s: the backup is corrupt or truncated (detected at byte %" PRIu64 "); copy it again or use another backup", f->path,
                     f->at);
}

/* Reads up to len bytes and adds them to the checksum. Returns the number of bytes read. */
static size_t read_summed(struct backup_file *f, void *ret_bytes, size_t len)
{
    size_t got = fread(ret_bytes, 1, len, f->file);

    digest_add(f->sum, slice_of(ret_bytes, got));
    f->at += got;
    return got;
}

static enum status open_etcd(struct backup_file *f, bool skip_hash_check, struct error *ret_error)
{
    enum status st;

    f->is_etcd = true;
    f->etcd = (struct etcd_snapshot){.path = f->path, .fd = fileno(f->file), .progress = &f->progress};
    st = etcd_snapshot_open(&f->etcd, skip_hash_check, ret_error);
    f->at = f->bytes;
    memcpy(f->digest, f->etcd.digest, sizeof f->digest);
    return st;
}

enum status backup_file_open(struct backup_file *f, const char *path, bool skip_hash_check, struct error *ret_error)
{
    struct stat st;

    *f = (struct backup_file){.path = path, .file = fopen(path, "re"), .frame_bytes_max = BACKUP_FRAME_BYTES_MAX};
    if (!f->file || fstat(fileno(f->file), &st) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot open the backup: %s", path, strerror(errno));
    if (S_ISDIR(st.st_mode))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: this is a directory, not a backup file; to verify a data directory, use raftctl check", path);
    f->is_regular = S_ISREG(st.st_mode);
    f->bytes = f->is_regular ? (uint64_t)st.st_size : 0;
    return f->is_regular && bolt_has_magic(fileno(f->file)) ? open_etcd(f, skip_hash_check, ret_error) : ST_OK;
}

void backup_file_adopt(struct backup_file *f, FILE *file, const char *name)
{
    *f = (struct backup_file){.path = name, .file = file, .frame_bytes_max = BACKUP_FRAME_BYTES_MAX, .progress.is_hidden = true};
}

/* Explains a wrong magic number, which has just been read. */
static enum status reject_other_format(struct backup_file *f, struct error *ret_error)
{
    uint8_t more[BOLT_META_MAGIC + 4 - BACKUP_MAGIC_BYTES];

    if (read_summed(f, more, sizeof more) == sizeof more && get_le32(more + sizeof more - 4) == BOLT_MAGIC)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: cannot read an etcd snapshot from a pipe or device; copy it to a regular file first", f->path);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "%s: the file is neither a raftd backup nor an etcd snapshot; if it is compressed, decompress it first", f->path);
}

enum status backup_file_begin(struct backup_file *f, const char *label, struct error *ret_error)
{
    uint8_t magic[BACKUP_MAGIC_BYTES];
    size_t len;

    if (f->at && fseek(f->file, 0, SEEK_SET) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot rewind the backup: %s", f->path, strerror(errno));
    f->at = 0;
    f->label = label;
    digest_free(f->sum);
    f->sum = digest_new_sha256();
    len = read_summed(f, magic, sizeof magic);
    if (memcmp(magic, BACKUP_MAGIC, len) != 0)
        return reject_other_format(f, ret_error);
    return len == sizeof magic ? ST_OK : fail(f, ret_error);
}

/* Verifies what follows the last frame: padding to a full block, the SHA-256 of all preceding bytes, and the end of the file. */
static bool verify_trailer(struct backup_file *f)
{
    uint8_t padding[BACKUP_BLOCK_BYTES], computed[DIGEST_SHA256_BYTES];
    size_t len = (sizeof padding - f->at % sizeof padding) % sizeof padding;

    if (read_summed(f, padding, len) != len || fread(f->digest, 1, sizeof computed, f->file) != sizeof computed)
        return false;
    f->at += sizeof computed;
    digest_end(f->sum, computed);
    return memcmp(computed, f->digest, sizeof computed) == 0 && fgetc(f->file) == EOF && !ferror(f->file);
}

enum status backup_file_next(struct backup_file *f, uint32_t *ret_kind, struct buf *out, struct error *ret_error)
{
    uint8_t head[BACKUP_FRAME_HEADER_BYTES];
    uint32_t kind, len;

    buf_clear(out);
    if (read_summed(f, head, sizeof head) != sizeof head)
        return fail(f, ret_error);
    kind = get_le32(head);
    len = get_le32(head + 4);
    if (!len || len > f->frame_bytes_max || read_summed(f, buf_reserve(out, len), len) != len)
        return fail(f, ret_error);
    buf_commit(out, len);
    if (backup_crc(kind, buf_slice(out)) != get_le32(head + 8) || (kind == BACKUP_END && !verify_trailer(f)))
        return fail(f, ret_error);
    progress_update(&f->progress, f->label, f->at, f->bytes);
    *ret_kind = kind;
    return ST_OK;
}

void backup_file_close(struct backup_file *f)
{
    progress_end(&f->progress);
    if (f->file)
        fclose(f->file);
    digest_free(f->sum);
    *f = (struct backup_file){0};
}
