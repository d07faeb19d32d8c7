/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/run/launch.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <grp.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/mem.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"
#include "ctl/sync/disk/walk.h"
#include "net/socket/unix_packet.h"

#define DEFAULT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#define MOUNT_ARGUMENTS 4 /* -o OPTIONS WHAT WHERE */

/* The state of the child between fork and exec. It frees nothing. */
static struct {
    const struct unit *unit;
    const char *name;
    char notify_path[PATH_MAX];
    const char *argv[UNIT_LIST_MAX + MOUNT_ARGUMENTS + 1];
    size_t argc;
    uid_t uid;
    gid_t gid;
} child;

static enum status fail(const char *action, const char *object, struct error *ret_error)
{
    return error_set(ret_error, ST_IO, "cannot %s %s: %s", action, object, strerror(errno));
}

/* A POSIX lock survives exec, but the service's own children do not inherit it. */
static enum status lock_service(struct error *ret_error)
{
    struct flock other = {.l_type = F_WRLCK};
    char path[PATH_MAX];
    int fd;

    snprintf(path, sizeof path, MANAGER_DIR "/%s.lock", child.name);
    fd = open(path, O_RDONLY | O_CREAT, 0600);
    if (fd < 0 || fcntl(fd, F_GETLK, &other) < 0 || fcntl(fd, F_SETLK, &(struct flock){.l_type = F_RDLCK}) < 0)
        return fail("lock", path, ret_error);
    if (other.l_type != F_UNLCK)
        return error_set(ret_error, ST_BUSY, "process %d of an earlier raftctl run has not ended yet", (int)other.l_pid);
    return ST_OK;
}

static enum status load_variables(const char *path, struct error *ret_error)
{
    CLEANUP(env_file_fini) struct env_file file = {0};

    RETURN_IF_ERROR(env_file_read(&file, path, ret_error));
    for (struct slice rest = buf_slice(&file.settings); rest.len;) {
        const char *name = (const char *)slice_cut_at(&rest, 0).data;
        const char *value = (const char *)slice_cut_at(&rest, 0).data;
        setenv(name, value, true);
    }
    return ST_OK;
}

static enum status set_variables(struct error *ret_error)
{
    const struct unit *u = child.unit;

    setenv("PATH", DEFAULT_PATH, false);
    for (size_t i = 0; i < UNIT_LIST_MAX && u->variables[i]; i++)
        putenv(mem_text(u->variables[i]));
    for (size_t i = 0; i < UNIT_LIST_MAX && u->variable_files[i]; i++)
        RETURN_IF_ERROR(load_variables(u->variable_files[i], ret_error));
    if (u->notifies)
        setenv("NOTIFY_SOCKET", child.notify_path, true);
    else
        unsetenv("NOTIFY_SOCKET");
    return ST_OK;
}

/* Returns false if the line has syntax that only systemd understands. */
static bool parse_drop_in_line(struct slice line, struct env_file *settings)
{
    struct slice name, value;
    bool is_setting = text_setting(line, &name, &value);

    if (is_setting && (slice_is(name, "What") || slice_is(name, "Options"))) {
        env_file_add(settings, name, slice_trim(value));
        return !memchr(value.data, '\\', value.len);
    }
    return line.data[line.len - 1] != '\\' && (is_setting || *line.data == '[');
}

static enum status read_drop_in(const char *path, struct env_file *settings, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf bytes = {0}, text = {0};
    struct slice line;

    RETURN_IF_ERROR(machine_read(path, &bytes, ret_error));
    RETURN_IF_ERROR(text_decode(path, buf_slice(&bytes), &text, ret_error));
    for (struct text_lines lines = {.rest = buf_slice(&text)}; text_next_line(&lines, &line);)
        if (!parse_drop_in_line(line, settings))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s:%u: write each setting as NAME=VALUE, on one line and without a backslash",
                             path, lines.number);
    return ST_OK;
}

static enum status prepare_mount(struct error *ret_error)
{
    static struct env_file settings;
    const struct unit *u = child.unit;
    const char *what, *options;
    glob_t drop_ins = {0};

    RETURN_IF_ERROR(machine_make_dirs(u->where, ret_error));
    glob(MACHINE_MOUNT_DROP_IN_DIR "/*.conf", 0, NULL, &drop_ins); /* the directory may be missing */
    for (size_t i = 0; i < drop_ins.gl_pathc; i++)
        RETURN_IF_ERROR(read_drop_in(drop_ins.gl_pathv[i], &settings, ret_error));
    what = env_file_get(&settings, "What");
    options = env_file_get(&settings, "Options");
    child.argv[child.argc++] = "-o";
    child.argv[child.argc++] = options ? options : u->options;
    child.argv[child.argc++] = what ? what : u->what;
    child.argv[child.argc++] = u->where;
    return ST_OK;
}

/* Uses descriptors, because the earlier owner could replace a directory of a path by a link. It is a callback of walk_each. */
static bool change_owner(void *arg, int dir_fd, const char *name)
{
    struct stat s;

    return fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 &&
           (!S_ISDIR(s.st_mode) || walk_each(dir_fd, name, change_owner, arg) || errno == EACCES) &&
           fchownat(dir_fd, name, child.uid, child.gid, AT_SYMLINK_NOFOLLOW) == 0;
}

