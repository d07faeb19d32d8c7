/* SPDX-License-Identifier: Apache-2.0 */
/* Starting the private store. */
#include "fsd/embedded.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "fskeys/private_store.h"

#define START_NS_DEFAULT (300 * NS_PER_S) /* a large store on a slow disk loads for minutes */
#define START_NS_MIN (5 * NS_PER_S)
#define START_QUIET_NS (2 * NS_PER_S) /* after this time, the wait is logged */
#define START_POLL_NS (50 * NS_PER_MS)
#define HISTORY "5m" /* that a private store keeps: each write of a file leaves its old content for so long */

static enum status make_dirs(char *path, struct error *ret_error)
{
    for (char *p = path + 1;; p++) {
        char c = *p;
        if (c != '/' && c)
            continue;
        *p = 0;
        if (mkdir(path, 0700) < 0 && errno != EEXIST)
            return error_set(ret_error, ST_IO, "%s: cannot create the private store's directory: %s", path, strerror(errno));
        *p = c;
        if (!c)
            return ST_OK;
    }
}

void embedded_find_program(const char *name, const char *module, char *ret_path, size_t cap)
{
    char self[PATH_MAX] = "";
    ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
    char *dir;

    self[n > 0 ? n : 0] = 0;
    dir = dirname(self);
    snprintf(ret_path, cap, "%s/%s", dir, name);
    if (access(ret_path, X_OK) == 0 && !strstr(ret_path, "/fsd/"))
        return;
    snprintf(ret_path, cap, "%s/../%s/%s", dir, module, name);
    if (access(ret_path, X_OK) != 0)
        snprintf(ret_path, cap, "%s", name);
}

void embedded_find_raftd(char *ret_path, size_t cap)
{
    const char *set = getenv("RAFTFS_RAFTD");

    if (set)
        snprintf(ret_path, cap, "%s", set);
    else
        embedded_find_program("raftd", "raftd", ret_path, cap);
}

/* What the environment says of some other store is not meant for this one, nor is whoever waits for the mount. */
void embedded_forget_settings(void)
{
    char **to = environ;

    for (char **from = environ; *from; from++)
        if (strncmp(*from, "ETCD_", 5) != 0 && strncmp(*from, "NOTIFY_SOCKET=", 14) != 0)
            *to++ = *from;
    *to = NULL;
}

static void run_raftd(const char *program, const struct private_store *s)
{
    char cluster[sizeof PRIVATE_STORE_NAME + sizeof s->peer_url];
    int fd;

    snprintf(cluster, sizeof cluster, PRIVATE_STORE_NAME "=%s", s->peer_url);
    embedded_forget_settings();
    setsid();
    fd = open("/dev/null", O_RDWR);
    if (fd >= 0) {
        dup2(fd, STDIN_FILENO);
        dup2(fd, STDOUT_FILENO);
    }
    fd = open(s->log, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW, 0600);
    if (fd >= 0)
        dup2(fd, STDERR_FILENO);
    for (fd = 3; fd < 256; fd++)
        close(fd);
    execlp(program, "raftd", "--name", PRIVATE_STORE_NAME, "--data-dir", s->data_dir, "--listen-client-urls", s->client_url,
           "--advertise-client-urls", s->client_url, "--listen-peer-urls", s->peer_url, "--initial-advertise-peer-urls", s->peer_url,
           "--initial-cluster", cluster, "--auto-compaction-retention", HISTORY, (char *)NULL);
    dprintf(STDERR_FILENO, "raftfs: cannot run %s: %s; install raftd, or set RAFTFS_RAFTD\n", program, strerror(errno));
    _exit(127);
}

/* Starts raftd at most once, as soon as no other raftd holds the data directory, and waits until either of them listens. */
static enum status await_store(const struct private_store *s, int64_t wait_ns, struct error *ret_error)
{
    const char *home = s->home;
    char program[PATH_MAX];
    int64_t begin_ns = clock_monotonic_ns();
    bool has_exited = false, is_logged = false;
    pid_t pid = 0, listener;

    embedded_find_raftd(program, sizeof program);
    while (!private_store_is_listening(s, &listener)) {
        int64_t waited_ns = clock_monotonic_ns() - begin_ns;
        if (!pid && !private_store_is_locked(s)) {
            pid = fork();
            if (pid < 0)
                return error_set(ret_error, ST_IO, "cannot start the private store: fork: %s", strerror(errno));
            if (pid == 0)
                run_raftd(program, s);
        }
        has_exited = has_exited || (pid && waitpid(pid, NULL, WNOHANG) != 0);
        if (has_exited && !private_store_is_locked(s))
            return error_set(ret_error, ST_UNREACHABLE, "the private store did not start; see %s/raftd.log", home);
        if (waited_ns >= wait_ns)
            return error_set(ret_error, ST_TIMEOUT, "the private store is not ready after %lld s: see %s/raftd.log, or raise -o wait=",
                             (long long)(wait_ns / NS_PER_S), home);
        if (waited_ns >= START_QUIET_NS && !is_logged) {
            log_warning("mount.waiting_for_private_store", "waiting for the private store to start log=%s/raftd.log", home);
            is_logged = true;
        }
        nanosleep(&(struct timespec){.tv_nsec = START_POLL_NS}, NULL);
    }
    return ST_OK;
}

enum status embedded_start(int64_t wait_ns, struct url *ret_url, struct error *ret_error)
{
    struct private_store s;
    enum status st = private_store_locate(&s, ret_error);

    if (st == ST_OK)
        st = make_dirs(s.home, ret_error);
    if (st == ST_OK)
        st = url_parse(s.client_url, ret_url, ret_error);
    if (wait_ns < START_NS_MIN)
        wait_ns = wait_ns ? START_NS_MIN : START_NS_DEFAULT;
    return st == ST_OK ? await_store(&s, wait_ns, ret_error) : st;
}
