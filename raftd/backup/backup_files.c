/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/backup/backup_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/file.h"
#include "common/mem.h"
#include "raftd/sandbox/broker.h"

#define TIME_FORMAT "%Y%m%dT%H%M%SZ"
#define SUFFIX ".backup"
#define PART_SUFFIX SUFFIX ".part"

/* Sets the error from errno. A restart helps root, which keeps CAP_DAC_OVERRIDE only if it needs the capability at startup. */
static enum status fail(const struct backup_files *f, const char *what, struct error *ret_error)
{
    const char *advice = "";

    if (errno == ENOENT)
        advice = "; create or mount the directory";
    else if (errno == EACCES)
        advice = "; check its owner and mode, and restart raftd if they are right";
    return error_set(ret_error, ST_IO, "%s: %s: %s%s", f->dir, what, strerror(errno), advice);
}

static int open_dir(const struct backup_files *f)
{
    return broker_call(BROKER_OPEN_DIR, f->dir, "", "");
}

static void format_name(const struct backup_files *f, int64_t at_ns, char ret_name[BACKUP_NAME_BYTES])
{
    time_t seconds = (time_t)(at_ns / NS_PER_S);
    char text[24];
    struct tm tm;

    strftime(text, sizeof text, TIME_FORMAT, gmtime_r(&seconds, &tm));
    snprintf(ret_name, BACKUP_NAME_BYTES, BROKER_BACKUP_PREFIX "%016" PRIx64 "-%s", f->member_id, text);
}

/* Returns the start time in a file name, or 0 if the name is not this member's or has another suffix. */
static int64_t parse_name(const struct backup_files *f, const char *name, const char *suffix)
{
    char prefix[BACKUP_NAME_BYTES];
    struct tm tm = {0};
    const char *end;

    format_name(f, 0, prefix);
    prefix[strlen(prefix) - strlen("19700101T000000Z")] = 0;
    if (strncmp(name, prefix, strlen(prefix)) != 0)
        return 0;
    end = strptime(name + strlen(prefix), TIME_FORMAT, &tm);
    return end && strcmp(end, suffix) == 0 ? (int64_t)timegm(&tm) * NS_PER_S : 0;
}

struct times {
    int64_t *list;
    size_t count, cap;
};