/*
 * The directory itself changes its owner last, so an interrupted change is repeated. Some volumes, such as NFS exports, forbid the change.
 * The service then finds out whether it can use the directory.
 */
static enum status prepare_state_dir(const char *dir, struct error *ret_error)
{
    char real[PATH_MAX];
    struct stat s;

    RETURN_IF_ERROR(machine_make_dirs(dir, ret_error));
    if (!realpath(dir, real) || stat(real, &s) < 0 || (s.st_uid != child.uid && !change_owner(NULL, AT_FDCWD, real) && errno != EPERM))
        return fail("set the owner of", dir, ret_error);
    return ST_OK;
}

/* Kubernetes gives a volume's files to the pod's fsGroup. Call it after initgroups. The service reports a key that stays unreadable. */
static void restore_key_group(const char *path)
{
    struct stat s;

    if (stat(path, &s) == 0 && s.st_uid != child.uid && !group_member(s.st_gid))
        (void)!chown(path, (uid_t)-1, child.gid);
}

static enum status become_user(struct error *ret_error)
{
    const struct unit *u = child.unit;

    RETURN_IF_ERROR(machine_find_account(&child.uid, &child.gid, ret_error));
    if (u->state_dir)
        RETURN_IF_ERROR(prepare_state_dir(u->state_dir, ret_error));
    if ((u->notifies && chown(child.notify_path, child.uid, child.gid) < 0) || initgroups(u->user, child.gid) < 0)
        return fail("become the user", u->user, ret_error);
    if (u->key_file)
        restore_key_group(u->key_file);
    if (setgid(child.gid) < 0 || setuid(child.uid) < 0)
        return fail("become the user", u->user, ret_error);
    /* The owner sets the mode, because root may lack CAP_FOWNER in a container. */
    if (u->state_dir && chmod(u->state_dir, S_IRWXU) < 0 && errno != EPERM)
        return fail("set the mode of", u->state_dir, ret_error);
    return ST_OK;
}

/* Prefers the program that was installed with this raftctl, because the PATH of an init system may lack its directory. */
static void find_program(char ret_path[PATH_MAX])
{
    char self[PATH_MAX] = "";

    if (readlink("/proc/self/exe", self, sizeof self - 1) < 0 || snprintf(ret_path, PATH_MAX, "%s/%s", dirname(self), child.argv[0]) < 0 ||
        access(ret_path, X_OK) < 0)
        snprintf(ret_path, PATH_MAX, "%s", child.argv[0]);
}

/* Returns only after a failure. */
static enum status execute(pid_t parent, struct error *ret_error)
{
    const struct unit *u = child.unit;
    char program[PATH_MAX];
    sigset_t none;

    for (child.argc = 0; child.argc < UNIT_LIST_MAX && u->command[child.argc]; child.argc++)
        child.argv[child.argc] = unit_expand(child.name, u->command[child.argc]);
    find_program(program);
    RETURN_IF_ERROR(lock_service(ret_error));
    RETURN_IF_ERROR(set_variables(ret_error));
    if (u->where)
        RETURN_IF_ERROR(prepare_mount(ret_error));
    if (u->user)
        RETURN_IF_ERROR(become_user(ret_error));
    umask(u->umask);
    for (int number = 1; number < NSIG; number++)
        signal(number, SIG_DFL);
    sigemptyset(&none);
    /* In a session of its own, the service gets no Ctrl-C, and so stops in its turn. A change of user clears PDEATHSIG. */
    if (setsid() >= 0 && chdir("/") == 0 && (!u->has_no_core || setrlimit(RLIMIT_CORE, &(struct rlimit){0}) == 0) &&
        (!u->has_no_new_privileges || prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0) && prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 &&
        getppid() == parent && sigprocmask(SIG_SETMASK, &none, NULL) == 0)
        execvp(program, (char **)(uintptr_t)child.argv);
    return fail("run", program, ret_error);
}

static enum status spawn(pid_t *ret_pid, struct error *ret_error)
{
    pid_t parent = getpid(), pid;
    struct error error = {0};
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) < 0)
        return fail("create", "a pipe", ret_error);
    pid = fork();
    if (pid == 0)
        _exit(execute(parent, &error) != ST_OK && file_write_all(ends[1], &error, sizeof error) ? EXIT_FAILURE : EXIT_SUCCESS);
    if (pid < 0)
        fail("create", "a process", &error);
    close(ends[1]);
    if (read(ends[0], &error, sizeof error) < 0) /* exec closes the pipe */
        fail("read", "a pipe", &error);
    close(ends[0]);
    if (error.status == ST_OK)
        *ret_pid = pid;
    else
        *ret_error = error;
    return error.status;
}

enum status launch(const struct unit *u, const char *name, struct process *ret_process, struct error *ret_error)
{
    CLEANUP(close_cleanup) int notify_fd = -1;

    child.unit = u;
    child.name = name;
    snprintf(child.notify_path, sizeof child.notify_path, MANAGER_DIR "/%s.notify", name);
    if (u->notifies) {
        notify_fd = unix_packet_bind(child.notify_path);
        if (notify_fd < 0)
            return fail("create", child.notify_path, ret_error);
    }
    RETURN_IF_ERROR(spawn(&ret_process->pid, ret_error));
    ret_process->notify_fd = fd_take(&notify_fd);
    return ST_OK;
}
