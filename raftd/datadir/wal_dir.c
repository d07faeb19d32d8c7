/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/datadir/wal_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "raftd/datadir/small_file.h"
#include "raftd/wal/promise.h"
#include "raftd/wal/reader.h"

#define OWNER_NAME "owner"
#define OWNER_BYTES 18 /* 16 digits, a newline and a NUL */

static enum status fail_with_errno(const char *path, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_IO, "--wal-dir: cannot %s %s: %s", what, path, strerror(errno));
}

static bool is_same_directory(const char *a, const char *b)
{
    struct stat of_a, of_b;

    if (stat(a, &of_a) != 0 || stat(b, &of_b) != 0)
        return false;
    return of_a.st_dev == of_b.st_dev && of_a.st_ino == of_b.st_ino;
}

static bool is_any_name(const char *name)
{
    return *name;
}

/* etcd's segments have the same names as raftd's, but etcd has no such file. */
static bool is_promise_name(const char *name)
{
    return strcmp(name, PROMISE_NAME) == 0;
}

static bool is_log_name(const char *name)
{
    return wal_is_segment_name(name) || is_promise_name(name);
}

/* Returns whether the directory has a matching entry. One that exists but cannot be read may have one. */
static bool has_entry(const char *path, bool (*match_fn)(const char *name))
{
    DIR *dir = opendir(path);
    const struct dirent *e;
    bool found;

    if (!dir)
        return errno != ENOENT;
    while ((e = file_next(dir)) && !match_fn(e->d_name))
        continue;
    found = e || errno;
    closedir(dir);
    return found;
}

static void format_owner(const struct data_dir *d, char ret_text[OWNER_BYTES])
{
    snprintf(ret_text, OWNER_BYTES, "%016" PRIx64 "\n", d->incarnation);
}

/* Returns ST_OK if the file names this data directory, ST_NOT_FOUND if it is missing, and ST_BUSY if it names another. */
static enum status check_owner(const struct data_dir *d, struct error *ret_error)
{
    char expected[OWNER_BYTES], found[OWNER_BYTES];
    size_t len = 0;
    enum status st = small_file_read(d->wal_fd, OWNER_NAME, found, sizeof found, &len, NULL);

    format_owner(d, expected);
    if (st == ST_IO)
        return error_set(ret_error, st, "--wal-dir: cannot read %s/" OWNER_NAME "; check its owner and mode", d->wal_path);
    RETURN_IF_ERROR(st);
    return slice_is(slice_of(found, len), expected) ? ST_OK : ST_BUSY;
}

/* Accepts a log that an operator has moved here only if it is intact and this member's. Otherwise it would be quarantined. */
static enum status check_moved_log(const struct data_dir *d, struct error *ret_error)
{
    struct wal_state state = {0};
    struct disk *disk = NULL;
    struct error why = {0};
    enum status st = disk_posix_open(d->wal_path, &disk, &why);

    if (st == ST_OK) {
        st = wal_read(disk, d->cluster_id, d->member_id, &state, &why);
        disk->ops->free(disk);
    }
    if (st == ST_OK && !state.segment_count)
        st = error_set(&why, ST_CORRUPT, "it has no segment");
    wal_state_fini(&state);
    if (st == ST_OK)
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, "--wal-dir: %s does not hold a complete log of this member; check the path: %s",
                     d->wal_path, why.text);
}

static enum status reject_empty(const char *path, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "--wal-dir: this member's log is not in %s; check the path, and that its disk is mounted. If the log is lost, "
                     "replace the member (doc/guide/members.md)",
                     path);
}

static enum status check_content(const struct data_dir *d, struct error *ret_error)
{
    enum status st = check_owner(d, ret_error);

    if (st == ST_OK || st == ST_IO)
        return st;
    if (!has_entry(d->wal_path, is_log_name))
        return d->has_log ? reject_empty(d->wal_path, ret_error) : ST_OK;
    if (st == ST_NOT_FOUND && d->has_log)
        return check_moved_log(d, ret_error);
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "--wal-dir: %s holds the log of another data directory, or of etcd; check --data-dir, or use an empty --wal-dir",
                     d->wal_path);
}

static enum status open_outside(struct data_dir *d, const char *wanted, struct error *ret_error)
{
    char real[PATH_MAX];

