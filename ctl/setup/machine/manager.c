/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/manager.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "net/socket/unix_packet.h"
#include "net/socket/unix_probe.h"

#define SHOW_BYTES_MAX 4096 /* of the output of systemctl show */

/* ---- raftctl run ---- */

/* Returns whether raftctl run listens. *ret_pid is its process, or 0 if that is in another PID namespace. */
static bool find_run(pid_t *ret_pid)
{
    return unix_probe(MANAGER_SOCKET, SOCK_SEQPACKET, ret_pid);
}

static bool has_run(void)
{
    return find_run(&(pid_t){0});
}

/* Returns false if raftctl run does not listen. A failure to send shows as a missing response. */
static bool send_request(struct manager_job *job, const char *verb, const char *unit)
{
    struct buf request = {0};

    *job = (struct manager_job){.verb = verb, .unit = unit, .fd = unix_packet_connect(MANAGER_SOCKET)};
    if (job->fd < 0)
        return false;
    buf_printf(&request, "%s %s", verb, unit ? unit : "");
    unix_packet_send(job->fd, buf_slice(&request));
    buf_fini(&request);
    job->is_pending = true;
    return true;
}

static enum status receive_response(struct manager_job *job, bool may_block, struct buf *output, struct error *ret_error)
{
    static char response[MANAGER_RESPONSE_BYTES_MAX + 1];
    ssize_t n = unix_packet_receive(job->fd, may_block, response, sizeof response - 1);

    if (n < 0 && errno == EAGAIN)
        return ST_OK;
    manager_job_stop(job);
    if (n <= 0)
        return error_set(ret_error, ST_IO, "raftctl run has ended; start it, then run the same command again");
    response[n] = 0;
    job->result = (enum manager_result)response[0];
    if (job->result != MANAGER_DONE && job->result != MANAGER_INACTIVE)
        return error_set(ret_error, job->result == MANAGER_SKIPPED ? ST_NOT_FOUND : ST_IO, "%s", response + 1);
    if (output)
        buf_append_text(output, response + 1);
    return ST_OK;
}

enum status manager_call(const char *verb, const char *unit, struct buf *output, bool *ret_is_inactive, struct error *ret_error)
{
    struct manager_job job;

    if (!send_request(&job, verb, unit))
        return error_set(ret_error, ST_UNREACHABLE, "raftctl run is not running; %s", manager_has_systemd() ? "use systemctl" : "start it");
    RETURN_IF_ERROR(receive_response(&job, true, output, ret_error));
    *ret_is_inactive = job.result == MANAGER_INACTIVE;
    return ST_OK;
}

/* ---- systemd ---- */

bool manager_has_systemd(void)
{
    return access("/run/systemd/system", F_OK) == 0;
}

static enum status fail_without_manager(struct error *ret_error)
{
    return error_set(ret_error, ST_IO, "neither systemd nor raftctl run is running; start raftctl run, then run the same command again");
}

static bool changes_links(const struct manager_job *job)
{
    return strcmp(job->verb, "enable") == 0 || strcmp(job->verb, "disable") == 0;
}

/*
 * systemd does not sync the links of enabled units. After a power cut, a new voter would not start. Most of these directories belong to
 * other units, so unlike machine_sync_dir this skips one that cannot be opened, is read-only or does not support fsync.
 */
static enum status sync_links(struct error *ret_error)
{
    CLEANUP(globfree) glob_t dirs = {0};

    glob("/etc/systemd/system/*.wants/", 0, NULL, &dirs);
    glob("/etc/systemd/system/", GLOB_APPEND, NULL, &dirs);
    for (size_t i = 0; i < dirs.gl_pathc; i++) {
        CLEANUP(close_cleanup) int fd = open(dirs.gl_pathv[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0 && fsync(fd) < 0 && errno != EINVAL && errno != EROFS)
            return error_set(ret_error, ST_IO, "%s: cannot sync the directory: %s", dirs.gl_pathv[i], strerror(errno));
    }
    return ST_OK;
}

static enum status spawn_systemctl(struct manager_job *job, struct error *ret_error)
{
    bool persists = changes_links(job);
    const char *argv[] = {"systemctl", job->verb, persists ? "--now" : job->unit, persists ? job->unit : NULL, NULL};
    enum status st;

    job->systemctl = (struct subprocess){.argv = argv, .limit_s = SUBPROCESS_LONG_S};
    st = subprocess_start(&job->systemctl, ret_error);
    job->is_pending = st == ST_OK;
    return st != ST_OK && !manager_has_systemd() ? fail_without_manager(ret_error) : st;
}

static enum status wait_for_systemctl(struct manager_job *job, bool may_block, struct error *ret_error)
{
    if (!may_block && !subprocess_has_ended(&job->systemctl))
        return ST_OK;
    job->is_pending = false;
    RETURN_IF_ERROR(subprocess_finish(&job->systemctl, NULL, ret_error));
    if (changes_links(job))
        RETURN_IF_ERROR(sync_links(ret_error));
    if (job->systemctl.status == 0)
        return ST_OK;
    if (!job->unit)
        return error_set(ret_error, ST_IO, "systemctl %s failed; fix the cause, then run the same command again", job->verb);
    return error_set(ret_error, ST_IO, "cannot %s %s; see journalctl -u %s, fix the cause, then run the same command again",
                     strcmp(job->verb, "enable") == 0 ? "start" : job->verb, job->unit, job->unit);
}

/* The exit status proves nothing: in a chroot or with SYSTEMD_OFFLINE, systemctl ignores the command and succeeds. */
static enum status read_property(const char *unit, const char *option, struct buf *value, struct error *ret_error)
{
    const char *argv[] = {"systemctl", "show", option, unit, NULL};
    struct subprocess p = {.argv = argv, .streams = {[STDOUT_FILENO] = SUBPROCESS_CAPTURE}, .limit_s = SUBPROCESS_BRIEF_S};
    char line[SHOW_BYTES_MAX];
    struct slice state = slice_of_text("");

