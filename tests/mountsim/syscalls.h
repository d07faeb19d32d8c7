/* SPDX-License-Identifier: Apache-2.0 */
/* The simulated kernel's system calls (file_calls.c, name_calls.c). Each returns 0 or an errno. Paths are relative to the mount. */
#ifndef TESTS_MOUNTSIM_SYSCALLS_H
#define TESTS_MOUNTSIM_SYSCALLS_H

#include "tests/mountsim/caches.h"

struct open_file {
    struct inode *inode; /* NULL: closed */
    uint64_t fh, owner;
    uint32_t flags, open_flags; /* O_* and FOPEN_* */
    bool is_created, has_flock;
};

int sys_stat(const struct caller *c, const char *path, struct fuse_attr *ret_attr);
int sys_chmod(const struct caller *c, const char *path, mode_t mode);
/* mode: of a new file. */
int sys_open(const struct caller *c, const char *path, uint32_t flags, mode_t mode, struct open_file *ret_file);
/* Reads until the end. It starts at the offset that is the length of *ret_content, and appends to that. */
int sys_read_all(const struct caller *c, const struct open_file *f, struct buf *ret_content);
/* Writes at the start, or with O_APPEND at the end. */
int sys_write(const struct caller *c, const struct open_file *f, struct slice data);
/* Takes or releases an exclusive lock on the whole file, with flock(2) or F_SETLKW. */
int sys_lock(const struct caller *c, struct open_file *f, bool is_flock, bool takes);
int sys_close(const struct caller *c, struct open_file *f);

/* Appends each name with its NUL. */
int sys_list(const struct caller *c, const char *path, struct buf *ret_names);
int sys_mkdir(const struct caller *c, const char *path);
/* Makes a link with a fixed target. sys_stat() of a link is lstat(2). */
int sys_symlink(const struct caller *c, const char *path);
/* unlink(2), or rmdir(2) for a directory. */
int sys_remove(const struct caller *c, const char *path);
/* flags: RENAME_* */
int sys_rename(const struct caller *c, const char *from, const char *to, unsigned flags);

#endif