    if (d->has_log && access(wanted, F_OK) < 0 && errno == ENOENT)
        return reject_empty(wanted, ret_error);
    if (mkdir(wanted, 0700) < 0 && errno != EEXIST)
        return fail_with_errno(wanted, "create", ret_error);
    if (!realpath(wanted, real))
        return fail_with_errno(wanted, "resolve", ret_error);
    if (strlen(real) >= sizeof d->wal_path - 1)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--wal-dir: the path is too long; use a shorter one");
    if (is_same_directory(real, d->member_path))
        return error_set(ret_error, ST_BAD_ARGUMENT, "--wal-dir: %s holds the store; use a directory of its own", wanted);
    RETURN_IF_ERROR(private_dir_open(real, PRIVATE_DIR_NAMED, &d->privacy, &d->wal_fd, ret_error));
    d->has_wal_fd = true;
    if (flock(d->wal_fd, LOCK_EX | LOCK_NB) < 0)
        return errno == EWOULDBLOCK
                   ? error_set(ret_error, ST_BUSY, "--wal-dir: %s is in use by another process; give each member its own", wanted)
                   : fail_with_errno(wanted, "lock", ret_error);
    memcpy(d->wal_path, real, strlen(real) + 1);
    return check_content(d, ret_error);
}

static enum status reject_two_logs(const struct data_dir *d, const char *wanted, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT,
                     "--wal-dir: both %s and %s hold a log; this member last used the second. Move the outdated one aside", wanted,
                     d->wal_path);
}

enum status wal_dir_open(struct data_dir *d, const char *wanted, bool *ret_is_ignored, struct error *ret_error)
{
    *ret_is_ignored = false;
    if (!*wanted && d->is_wal_outside) /* a copy of the data directory must not write to the original's log */
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: this member's log is in %s; start raftd with that --wal-dir", d->path,
                         d->wal_path);
    if (!*wanted)
        return ST_OK;
    if (d->is_wal_outside) {
        if (is_same_directory(wanted, d->wal_path) || !has_entry(d->wal_path, is_log_name))
            return open_outside(d, wanted, ret_error);
        if (has_entry(wanted, is_log_name))
            return reject_two_logs(d, wanted, ret_error);
        return error_set(ret_error, ST_BAD_ARGUMENT, "--wal-dir: this member's log is in %s; use that path, or move the directory to %s",
                         d->wal_path, wanted);
    }
    if (mkdir(d->wal_path, 0700) < 0 && errno != EEXIST) /* so that it can be compared */
        return fail_with_errno(d->wal_path, "create", ret_error);
    if (is_same_directory(wanted, d->wal_path))
        return ST_OK;
    if (!has_entry(d->wal_path, is_any_name))
        return open_outside(d, wanted, ret_error);
    /* Release 0.2.0 ignored the option, so `wanted` may be missing, unreadable, or hold an old log of etcd. */
    if (access(wanted, R_OK) == 0 && has_entry(wanted, is_promise_name))
        return reject_two_logs(d, wanted, ret_error);
    *ret_is_ignored = true;
    return ST_OK;
}

/* Replaces a small file unless it has this content already: a restart must also succeed on a full disk. */
static enum status ensure_content(int dir_fd, const char *name, const char *text, struct error *ret_error)
{
    char found[PATH_MAX + 1];
    size_t len = 0;

    if (small_file_read(dir_fd, name, found, sizeof found, &len, NULL) == ST_OK && slice_is(slice_of(found, len), text))
        return ST_OK;
    return small_file_replace(dir_fd, name, text, strlen(text), ret_error);
}

enum status wal_dir_claim(struct data_dir *d, struct error *ret_error)
{
    char owner[OWNER_BYTES], line[PATH_MAX + 1];
    enum status st;

    if (!d->has_wal_fd)
        return ST_OK;
    format_owner(d, owner);
    st = ensure_content(d->wal_fd, OWNER_NAME, owner, NULL);
    if (st != ST_OK)
        return error_set(ret_error, st, "--wal-dir: cannot write %s/" OWNER_NAME "; check the disk and its free space", d->wal_path);
    if (!d->is_wal_outside && unlinkat(d->member_fd, "wal", AT_REMOVEDIR) < 0 && errno != ENOENT)
        return fail_with_errno("member/wal", "remove", ret_error);
    d->is_wal_outside = true;
    snprintf(line, sizeof line, "%s\n", d->wal_path);
    return ensure_content(d->member_fd, "wal", line, ret_error);
}
