/* SPDX-License-Identifier: Apache-2.0 */
#include "common/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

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

struct dirent *file_next(DIR *dir)
{
    struct dirent *e;

    do {
        errno = 0;
        e = readdir(dir);
    } while (e && (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0));
    return e;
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

FILE *file_fopen_configured(const char *path)
{
    int fd = file_open_configured(path, true);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "r");

    if (fd >= 0 && !f)
        close(fd);
    return f;
}
