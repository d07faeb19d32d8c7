/* SPDX-License-Identifier: Apache-2.0 */
#include "common/file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define READ_BYTES 65536u

bool file_read_with_stat(int fd, const struct stat *s, size_t bytes_max, struct buf *out)
{
    size_t expected = S_ISREG(s->st_mode) ? (size_t)s->st_size : 0, len = 0;

    (void)buf_reserve(out, MIN(MAX(expected, READ_BYTES), bytes_max) + 1);
    while (len < bytes_max) {
        size_t wanted = MIN(MAX(out->cap - out->end, 1), bytes_max - len);
        ssize_t n = TEMP_FAILURE_RETRY(read(fd, buf_reserve(out, wanted), wanted));

        if (n <= 0)
            return n == 0;
        buf_commit(out, (size_t)n);
        len += (size_t)n;
        if (len == expected && (size_t)n < wanted) /* saves the read that returns 0 */
            break;
    }
    return true;
}

bool file_read_all(int fd, size_t bytes_max, struct buf *out)
{
    struct stat s;

    return fstat(fd, &s) == 0 && file_read_with_stat(fd, &s, bytes_max, out);
}

bool file_write_all(int fd, const void *data, size_t len)
{
    const uint8_t *p = data;

    while (len) {
        ssize_t n = write(fd, p, len);
        if (n < 0 && errno == EINTR)
            continue;
        if (n == 0)
            errno = EIO; /* no progress and no reason: trying for ever is no answer */
        if (n <= 0)
            return false;
        p += n;
        len -= (size_t)n;
    }
    return true;
}

int file_create_fresh(int dir_fd, const char *name)
{
    if (unlinkat(dir_fd, name, 0) < 0 && errno != ENOENT)
        return -1;
    return openat(dir_fd, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

bool file_sync_and_evict(int fd)
{
    if (fsync(fd) < 0)
        return false;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* some file systems ignore it */
    return true;
}

struct dirent *file_next(DIR *dir)
{
    struct dirent *e;

    do {
        errno = 0;
        e = readdir(dir);
    } while (e && (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0));
    return e;
}

static int64_t read_mount_id(int fd)
{
    static const char label[] = "\nmnt_id:"; /* the third line */
    char path[sizeof "/proc/self/fdinfo/-2147483648"], text[128] = "";
    const char *found;
    int info;

    snprintf(path, sizeof path, "/proc/self/fdinfo/%d", fd);
    info = open(path, O_RDONLY | O_CLOEXEC);
    if (info < 0)
        return -1;
    found = read(info, text, sizeof text - 1) > 0 ? strstr(text, label) : NULL;
    close(info);
    return found ? strtoll(found + strlen(label), NULL, 10) : -1;
}

/* statx comes first, because it takes one call instead of five and works without /proc. */
int64_t file_get_mount_id(int dir_fd, const char *name, int flags)
{
    struct statx s;
    int64_t id;
    int fd;

    if (statx(dir_fd, name, flags | AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_MNT_ID, &s) == 0 && s.stx_mask & STATX_MNT_ID)
        return (int64_t)s.stx_mnt_id;
    if (!*name)
        return read_mount_id(dir_fd);
    fd = openat(dir_fd, name, O_PATH | O_CLOEXEC | (flags & AT_SYMLINK_NOFOLLOW ? O_NOFOLLOW : 0));
    if (fd < 0)
        return -1;
    id = read_mount_id(fd);
    close(fd);
    return id;
}

bool file_is_mount_point(int dir_fd, const char *name)
{
    int error = errno;
    int64_t id = file_get_mount_id(dir_fd, name, AT_SYMLINK_NOFOLLOW), parent_id;
    char copy[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", name);
    parent_id = file_get_mount_id(dir_fd, dirname(copy), 0);
    errno = error;
    return id >= 0 && parent_id >= 0 && id != parent_id;
}

static int (*opener)(const char *path, bool may_block);

void file_set_opener(int (*open_fn)(const char *path, bool may_block))
{
    opener = open_fn;
}

int file_open_configured(const char *path, bool may_block)
{
    return opener ? opener(path, may_block) : open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC | (may_block ? 0 : O_NONBLOCK));
}
