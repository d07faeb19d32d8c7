/* SPDX-License-Identifier: Apache-2.0 */
/* raftfs and the keeper share a socket. The keeper sends at most one message, the reason for a failure, and each side waits for the end. */
#include "fsd/backup_store.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/backup_mount.h"
#include "common/cleanup.h"
#include "common/subprocess.h"
#include "fsd/embedded.h"
#include "fskeys/private_store.h"

#define KEEPER_NAME "backup-keeper" /* not "raftfs", so that killing raftfs by name spares it */
#define KEEPER_FD (STDERR_FILENO + 1)
#define DEFAULT_TMPDIR "/var/tmp" /* /tmp is often in memory */
#define POLL_MS 10
#define IDLE_POLL_MS 1000
#define OPEN_DIRS_MAX 16

/* Returns whether the other side has sent something, or has ended. */
static bool wait_for_peer(int fd, int timeout_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) > 0;
}

/* ---- the keeper ---- */

/* raftctl snapshot restore and raftd read the same variables. */
static void set_member_environment(const struct private_store *s)
{
    char cluster[sizeof PRIVATE_STORE_NAME + sizeof s->peer_url];

    snprintf(cluster, sizeof cluster, PRIVATE_STORE_NAME "=%s", s->peer_url);
    embedded_forget_settings();
    setenv(BACKUP_MOUNT_VARIABLE, "1", 1);
    setenv("ETCD_NAME", PRIVATE_STORE_NAME, 1);
    setenv("ETCD_DATA_DIR", s->data_dir, 1);
    setenv("ETCD_INITIAL_CLUSTER", cluster, 1);
    setenv("ETCD_LISTEN_CLIENT_URLS", s->client_url, 1);
    setenv("ETCD_ADVERTISE_CLIENT_URLS", s->client_url, 1);
    setenv("ETCD_LISTEN_PEER_URLS", s->peer_url, 1);
    setenv("ETCD_INITIAL_ADVERTISE_PEER_URLS", s->peer_url, 1);
}

/* Waits until the program or raftfs has ended. In the second case, it kills the program, whose data is no longer needed. */
static enum status wait_for_program(struct subprocess *p, int poll_ms, struct error *ret_error)
{
    while (!subprocess_has_ended(p))
        if (wait_for_peer(KEEPER_FD, poll_ms)) {
            kill(p->pid, SIGKILL);
            break;
        }
    return subprocess_finish(p, NULL, ret_error);
}

static enum status restore(const char *backup, const struct private_store *s, struct error *ret_error)
{
    char program[PATH_MAX];
    const char *const argv[] = {program, "snapshot", "restore", "--", backup, NULL};
    struct subprocess p = {.argv = argv, .streams = {SUBPROCESS_DISCARD, SUBPROCESS_DISCARD}, .limit_s = SUBPROCESS_BRIEF_S};

    embedded_find_program("raftctl", "ctl", program, sizeof program);
    RETURN_IF_ERROR(subprocess_start(&p, ret_error));
    RETURN_IF_ERROR(wait_for_program(&p, POLL_MS, ret_error));
    if (p.status != 0)
        return error_set(ret_error, ST_IO, "%s: cannot unpack the backup into %s, whose place TMPDIR sets; see the message above", backup,
                         s->home);
    return ST_OK;
}

/* Inherited descriptors would keep the reader of a pipe waiting, and the working directory would block an unmount. */
static void leave_caller(void)
{
    CLEANUP(close_cleanup) int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);

    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        dup2(null_fd, fd);
    (void)!chdir("/");
}

/* Always fails, but raftfs reads the error only while it waits for the store. */
static enum status serve(const char *backup, struct error *ret_error)
{
    char program[PATH_MAX];
    const char *const argv[] = {program, "--log-level=error", "--scrub-time=0", NULL};
    struct subprocess p = {.argv = argv,
                           .streams = {SUBPROCESS_DISCARD, SUBPROCESS_DISCARD, SUBPROCESS_CAPTURE},
                           .advice = "install raftd, or set RAFTFS_RAFTD",
                           .limit_s = SUBPROCESS_BRIEF_S};

