/* SPDX-License-Identifier: Apache-2.0 */
/* Names, lists and removes the segment files of a directory. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/mem.h"
#include "mvcc/segment/layout.h"

#define OVERFLOW_SUFFIX ".overflow"

void segment_file(char *out, const char *dir, uint64_t sequence, const char *suffix)
{
    snprintf(out, MVCC_FILE_BYTES, "%s/%016" PRIx64 "%s", dir, sequence, suffix);
}

void segment_overflow_path(const char *dir, uint64_t sequence, unsigned number, char *ret_path)
{
    snprintf(ret_path, MVCC_FILE_BYTES, "%s/%016" PRIx64 OVERFLOW_SUFFIX "%u", dir, sequence, number);
}

/* Removes an overflow file if its segment is gone, and will stay gone after a power failure. Returns whether it did. */
static bool remove_orphan(const char *dir, uint64_t sequence, const char *path)
{
    char owner[MVCC_FILE_BYTES];
    struct error ignored;

    segment_path(dir, sequence, owner);
    if (access(path, F_OK) < 0)
        return false;
    if (access(owner, F_OK) == 0 || errno != ENOENT)
        return false;
    return segment_sync_names(dir, &ignored) == ST_OK && unlink(path) == 0;
}

void segment_remove(const char *dir, uint64_t sequence)
{
    char path[MVCC_FILE_BYTES];
    unsigned number = 0;

    segment_file(path, dir, sequence, ".keys");
    unlink(path); /* a file that cannot be removed is harmless, and the next start tries again */
    segment_file(path, dir, sequence, ".tdb");
    unlink(path);
    do
        segment_overflow_path(dir, sequence, number++, path);
    while (remove_orphan(dir, sequence, path));
}

void segment_path(const char *dir, uint64_t sequence, char *ret_path)
{
    segment_file(ret_path, dir, sequence, ".tdb");
}

void segment_keys_path(const char *dir, uint64_t sequence, char *ret_path)
{
    segment_file(ret_path, dir, sequence, ".keys");
}

static enum status fail(struct error *ret_error, const char *dir, const char *what)
{
    return error_set(ret_error, ST_IO, "%s: %s: %s", dir, what, strerror(errno));
}

enum status segment_sync_names(const char *dir, struct error *ret_error)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = fd >= 0 && fsync(fd) == 0;
    enum status st = ok ? ST_OK : fail(ret_error, dir, "cannot sync the directory");

    if (fd >= 0)
        close(fd);
    return st;
}

static int compare_sequences(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

enum status segment_list(const char *dir, bool only_looks, uint64_t **ret_sequences, size_t *ret_count, struct error *ret_error)
{
    DIR *d = opendir(dir);
    uint64_t *list = NULL;
    size_t count = 0, cap = 0;
    struct dirent *e;
    enum status st;

    if (!d && errno == ENOENT && only_looks) /* the store does not exist yet */
        return ST_OK;
    if (!d)
        return fail(ret_error, dir, "cannot list the directory");
    while ((e = file_next(d))) {
        size_t len = strlen(e->d_name);
        char path[MVCC_FILE_BYTES + 256], *end;
        uint64_t sequence = strtoull(e->d_name, &end, 16);
        snprintf(path, sizeof path, "%s/%s", dir, e->d_name);
        if (len > 4 && strcmp(e->d_name + len - 4, ".tmp") == 0) {
            if (!only_looks)
                unlink(path); /* left by an interrupted write */
        } else if (end == e->d_name + 16 && strcmp(end, ".tdb") == 0) {
            list = mem_grow(list, &cap, count + 1, sizeof *list);
            list[count++] = sequence;
        } else if (end == e->d_name + 16 && strncmp(end, OVERFLOW_SUFFIX, strlen(OVERFLOW_SUFFIX)) == 0 && !only_looks) {
            (void)remove_orphan(dir, sequence, path);
        }
    }
    st = errno ? fail(ret_error, dir, "cannot list the directory") : ST_OK;
    closedir(d);
    if (st != ST_OK) {
        free(list);
        return st;
    }
    if (count)
        qsort(list, count, sizeof *list, compare_sequences);
    *ret_sequences = list;
    *ret_count = count;
    return ST_OK;
}
