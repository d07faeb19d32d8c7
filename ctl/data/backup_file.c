/* SPDX-License-Identifier: Apache-2.0 */
/* Reading backups: frame by frame, and behind the last one the digest of all. */
#include "ctl/data/backup_file.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/codec.h"

/* A backup of etcd is a file of bbolt. */
#define BOLT_MAGIC 0xED0CDAEDu
#define BOLT_MAGIC_AT 16

static enum status fail(const struct backup_file *f, struct error *ret_error)
{
    if (ferror(f->file))
        return error_set(ret_error, ST_IO, "%s: cannot be read: %s", f->path, strerror(errno));
    return error_set(ret_error, ST_CORRUPT, "%s: %s: copy it again, or take another backup", f->path,
                     f->at ? "damaged, or cut short" : "is empty");
}

/* How many of them there were. */
static size_t take(struct backup_file *f, void *ret_bytes, size_t len)
{
    size_t got = fread(ret_bytes, 1, len, f->file);

    digest_add(f->sum, slice_of(ret_bytes, got));
    f->at += got;
    return got;
}

enum status backup_file_open(struct backup_file *f, const char *path, struct error *ret_error)
{
    struct stat st;

    *f = (struct backup_file){.path = path, .file = fopen(path, "re")};
    if (!f->file || fstat(fileno(f->file), &st) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot be opened: %s", path, strerror(errno));
    if (S_ISDIR(st.st_mode))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: is a directory, and a backup is one file: name that; raftctl check reads data directories", path);
    f->is_plain = S_ISREG(st.st_mode);
    f->bytes = f->is_plain ? (uint64_t)st.st_size : 0;
    return ST_OK;
}

/* Behind a beginning that is not ours. */
static enum status refuse_foreign(struct backup_file *f, struct error *ret_error)
{
    uint8_t more[BOLT_MAGIC_AT + 4 - BACKUP_MAGIC_BYTES];

    if (take(f, more, sizeof more) == sizeof more && get_le32(more + sizeof more - 4) == BOLT_MAGIC)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s: is a backup of etcd: start an etcd with it (etcdutl), and copy its keys with etcdctl make-mirror", f->path);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "%s: is no backup of raftd, which begins with " BACKUP_MAGIC ": unpack it, if it is compressed", f->path);
}

enum status backup_file_begin(struct backup_file *f, const char *doing, struct error *ret_error)
{
    uint8_t magic[BACKUP_MAGIC_BYTES];
    size_t len;

    if (f->at && fseek(f->file, 0, SEEK_SET) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot be read again: %s", f->path, strerror(errno));
    f->at = 0;
    f->doing = doing;
    digest_free(f->sum);
    f->sum = digest_new_sha256();
    len = take(f, magic, sizeof magic);
    if (memcmp(magic, BACKUP_MAGIC, len) != 0)
        return refuse_foreign(f, ret_error);
    return len == sizeof magic ? ST_OK : fail(f, ret_error);
}

/* Behind the last frame: the rest of a block, the digest of all before, and nothing else. */
static bool ends_whole(struct backup_file *f)
{
    uint8_t fill[BACKUP_BLOCK_BYTES], made[DIGEST_SHA256_BYTES];
    size_t len = (sizeof fill - f->at % sizeof fill) % sizeof fill;

    if (take(f, fill, len) != len || fread(f->digest, 1, sizeof made, f->file) != sizeof made)
        return false;
    f->at += sizeof made;
    digest_end(f->sum, made);
    return memcmp(made, f->digest, sizeof made) == 0 && fgetc(f->file) == EOF && !ferror(f->file);
}

enum status backup_file_next(struct backup_file *f, uint32_t *ret_kind, struct buf *out, struct error *ret_error)
{
    uint8_t head[BACKUP_FRAME_HEADER_BYTES];
    uint32_t kind, len;

    buf_clear(out);
    if (take(f, head, sizeof head) != sizeof head)
        return fail(f, ret_error);
    kind = get_le32(head);
    len = get_le32(head + 4);
    if (!len || len > BACKUP_FRAME_BYTES_MAX || take(f, buf_reserve(out, len), len) != len)
        return fail(f, ret_error);
    buf_commit(out, len);
    if (backup_crc(kind, buf_slice(out)) != get_le32(head + 8) || (kind == BACKUP_END && !ends_whole(f)))
        return fail(f, ret_error);
    progress_tell(&f->progress, f->doing, f->at, f->bytes);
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
