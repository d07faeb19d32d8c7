/* SPDX-License-Identifier: Apache-2.0 */
/* What the C library leaves to its callers. */
#ifndef COMMON_FILE_H
#define COMMON_FILE_H

#include <dirent.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/buf.h"

/*
 * Appends the rest of a file or pipe, but at most bytes_max bytes. A regular file, or a pipe with up to 64 KiB, takes one allocation, so no
 * copy of a secret stays in freed memory. Returns false with errno.
 */
bool file_read_all(int fd, size_t bytes_max, struct buf *out) MUST_CHECK;
/* Works as file_read_all, for a caller that has just called fstat(2). */
bool file_read_with_stat(int fd, const struct stat *s, size_t bytes_max, struct buf *out) MUST_CHECK;
/* write(2) may take part of it, or be interrupted: it goes on with the rest. False: an error, in errno; part of it may be written. */
bool file_write_all(int fd, const void *data, size_t len);
/*
 * Removes the name, and creates a file with mode 0600, open for reading and writing. So it never writes through a link or into a file that
 * the directory's owner has put there. Returns -1 with errno.
 */
int file_create_fresh(int dir_fd, const char *name);
/* Syncs a file and drops it from the page cache, so that the next read comes from the disk. Returns false with errno. */
bool file_sync_and_evict(int fd);
/* readdir(3) without . and .., which tells the end of a directory from one that cannot be read: NULL, and errno is 0, or says why. */
struct dirent *file_next(DIR *dir);

/*
 * Returns the ID of the mount that has this file, or -1 if it is unknown. An empty name is dir_fd itself, and `flags` is 0 or
 * AT_SYMLINK_NOFOLLOW. Before Linux 5.8 it needs /proc.
 */
int64_t file_get_mount_id(int dir_fd, const char *name, int flags);
/* Returns whether something is mounted on this name, which has no trailing slash. Does not follow a link, and keeps errno. */
bool file_is_mount_point(int dir_fd, const char *name);

/*
 * Opens a file that an option names, for reading, even if it has moved out of a sandbox's rules. Without may_block it uses O_NONBLOCK.
 * -1: an error, in errno.
 */
int file_open_configured(const char *path, bool may_block);
/* Replaces open(2) in file_open_configured. A sandboxed program calls it once, before it starts a thread. */
void file_set_opener(int (*open_fn)(const char *path, bool may_block));

#endif
