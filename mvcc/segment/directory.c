/* SPDX-License-Identifier: Apache-2.0 */
/* The files of segments in their directory: names, and what is left over. */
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

void segment_file(char *out, const char *dir, uint64_t sequence, const char *suffix)
{
    snprintf(out, MVCC_FILE_BYTES, "%s/%016" PRIx64 "%s", dir, sequence, suffix);
}

void segment_remove(const char *dir, uint64_t sequence)
{
    char path[MVCC_FILE_BYTES];

    segment_file(path, dir, sequence, ".keys");
    unlink(path); /* what cannot be removed is in nobody's way, and tried again at the next start */
    segment_file(path, dir, sequence, ".tdb");
    unlink(path);
}

void segment_path(const char *dir, uint64_t sequence, char *ret_path)
{
    segment_file(ret_path, dir, sequence, ".tdb");
}

void segment_keys_path(const char *dir, uint64_t sequence, char *ret_path)
{
    segment_file(ret_path, dir, sequence, ".keys");
}

void segment_file_init(struct segment_file *f, const struct segment *s)
{
    const struct segment_meta *m = segment_meta(s);

    *f = (struct segment_file){.sequence = m->sequence,
                               .record_bytes = m->record_count ? segment_file_bytes(s) / m->record_count : 0,
                               .blocks = segment_blocks_ref(s->blocks),
                               .file.fd = -1};
}

bool segment_file_open(struct segment_file *f, const char *dir)
{
    char path[MVCC_FILE_BYTES];

    if (f->file.fd >= 0)
        return true;
    segment_path(dir, f->sequence, path);
    f->file = (struct fill_file){.fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW)};
    if (f->file.fd >= 0 && !fill_look_at(&f->file))
        segment_file_close(f);
    return f->file.fd >= 0;
}

void segment_file_close(struct segment_file *f)
{
    if (f->file.fd >= 0)
        close(f->file.fd);
    f->file.fd = -1;
}

void segment_file_fini(struct segment_file *f)
{
    segment_file_close(f);
    buf_fini(&f->block);
    segment_blocks_unref(f->blocks);
}

static enum status fail(struct error *ret_error, const char *dir, const char *what)
{
    return error_set(ret_error, ST_IO, "%s: %s: %s", dir, what, strerror(errno));
}

enum status segment_sync_names(const char *dir, struct error *ret_error)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = fd >= 0 && fsync(fd) == 0;
    enum status st = ok ? ST_OK : fail(ret_error, dir, "cannot be synced");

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

    if (!d && errno == ENOENT && only_looks) /* one that is yet to be made */
        return ST_OK;
    if (!d)
        return fail(ret_error, dir, "cannot be listed");
    while ((e = file_next(d))) {
        size_t len = strlen(e->d_name);
        char path[MVCC_FILE_BYTES + 256], *end;
        uint64_t sequence = strtoull(e->d_name, &end, 16);
        if (len > 4 && strcmp(e->d_name + len - 4, ".tmp") == 0) {
            snprintf(path, sizeof path, "%s/%s", dir, e->d_name);
            if (!only_looks)
                unlink(path); /* of a seal that never ended: nobody reads it */
        } else if (end == e->d_name + 16 && strcmp(end, ".tdb") == 0) {
            list = mem_grow(list, &cap, count + 1, sizeof *list);
            list[count++] = sequence;
        }
    }
    st = errno ? fail(ret_error, dir, "cannot be listed") : ST_OK;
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
