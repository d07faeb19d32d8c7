/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/run/services.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/file.h"
#include "common/log.h"
#include "ctl/setup/machine/machine.h"
#include "net/socket/unix_packet.h"
#include "fskeys/fuse_module.h"

/* ---- the list ---- */

enum status services_get(struct services *all, const char *name, struct service **ret_service, struct error *ret_error)
{
    struct service added = {.process.notify_fd = -1}, *s = all->list;

    RETURN_IF_ERROR(unit_find(name, &added.unit, added.name, ret_error));
    while (s < all->list + all->count && strcmp(s->name, added.name) != 0)
        s++;
    if (s == all->list + SERVICES_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "raftctl run has its limit of %d services; disable some, and restart it",
                         SERVICES_MAX);
    if (s == all->list + all->count)
        all->list[all->count++] = added;
    *ret_service = s;
    return ST_OK;
}

static enum status start_enabled(struct services *all, const char *file_name, struct error *ret_error)
{
    struct service *s = NULL;

    RETURN_IF_ERROR(services_get(all, file_name, &s, ret_error));
    if (strcmp(s->name, file_name) != 0) /* a disable would not find the file */
        return error_set(ret_error, ST_BAD_ARGUMENT, "rename it to %s", s->name);
    lifecycle_start(&s->life);
    return ST_OK;
}

enum status services_load(struct services *all, struct error *ret_error)
{
    DIR *dir = opendir(SERVICES_DIR);
    struct service *s = NULL;

    if (!dir && errno != ENOENT)
        return error_set(ret_error, ST_IO, SERVICES_DIR ": cannot read the directory: %s", strerror(errno));
    for (const struct unit *u = units; u < units + UNIT_COUNT; u++)
        INVARIANT(strchr(u->name, '@') || services_get(all, u->name, &s, ret_error) == ST_OK);
    if (!dir)
        return ST_OK;
    for (const struct dirent *entry = file_next(dir); entry; entry = file_next(dir)) {
        struct error error;
        if (start_enabled(all, entry->d_name, &error) != ST_OK)
            log_warning("run.service_failed", "ignoring " SERVICES_DIR "/%s: %s", entry->d_name, error.text);
    }
    closedir(dir);
    return ST_OK;
}

static void format_marker(const struct service *s, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, SERVICES_DIR "/%s", s->name);
}

bool service_is_enabled(const struct service *s)
{
    char path[PATH_MAX];

    format_marker(s, path);
    return access(path, F_OK) == 0;
}

enum status service_set_enabled(const struct service *s, bool is_enabled, struct error *ret_error)
{
    char path[PATH_MAX];
    int fd;

    format_marker(s, path);
    if (!is_enabled)
        return machine_remove(path, ret_error);
    RETURN_IF_ERROR(machine_make_dirs(SERVICES_DIR, ret_error));
    fd = open(path, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0)
        return error_set(ret_error, ST_IO, "%s: cannot create the file: %s", path, strerror(errno));
    close(fd);
    return machine_sync_dir(SERVICES_DIR, ret_error);
}

void service_describe(const struct service *s, struct buf *out)
{
    static const char *const states[] = {[PHASE_STOPPED] = "inactive", [PHASE_PAUSED] = "activating",     [PHASE_STARTING] = "activating",
                                         [PHASE_RUNNING] = "active",   [PHASE_STOPPING] = "deactivating", [PHASE_KILLED] = "deactivating"};
    char pid[sizeof "-2147483648"] = "-";

    if (s->process.pid)
        snprintf(pid, sizeof pid, "%d", (int)s->process.pid);
    buf_printf(out, "%-20s %-12s %-8s %7s%s%s\n", s->name, states[s->life.phase], service_is_enabled(s) ? "enabled" : "disabled", pid,
               *s->text ? "  " : "", s->text);
}

/* ---- the processes ---- */

static void end_process(struct service *s, bool may_restart, const char *why)
{
    bool was_requested = s->life.must_end;

    if (s->process.notify_fd >= 0)
        close(s->process.notify_fd);
    s->process = (struct process){.notify_fd = -1};
    snprintf(s->text, sizeof s->text, "%.*s", (int)sizeof s->text - 1, why);
    lifecycle_on_exit(&s->life, may_restart, clock_monotonic_ns());
    if (was_requested)
        log_info("run.service_stopped", "stopped %s: %s", s->name, why);
    else if (may_restart)
        log_warning("run.service_failed", "%s: %s; restarting it in %lld seconds", s->name, why, LIFECYCLE_PAUSE_NS / NS_PER_S);
    else
        log_warning("run.service_failed", "%s: %s; fix the cause, then run raftctl service start %s", s->name, why, s->name);
}

