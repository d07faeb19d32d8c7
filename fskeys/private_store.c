/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/private_store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "net/socket/unix_probe.h"

void private_store_init(struct private_store *s, const char *home)
{
    snprintf(s->home, sizeof s->home, "%s", home);
    snprintf(s->data_dir, sizeof s->data_dir, "%s/data", home);
    snprintf(s->log, sizeof s->log, "%s/raftd.log", home);
    snprintf(s->client_url, sizeof s->client_url, "unix://%s/client.sock", home);
    snprintf(s->peer_url, sizeof s->peer_url, "unix://%s/peer.sock", home);
}

enum status private_store_locate(struct private_store *ret_store, struct error *ret_error)
{
    const char *xdg = getenv("XDG_DATA_HOME"), *home = getenv("HOME");
    char path[PRIVATE_STORE_HOME_BYTES];
    int n;

    if (xdg && *xdg == '/')
        n = snprintf(path, sizeof path, "%s/raftfs", xdg);
    else if (geteuid() == 0)
        n = snprintf(path, sizeof path, "/var/lib/raftfs");
    else if (home && *home == '/')
        n = snprintf(path, sizeof path, "%s/.local/share/raftfs", home);
    else
        return error_set(ret_error, ST_BAD_ARGUMENT, "no directory for the private store: set XDG_DATA_HOME or HOME to an absolute path");
    if (n < 0 || (size_t)n >= sizeof path)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s...: the path is too long for a Unix socket (%d bytes, at most %zu); set a shorter XDG_DATA_HOME", path, n,
                         sizeof path - 1);
    private_store_init(ret_store, path);
    return ST_OK;
}

bool private_store_exists(const struct private_store *s)
{
    return access(s->data_dir, F_OK) == 0;
}

bool private_store_is_locked(const struct private_store *s)
{
    char path[sizeof s->data_dir + sizeof "/lock"];
    CLEANUP(close_cleanup) int fd = -1;

    snprintf(path, sizeof path, "%s/lock", s->data_dir);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    return flock(fd, LOCK_SH | LOCK_NB) < 0 && errno == EWOULDBLOCK;
}

bool private_store_is_listening(const struct private_store *s, pid_t *ret_pid)
{
    return unix_probe(s->client_url + sizeof "unix://" - 1, SOCK_STREAM, ret_pid);
}