    if (subprocess_start(&p, ret_error) == ST_OK && fgets(line, sizeof line, p.output))
        state = slice_trim(slice_of_text(line));
    RETURN_IF_ERROR(subprocess_finish(&p, NULL, ret_error));
    if (!slice_strip_prefix(&state, slice_of_text(strchr(option, '=') + 1)) || !slice_strip_prefix(&state, slice_of_text("="))) {
        if (!manager_has_systemd())
            return fail_without_manager(ret_error);
        return error_set(ret_error, ST_IO, "systemctl cannot reach systemd; check systemctl status %s", unit);
    }
    buf_append_slice(value, state);
    return ST_OK;
}

static enum status check_systemd_unit(const char *unit, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf state = {0};

    RETURN_IF_ERROR(read_property(unit, "--property=LoadState", &state, ret_error));
    if (!slice_is(buf_slice(&state), "loaded"))
        return error_set(ret_error, ST_NOT_FOUND,
                         "systemd cannot start %s, which is %s; install or unmask it (on Debian, a member needs the package raftd)", unit,
                         buf_text(&state));
    return ST_OK;
}

/* ---- either ---- */

static bool may_share_root(pid_t pid)
{
    char path[sizeof "/proc/-2147483648/root"];
    struct stat own, other;

    snprintf(path, sizeof path, "/proc/%d/root", (int)pid);
    if (stat(path, &other) < 0)
        return errno != ENOENT; /* a container may deny the access */
    return stat("/", &own) == 0 && own.st_dev == other.st_dev && own.st_ino == other.st_ino;
}

/* A chroot that shares /run reaches the manager outside, whose services would not see the files written here. */
static enum status check_root(const char *manager, pid_t pid, struct error *ret_error)
{
    if (may_share_root(pid))
        return ST_OK;
    return error_set(ret_error, ST_IO,
                     "%s runs outside this chroot or container, or /proc is not mounted; run the command where the services run", manager);
}

enum status manager_check(const char *unit, struct error *ret_error)
{
    pid_t pid;

    if (find_run(&pid))
        return check_root("raftctl run", pid, ret_error);
    if (manager_has_systemd())
        RETURN_IF_ERROR(check_root("systemd", 1, ret_error));
    return check_systemd_unit(unit, ret_error);
}

enum status manager_check_active(const char *unit, struct error *ret_error)
{
    bool is_run = has_run(), is_inactive = false;
    CLEANUP(buf_fini) struct buf state = {0};

    if (is_run) {
        RETURN_IF_ERROR(manager_call("status", unit, &state, &is_inactive, ret_error));
    } else {
        RETURN_IF_ERROR(read_property(unit, "--property=ActiveState", &state, ret_error));
        is_inactive = !slice_is(buf_slice(&state), "active");
    }
    if (is_inactive)
        return error_set(ret_error, ST_IO, "%s does not stay up; see %s%s, fix the cause, then run the same command again", unit,
                         is_run ? "the output of raftctl run" : "journalctl -u ", is_run ? "" : unit);
    return ST_OK;
}

const char *manager_get_command(void)
{
    return has_run() ? "raftctl service" : "systemctl";
}

const char *manager_get_disable_command(void)
{
    return has_run() ? "raftctl service disable" : "systemctl disable --now";
}

const char *manager_get_raftd_log(void)
{
    return has_run() ? "the output of raftctl run" : "journalctl -u raftd";
}

enum status manager_job_start(struct manager_job *job, const char *verb, const char *unit, struct error *ret_error)
{
    return send_request(job, verb, unit) ? ST_OK : spawn_systemctl(job, ret_error);
}

enum status manager_job_poll(struct manager_job *job, bool may_block, struct error *ret_error)
{
    if (!job->is_pending)
        return ST_OK;
    return job->fd < 0 ? wait_for_systemctl(job, may_block, ret_error) : receive_response(job, may_block, NULL, ret_error);
}

void manager_job_stop(struct manager_job *job)
{
    struct error ignored;

    if (job->is_pending && job->fd >= 0)
        close(job->fd);
    else if (job->is_pending)
        subprocess_stop(&job->systemctl, &ignored);
    job->is_pending = false;
}

enum status manager_do(const char *verb, const char *unit, struct error *ret_error)
{
    struct manager_job job;

    RETURN_IF_ERROR(manager_job_start(&job, verb, unit, ret_error));
    return manager_job_poll(&job, true, ret_error);
}