static void spawn_process(struct service *s)
{
    CLEANUP(free_cleanup) char *condition = s->unit->condition ? unit_expand(s->name, s->unit->condition) : NULL;
    struct error error;

    *s->text = 0;
    if (s->unit->where)
        fuse_module_load();
    s->is_skipped = condition && access(condition, F_OK) < 0;
    if (s->is_skipped) {
        snprintf(s->text, sizeof s->text, "%s does not exist", condition);
        log_notice("run.service_skipped", "skipped %s: %s", s->name, s->text);
        lifecycle_on_exit(&s->life, false, 0);
    } else if (launch(s->unit, s->name, &s->process, &error) != ST_OK) {
        end_process(s, true, error.text);
    } else {
        log_info("run.service_started", "started %s pid=%d", s->name, (int)s->process.pid);
        if (!s->unit->notifies)
            lifecycle_on_ready(&s->life);
    }
}

/* Returns false if the service has no process. */
static bool send_signal(const struct service *s, int number)
{
    if (s->process.pid && kill(s->process.pid, number) < 0)
        log_warning("run.service_failed", "cannot signal %s: %s; give raftctl run the capability KILL", s->name, strerror(errno));
    return s->process.pid != 0;
}

bool service_reload(const struct service *s)
{
    return s->unit->reloads && send_signal(s, SIGHUP);
}

void service_receive(struct service *s)
{
    char message[SERVICE_TEXT_BYTES];
    ssize_t n = unix_packet_receive(s->process.notify_fd, false, message, sizeof message);

    for (struct slice rest = slice_of(message, n > 0 ? (size_t)n : 0); rest.len;) {
        struct slice line = slice_cut_at(&rest, '\n');
        if (slice_is(line, "READY=1"))
            lifecycle_on_ready(&s->life);
        if (slice_strip_prefix(&line, slice_of_text("STATUS="))) {
            CLEANUP(buf_fini) struct buf shown = {0};
            escape_name(line, &shown);
            snprintf(s->text, sizeof s->text, "%s", buf_text(&shown));
        }
    }
}

void services_reap(struct services *all)
{
    int status;

    for (pid_t pid = waitpid(-1, &status, WNOHANG); pid > 0; pid = waitpid(-1, &status, WNOHANG))
        for (struct service *s = all->list; s < all->list + all->count; s++) {
            char why[SERVICE_TEXT_BYTES];
            if (s->process.pid != pid)
                continue;
            if (WIFEXITED(status))
                snprintf(why, sizeof why, "it exited with status %d", WEXITSTATUS(status));
            else
                snprintf(why, sizeof why, "it was killed by signal %d", WTERMSIG(status));
            end_process(s, unit_restarts_after(s->unit, status), why);
        }
}

bool services_run_from(const struct services *all, const struct unit *first)
{
    for (const struct service *s = all->list; s < all->list + all->count; s++)
        if (s->unit >= first && lifecycle_has_process(&s->life))
            return true;
    return false;
}

void services_shut_down(struct services *all)
{
    all->is_shutting_down = true;
    for (struct service *s = all->list; s < all->list + all->count; s++)
        lifecycle_stop(&s->life);
}

static void perform_due_actions(struct service *s, bool may_terminate)
{
    for (;;) {
        enum lifecycle_action action = lifecycle_step(&s->life, may_terminate, clock_monotonic_ns());
        if (action == LIFECYCLE_WAIT)
            return;
        if (action == LIFECYCLE_SPAWN)
            spawn_process(s);
        else
            send_signal(s, action == LIFECYCLE_KILL ? SIGKILL : SIGTERM);
    }
}

int64_t services_advance(struct services *all)
{
    int64_t next_ns = INT64_MAX;

    for (struct service *s = all->list; s < all->list + all->count; s++) {
        bool may_terminate = !all->is_shutting_down || !services_run_from(all, s->unit + 1);
        perform_due_actions(s, may_terminate);
        if (lifecycle_get_deadline_ns(&s->life) < next_ns)
            next_ns = lifecycle_get_deadline_ns(&s->life);
    }
    return next_ns;
}
