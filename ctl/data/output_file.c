/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/data/output_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/cleanup.h"
#include "common/file.h"
#include "common/mem.h"
#include "raftd/convert/backup_info.h"

/* The message names the requested file, unless an old FILE.part could not be opened. */
enum status output_file_fail(const struct output_file *f, int error, struct error *ret_error)
{
    const char *path = f->fd < 0 && access(f->part, F_OK) == 0 ? f->part : f->path;

    return error_set(ret_error, ST_IO, "%s: cannot write the file: %s", path, strerror(error));
}

enum status output_file_validate(const char *path, struct error *ret_error)
{
    struct stat st;

    if (strcmp(path, "-") == 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "this command cannot write to standard output; specify a file name");
    if (lstat(path, &st) < 0 || S_ISREG(st.st_mode))
        return ST_OK;
    if (S_ISDIR(st.st_mode))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: this is a directory; specify a file name", path);
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s: refusing to replace a link, pipe or device; specify a regular file", path);
}

static const char *last_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash ? slash + 1 : path;
}

enum status output_file_open(struct output_file *f, const char *path, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf part = {0};

    buf_printf(&part, "%s" OUTPUT_FILE_SUFFIX, path);
    *f = (struct output_file){.path = path, .part = mem_text(buf_text(&part))};
    f->dir_fd = open(dirname((char *)part.data), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    f->fd = f->dir_fd < 0 ? -1 : file_create_fresh(f->dir_fd, last_name(f->part));
    return f->fd < 0 ? output_file_fail(f, errno, ret_error) : ST_OK;
}

/* The mode comes first: root may lack CAP_FOWNER. */
bool output_file_keep_access(const struct output_file *f)
{
    struct stat old;

    return fstatat(f->dir_fd, last_name(f->path), &old, 0) == 0 && fchmod(f->fd, old.st_mode & ACCESSPERMS) == 0 &&
           (fchown(f->fd, old.st_uid, old.st_gid) == 0 || errno == EPERM);
}

enum status output_file_note_verified(struct output_file *f, enum status st, const struct backup_info *info, const struct error *why,
                                      struct error *ret_error)
{
    f->revision = info->revision;
    f->written_ns = info->written_ns;
    if (st == ST_CORRUPT)
        return error_set(ret_error, st,
                         "%s: not saved, because the backup cannot be read back; look for oversized keys with raftctl check, and check "
                         "this disk",
                         f->path);
    return st == ST_OK ? st : error_set(ret_error, st, "%s: not saved: %s", f->path, why->text);
}

enum status output_file_verify_backup(struct output_file *f, struct error *ret_error)
{
    struct backup_file backup;
    CLEANUP(backup_info_fini) struct backup_info info = {0};
    struct error why;
    enum status st;

    if (!file_sync_and_evict(f->fd))
        return output_file_fail(f, errno, ret_error);
    st = backup_file_open(&backup, f->part, false, &why);
    if (st == ST_OK) {
        st = backup_verify(&backup, "checking", &info, &why);
        f->needs_etcd = st == ST_BAD_ARGUMENT && backup.is_etcd && backup.etcd.hash == ETCD_HASH_VALID;
    }
    backup_file_close(&backup);
    if (f->needs_etcd)
        fprintf(stderr, "raftctl: warning: only etcd can restore this snapshot: %s\n", why.text);
    return output_file_note_verified(f, f->needs_etcd ? ST_OK : st, &info, &why, ret_error);
}

static bool has_own_part(const struct output_file *f)
{
    struct stat own, named;

    return fstat(f->fd, &own) == 0 && lstat(f->part, &named) == 0 && own.st_dev == named.st_dev && own.st_ino == named.st_ino;
}

enum status output_file_commit(struct output_file *f, struct error *ret_error)
{
    if (fsync(f->fd) < 0)
        return output_file_fail(f, errno, ret_error);
    if (!has_own_part(f))
        return error_set(ret_error, ST_IO, "%s: another process has replaced or removed the file; try again when it has ended", f->part);
    f->is_committed = rename(f->part, f->path) == 0 && fsync(f->dir_fd) == 0;
    return f->is_committed ? ST_OK : output_file_fail(f, errno, ret_error);
}

void output_file_close(struct output_file *f)
{
    if (f->fd >= 0 && !f->is_committed && has_own_part(f))
        unlinkat(f->dir_fd, last_name(f->part), 0);
    if (f->fd >= 0)
        close(f->fd);
    if (f->dir_fd >= 0)
        close(f->dir_fd);
    free(f->part);
}