static int compare_times(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

/* Lists the times of this member's files with that suffix, oldest first. On success the caller frees the list. */
static enum status list_times(const struct backup_files *f, const char *suffix, struct times *ret_times, struct error *ret_error)
{
    int fd = open_dir(f);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *e;
    int error;

    *ret_times = (struct times){0};
    if (fd >= 0 && !dir)
        close(fd);
    if (!dir)
        return fail(f, "cannot list the backup directory", ret_error);
    while ((e = file_next(dir))) {
        int64_t at_ns = parse_name(f, e->d_name, suffix);
        if (!at_ns)
            continue;
        ret_times->list = mem_grow(ret_times->list, &ret_times->cap, ret_times->count + 1, sizeof *ret_times->list);
        ret_times->list[ret_times->count++] = at_ns;
    }
    error = errno;
    closedir(dir);
    errno = error;
    if (error) {
        free(ret_times->list);
        return fail(f, "cannot list the backup directory", ret_error);
    }
    if (ret_times->count)
        qsort(ret_times->list, ret_times->count, sizeof *ret_times->list, compare_times);
    return ST_OK;
}

static enum status remove_oldest(const struct backup_files *f, const char *suffix, size_t keep, struct error *ret_error)
{
    struct times times;
    enum status st = list_times(f, suffix, &times, ret_error);

    for (size_t i = 0; st == ST_OK && i + keep < times.count; i++) {
        char name[BACKUP_NAME_BYTES], path[BACKUP_NAME_BYTES + sizeof PART_SUFFIX];
        format_name(f, times.list[i], name);
        snprintf(path, sizeof path, "%s%s", name, suffix);
        if (broker_call(BROKER_REMOVE, f->dir, path, "") < 0 && errno != ENOENT)
            st = fail(f, "cannot remove an old backup", ret_error);
    }
    free(times.list);
    return st;
}

enum status backup_files_find_newest(const struct backup_files *f, int64_t *ret_newest_ns, struct error *ret_error)
{
    struct times times;

    RETURN_IF_ERROR(list_times(f, SUFFIX, &times, ret_error));
    *ret_newest_ns = times.count ? times.list[times.count - 1] : 0;
    free(times.list);
    return ST_OK;
}

static void format_part_name(const struct backup_files *f, char ret_name[BACKUP_NAME_BYTES + sizeof PART_SUFFIX])
{
    snprintf(ret_name, BACKUP_NAME_BYTES + sizeof PART_SUFFIX, "%s" PART_SUFFIX, f->name);
}

enum status backup_files_begin(struct backup_files *f, int64_t now_ns, struct error *ret_error)
{
    char part[BACKUP_NAME_BYTES + sizeof PART_SUFFIX];
    int64_t newest_ns = 0;

    f->is_complete = false;
    f->batch_bytes_max = 0;
    RETURN_IF_ERROR(remove_oldest(f, PART_SUFFIX, 0, ret_error));
    RETURN_IF_ERROR(backup_files_find_newest(f, &newest_ns, ret_error));
    /* The new backup must sort last, even if the clock was set back. */
    format_name(f, now_ns > newest_ns ? now_ns : newest_ns + NS_PER_S, f->name);
    format_part_name(f, part);
    f->fd = broker_call(BROKER_CREATE, f->dir, part, "");
    if (f->fd < 0)
        return fail(f, "cannot create a backup file", ret_error);
    backup_sum_begin(&f->sum);
    return ST_OK;
}

enum status backup_files_append(struct backup_files *f, struct buf *bytes, bool is_last, struct error *ret_error)
{
    backup_sum_add(&f->sum, bytes, is_last);
    if (buf_len(bytes) > f->batch_bytes_max)
        f->batch_bytes_max = buf_len(bytes);
    if (!file_write_all(f->fd, buf_slice(bytes).data, buf_len(bytes)) || (is_last && !file_sync_and_evict(f->fd))) {
        enum status st = fail(f, "cannot write the backup", ret_error);
        backup_files_discard(f);
        return st;
    }
    return ST_OK;
}

static enum status read_back(const struct backup_files *f, struct backup_info *info, struct error *ret_error)
{
    int fd = lseek(f->fd, 0, SEEK_SET) == 0 ? fcntl(f->fd, F_DUPFD_CLOEXEC, 0) : -1;
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    struct backup_file backup;
    struct error why;
    enum status st;

    if (!file) {
        st = fail(f, "cannot read the backup back", ret_error);
        if (fd >= 0)
            close(fd);
        return st;
    }
    backup_file_adopt(&backup, file, f->dir);
    backup.frame_bytes_max = f->batch_bytes_max;
    st = backup_verify(&backup, "checking", info, &why);
    backup_file_close(&backup);
    if (st == ST_OK)
        return ST_OK;
    if (st == ST_IO)
        return error_set(ret_error, st, "%s; check the backup disk", why.text);
    return error_set(ret_error, st, "%s: the new backup is corrupt when it is read back; check the backup disk", f->dir);
}

/* Renames the file, and syncs the directory. Older backups may be removed only after that. */
static bool commit_part(struct backup_files *f)
{
    char part[BACKUP_NAME_BYTES + sizeof PART_SUFFIX], name[BACKUP_NAME_BYTES + sizeof SUFFIX];
    int dir = open_dir(f), error;
    bool ok;

    format_part_name(f, part);
    snprintf(name, sizeof name, "%s" SUFFIX, f->name);
    ok = dir >= 0 && broker_call(BROKER_RENAME, f->dir, part, name) == 0 && fsync(dir) == 0;
    error = errno;
    if (dir >= 0)
        close(dir);
    errno = error;
    return ok;
}

enum status backup_files_finish(struct backup_files *f, struct backup_info *info, struct error *ret_error)
{
    enum status st = read_back(f, info, ret_error);

    if (st == ST_OK && !commit_part(f))
        st = fail(f, "cannot write the backup", ret_error);
    if (st != ST_OK) {
        backup_files_discard(f);
        return st;
    }
    f->is_complete = true;
    close(f->fd);
    f->fd = -1;
    backup_sum_end(&f->sum);
    return remove_oldest(f, SUFFIX, f->keep, ret_error);
}

void backup_files_discard(struct backup_files *f)
{
    char part[BACKUP_NAME_BYTES + sizeof PART_SUFFIX];

    if (f->fd < 0)
        return;
    format_part_name(f, part);
    (void)broker_call(BROKER_REMOVE, f->dir, part, ""); /* on failure the next backup removes it */
    close(f->fd);
    f->fd = -1;
    backup_sum_end(&f->sum);
}
