/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/mount_unit.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>

#include "common/subprocess.h"
#include "fsd/mountpoint.h"

#define SUFFIX ".mount\n"
#define SCOPE_FORMAT "raftfs-guard-%d.scope"
#define NUMBER_BYTES 16
#define RESTART_PAUSE_S 2 /* systemd gives a unit up after more than 5 starts in 10 seconds */

bool mount_unit_find(char ret_name[MOUNT_UNIT_NAME_BYTES])
{
    FILE *file = fopen("/proc/self/cgroup", "re");
    char *line = NULL;
    size_t cap = 0;
    bool is_found = false;

    while (file && !is_found && getline(&line, &cap, file) > 0) {
        const char *name = strrchr(line, '/');
        is_found = name && strstr(name, SUFFIX);
        if (is_found) {
            name += name[1] == '_' ? 2 : 1; /* systemd escapes names that the kernel might use */
            snprintf(ret_name, MOUNT_UNIT_NAME_BYTES, "%.*s", (int)strcspn(name, "\n"), name);
        }
    }
    free(line);
    if (file)
        fclose(file);
    return is_found;
}

bool mount_unit_leave(void)
{
    char pid[NUMBER_BYTES], scope[sizeof SCOPE_FORMAT + NUMBER_BYTES];
    /* Without default dependencies, a shutdown does not wait for the scope, which ends with the mount. */
    /* clang-format off */
    const char *const argv[] = {
        "busctl", "--timeout=5", "call", "--", "org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager",
        "StartTransientUnit", "ssa(sv)a(sa(sv))", scope, "fail",
        "3", "PIDs", "au", "1", pid, "Description", "s", "Guard of a raftfs mount", "DefaultDependencies", "b", "false",
        "0", NULL};
    /* clang-format on */

    snprintf(pid, sizeof pid, "%d", getpid());
    snprintf(scope, sizeof scope, SCOPE_FORMAT, getpid());
    return subprocess_run_quietly(argv);
}

void mount_unit_warn_inside(const char *name)
{
    openlog("raftfs", LOG_PID, LOG_DAEMON);
    syslog(LOG_WARNING, "cannot move the guard to a scope of its own, which needs D-Bus; after systemctl kill, restart %s by hand", name);
}

void mount_unit_restart(const char *name, const char *dir)
{
    struct error error;
    sigset_t stop;

    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    signal(SIGTERM, SIG_DFL);
    sigprocmask(SIG_UNBLOCK, &stop, NULL);
    sleep(RESTART_PAUSE_S);
    if (!mountpoint_is_dead(dir))
        return;
    openlog("raftfs", LOG_PID, LOG_DAEMON);
    syslog(LOG_ERR, "raftfs has crashed or was killed; restarting %s", name);
    if (mountpoint_clear(dir, &error) != ST_OK) /* systemd's own umount may fail while files are open */
        syslog(LOG_ERR, "%s", error.text);
    /* The job mode keeps a pending stop or shutdown in force. */
    execlp("systemctl", "systemctl", "--no-block", "--job-mode=fail", "restart", "--", name, (char *)NULL);
    syslog(LOG_ERR, "cannot run systemctl; restart %s by hand", name);
}
