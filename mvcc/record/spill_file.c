/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/record/spill_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/file.h"
#include "mvcc/mvcc.h"

uint64_t spill_file_reserve(struct spill_file *f, size_t size)
{
    uint64_t offset = f->end, page = (uint64_t)sysconf(_SC_PAGESIZE);

    f->end += (size + page - 1) / page * page;
    return offset;
}

/* The next start removes a .tmp file that a crash has left between the two calls. */
static bool create(struct spill_file *f, const char *dir)
{
    char path[MVCC_FILE_BYTES];

    snprintf(path, sizeof path, "%s/spill.tmp", dir);
    f->fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    f->is_open = f->fd >= 0;
    if (f->is_open)
        unlink(path);
    return f->is_open;
}

/* write(2) reports a full disk as an error, while a store to a shared mapping would raise SIGBUS. */
int spill_file_store(struct spill_file *f, const char *dir, uint64_t offset, struct slice bytes, uint8_t **ret_map)
{
    void *map;

    if (!f->is_open && !create(f, dir))
        return errno;
    if (lseek(f->fd, (off_t)offset, SEEK_SET) < 0 || !file_write_all(f->fd, bytes.data, bytes.len))
        return errno;
    /* Only a hint: pages can be evicted once they are written, and a sync of the log then finds no backlog. */
    (void)sync_file_range(f->fd, (off_t)offset, (off_t)bytes.len, SYNC_FILE_RANGE_WRITE);
    map = mmap(NULL, bytes.len, PROT_READ | PROT_WRITE, MAP_PRIVATE, f->fd, (off_t)offset);
    if (map == MAP_FAILED)
        return errno;
    *ret_map = map;
    return 0;
}

void spill_file_release(struct spill_file *f, uint64_t offset, uint8_t *map, size_t len)
{
    if (map)
        munmap(map, len);
    f->end = offset;
    if (!f->is_open)
        return;
    if (!offset) {
        close(f->fd);
        f->is_open = false;
    } else if (ftruncate(f->fd, (off_t)offset) < 0) {
        return; /* closing the file frees the space later */
    }
}