    embedded_find_raftd(program, sizeof program);
    RETURN_IF_ERROR(subprocess_start(&p, ret_error));
    leave_caller();
    RETURN_IF_ERROR(wait_for_program(&p, IDLE_POLL_MS, ret_error));
    return error_set(ret_error, ST_IO, "%s: raftd cannot open the backup: %.*s", backup, (int)strcspn(p.complaint, "\n"), p.complaint);
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    (void)remove(path);
    return 0;
}

static void remove_home(const struct private_store *s)
{
    nftw(s->home, remove_entry, OPEN_DIRS_MAX, FTW_PHYS | FTW_DEPTH | FTW_MOUNT);
}

/* The keeper blocks all signals, so that it outlasts one that ends raftfs and the programs together. */
static void run_keeper(const char *backup, const struct private_store *s, int fd)
{
    struct error error = {0};
    sigset_t all;

    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    setsid();
    prctl(PR_SET_NAME, KEEPER_NAME);
    dup2(fd, KEEPER_FD);
    closefrom(KEEPER_FD + 1);
    fcntl(KEEPER_FD, F_SETFD, FD_CLOEXEC);
    set_member_environment(s);
    if (restore(backup, s, &error) != ST_OK || serve(backup, &error) != ST_OK)
        send(KEEPER_FD, error.text, strlen(error.text), MSG_NOSIGNAL);
    remove_home(s);
    _exit(0);
}

/* ---- raftfs ---- */

static enum status make_home(struct private_store *ret_store, struct error *ret_error)
{
    const char *set = getenv("TMPDIR"), *parent = set && *set == '/' ? set : DEFAULT_TMPDIR;
    char home[PRIVATE_STORE_HOME_BYTES];

    if ((size_t)snprintf(home, sizeof home, "%s/raftfs.XXXXXX", parent) >= sizeof home)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the path is too long for a Unix socket; set a shorter TMPDIR", parent);
    if (!mkdtemp(home))
        return error_set(ret_error, ST_IO, "%s: cannot create a directory for the backup: %s; set TMPDIR", parent, strerror(errno));
    private_store_init(ret_store, home);
    return ST_OK;
}

static enum status start_keeper(const char *backup, const struct private_store *s, int *ret_fd, struct error *ret_error)
{
    int ends[2] = {-1, -1};
    pid_t pid = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0 ? fork() : -1;
    CLEANUP(close_cleanup) int keeper_fd = ends[1];

    if (pid > 0) {
        *ret_fd = ends[0];
        return ST_OK;
    }
    if (pid < 0)
        error_set(ret_error, ST_IO, "cannot start a process for the backup: %s", strerror(errno));
    close_cleanup(&ends[0]);
    if (pid == 0)
        run_keeper(backup, s, keeper_fd);
    remove_home(s);
    return ST_IO;
}

static enum status wait_for_store(const struct private_store *s, int keeper_fd, struct error *ret_error)
{
    pid_t listener;

    while (!private_store_is_listening(s, &listener))
        if (wait_for_peer(keeper_fd, POLL_MS)) {
            *ret_error = (struct error){0};
            if (recv(keeper_fd, ret_error->text, sizeof ret_error->text - 1, 0) <= 0)
                error_set(ret_error, ST_IO, "the process that unpacks the backup was killed; remove %s", s->home);
            return ST_IO;
        }
    return ST_OK;
}

enum status backup_store_start(const char *backup, struct url *ret_url, int *ret_keeper_fd, struct error *ret_error)
{
    struct private_store s;
    int keeper_fd = -1;
    enum status st;

    if (access(backup, R_OK) < 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: cannot read the backup: %s", backup, strerror(errno));
    RETURN_IF_ERROR(make_home(&s, ret_error));
    RETURN_IF_ERROR(start_keeper(backup, &s, &keeper_fd, ret_error));
    st = wait_for_store(&s, keeper_fd, ret_error);
    if (st == ST_OK)
        st = url_parse(s.client_url, ret_url, ret_error);
    if (st != ST_OK) {
        backup_store_stop(keeper_fd);
        return st;
    }
    *ret_keeper_fd = keeper_fd;
    return ST_OK;
}

void backup_store_stop(int keeper_fd)
{
    char byte;

    shutdown(keeper_fd, SHUT_WR);
    while (TEMP_FAILURE_RETRY(recv(keeper_fd, &byte, 1, 0)) > 0)
        continue;
    close(keeper_fd);
}
