/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/machine.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/mem.h"
#include "ctl/data/output_file.h"
#include "ctl/setup/machine/manager.h"

#define ACCOUNT "raftd"
#define LOCK_SILENCE_MS 2000
#define LOCK_POLL_MS 10

enum status machine_sync_dir(const char *path, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0 || fsync(fd) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot sync the directory: %s", path, strerror(errno));
    return ST_OK;
}

static enum status sync_parent(const char *path, struct error *ret_error)
{
    CLEANUP(free_cleanup) char *copy = mem_text(path);

    return machine_sync_dir(dirname(copy), ret_error);
}

/* Ignores the umask, because raftd and other users must reach the files. */
static enum status make_dir(const char *path, struct error *ret_error)
{
    mode_t mask = umask(0);
    int error = mkdir(path, 0755) < 0 ? errno : 0;

    umask(mask);
    if (error)
        return error == EEXIST ? ST_OK : error_set(ret_error, ST_IO, "%s: cannot create the directory: %s", path, strerror(error));
    return sync_parent(path, ret_error);
}

enum status machine_make_dirs(const char *path, struct error *ret_error)
{
    CLEANUP(free_cleanup) char *parent = mem_text(path);

    if (strcmp(path, "/") != 0)
        RETURN_IF_ERROR(machine_make_dirs(dirname(parent), ret_error));
    return make_dir(path, ret_error);
}

/* Only root can open the file, so no other user can hold the lock. */
static enum status lock_file(const char *path, int how, int *ret_fd, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

    if (fd < 0 || flock(fd, how) < 0)
        return error_set(ret_error, errno == EWOULDBLOCK ? ST_BUSY : ST_IO, "%s: cannot lock the file: %s", path, strerror(errno));
    *ret_fd = fd_take(&fd);
    return ST_OK;
}

enum status machine_wait_for_lock(const char *path, int *ret_fd, struct error *ret_error)
{
    return lock_file(path, LOCK_EX, ret_fd, ret_error);
}

enum status machine_wait_for_lock_aloud(const char *path, const char *waiting_text, int *ret_fd, struct error *ret_error)
{
    for (unsigned waited_ms = 0; waited_ms < LOCK_SILENCE_MS; waited_ms += LOCK_POLL_MS) {
        enum status st = lock_file(path, LOCK_EX | LOCK_NB, ret_fd, ret_error);

        if (st != ST_BUSY)
            return st;
        poll(NULL, 0, LOCK_POLL_MS);
    }
    fprintf(stderr, "%s\n", waiting_text);
    return machine_wait_for_lock(path, ret_fd, ret_error);
}

enum status machine_try_lock(const char *path, const char *busy_text, struct error *ret_error)
{
    int fd;
    enum status st = lock_file(path, LOCK_EX | LOCK_NB, &fd, ret_error);

    return st == ST_BUSY ? error_set(ret_error, st, "%s", busy_text) : st;
}

enum status machine_lock(const char *unit, struct error *ret_error)
{
    RETURN_IF_ERROR(manager_check(unit, ret_error));
    RETURN_IF_ERROR(make_dir(CLIENT_DIR, ret_error));
    return machine_try_lock(CLIENT_DIR "/.lock", "another raftctl init or join is running on this machine; wait until it ends", ret_error);
}

enum status machine_find_account(uid_t *ret_uid, gid_t *ret_gid, struct error *ret_error)
{
    const struct passwd *account = getpwnam(ACCOUNT);

    if (!account)
        return error_set(ret_error, ST_NOT_FOUND,
                         "the system user " ACCOUNT " does not exist; install the package raftd, or create the user and its group "
                         "with systemd-sysusers raftd.conf, useradd or adduser");
    *ret_uid = account->pw_uid;
    *ret_gid = account->pw_gid;
    return ST_OK;
}

enum status machine_read(const char *path, struct buf *content, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = -1;

    buf_fini(content);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return ST_OK;
    if (fd < 0 || !file_read_all(fd, MACHINE_FILE_BYTES_MAX, content))
        return error_set(ret_error, ST_IO, "%s: cannot read the file: %s", path, strerror(errno));
    return ST_OK;
}

enum status machine_write(const char *path, struct slice content, enum machine_access access, struct error *ret_error)
{
    static const mode_t modes[] = {[MACHINE_PUBLIC] = 0644, [MACHINE_ROOT] = 0600, [MACHINE_RAFTD] = 0640};
    CLEANUP(free_cleanup) char *dir = mem_text(path);
    CLEANUP(output_file_close) struct output_file file = {.fd = -1, .dir_fd = -1};
    uid_t uid = 0;
    gid_t gid = 0;

    RETURN_IF_ERROR(make_dir(dirname(dir), ret_error));
    if (access == MACHINE_RAFTD)
        RETURN_IF_ERROR(machine_find_account(&uid, &gid, ret_error));
    RETURN_IF_ERROR(output_file_open(&file, path, ret_error));
    if (fchown(file.fd, 0, gid) < 0 || fchmod(file.fd, modes[access]) < 0 || !file_write_all(file.fd, content.data, content.len))
        return output_file_fail(&file, errno, ret_error);
    return output_file_commit(&file, ret_error);
}

enum status machine_remove(const char *path, struct error *ret_error)
{
    if (unlink(path) < 0)
        return errno == ENOENT ? ST_OK : error_set(ret_error, ST_IO, "%s: cannot remove the file: %s", path, strerror(errno));
    return sync_parent(path, ret_error);
}
