/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/sandbox/privileges.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/decimal.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/sanitized.h"
#include "raftd/config/logging.h"
#include "raftd/config/memory_limit.h"
#include "raftd/sandbox/broker.h"
#include "raftd/sandbox/sandbox_paths.h"
#include "raftd/sandbox/syscall_filter.h"

#define PRIVILEGED_PORTS 1024
#define SWITCHED_VARIABLE "RAFTD_SWITCHED_TO" /* the user of --run-as, once raftd runs as that user */

/* ---- capabilities ---- */

static uint64_t get_permitted(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2] = {0};

    return syscall(SYS_capget, &header, data) < 0 ? 0 : data[0].permitted | (uint64_t)data[1].permitted << 32;
}

static bool set_capabilities(uint64_t permitted, uint64_t effective)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2];

    for (unsigned i = 0; i < 2; i++)
        data[i] = (struct __user_cap_data_struct){.permitted = (uint32_t)(permitted >> 32 * i),
                                                  .effective = (uint32_t)(effective >> 32 * i),
                                                  .inheritable = (uint32_t)(effective >> 32 * i)};
    return syscall(SYS_capset, &header, data) == 0;
}

/* Drops all capabilities except the needed ones, and makes those ambient so that they survive an exec. */
static bool keep_capabilities(uint64_t needed)
{
    uint64_t kept = get_permitted() & needed;

    if (!set_capabilities(kept, kept))
        return false;
    for (unsigned i = 0; i < 64; i++)
        if (kept >> i & 1)
            (void)prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, i, 0, 0);
    return true;
}

static bool has_privileged_port(const struct conf_urls *urls)
{
    for (unsigned i = 0; i < urls->count; i++)
        if (!urls->list[i].is_unix && urls->list[i].port < PRIVILEGED_PORTS)
            return true;
    return false;
}

static uint64_t capabilities_for_ports(const struct conf *conf)
{
    if (has_privileged_port(&conf->listen_metrics))
        return 1ULL << CAP_NET_BIND_SERVICE;
    if (has_privileged_port(&conf->listen_client) || has_privileged_port(&conf->listen_client_http) ||
        has_privileged_port(&conf->listen_peer))
        return 1ULL << CAP_NET_BIND_SERVICE;
    return 0;
}

/*
 * Returns CAP_DAC_OVERRIDE if root without --run-as needs it for one of the paths, such as a data directory in another user's private
 * home, or another user's key. Clears the effective capabilities for the check.
 */
static uint64_t capabilities_for_paths(const struct sandbox_paths *paths)
{
    uint64_t permitted = get_permitted();
    const char *denied;

    if (geteuid() != 0 || !set_capabilities(permitted, 0))
        return 0;
    denied = sandbox_paths_find_denied(paths);
    if (denied)
        log_notice("sandbox.capability_kept", "keeping CAP_DAC_OVERRIDE, because root cannot open a path without it path=%s", denied);
    return denied ? 1ULL << CAP_DAC_OVERRIDE : 0;
}

/* ---- --run-as ---- */

struct account {
    char *name; /* NULL: the uid has no passwd entry */
    uid_t uid;
    gid_t gid;
};

static bool find_user(const char *text, struct account *ret_user)
{
    const struct passwd *found = getpwnam(text);
    uint64_t number;

    if (!found) {
        if (!decimal_parse(slice_of_text(text), UINT32_MAX - 1, &number))
            return false;
        found = getpwuid((uid_t)number);
        *ret_user = (struct account){.uid = (uid_t)number, .gid = (gid_t)number}; /* common in containers */
    }
    if (found)
        *ret_user = (struct account){.name = mem_text(found->pw_name), .uid = found->pw_uid, .gid = found->pw_gid};
    return true;
}

/*
 * Creates the directory for the user while raftd is still root, since the parent may be writable only by root. An existing directory
 * keeps its owner.
 */
static enum status make_directory(const char *path, const struct account *user, struct error *ret_error)
{
    bool ok;
    int fd;

    if (mkdir(path, 0700) < 0) {
        if (errno == EEXIST || errno == ENOENT)
            return ST_OK;
        return error_set(ret_error, ST_IO, "%s: cannot create the data directory: %s", path, strerror(errno));
    }
    fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    ok = fd >= 0 && fchown(fd, user->uid, user->gid) == 0;
    if (!ok)
        (void)error_set(ret_error, ST_IO, "%s: cannot change the owner to user %u: %s", path, user->uid, strerror(errno));
    if (fd >= 0)
        close(fd);
    return ok ? ST_OK : ST_IO;
}

/* The user ID comes last, because changing the groups needs root. */
static bool set_ids(const struct account *user)
{
    int result = user->name ? initgroups(user->name, user->gid) : setgroups(1, &user->gid);

    if (result != 0)
        return false;
    return setresgid(user->gid, user->gid, user->gid) == 0 && setresuid(user->uid, user->uid, user->uid) == 0;
}

/*
 * Switches the user. Restores what the kernel clears on a switch: the needed capabilities, the parent-death signal, and the dumpable
 * flag.
 */
static bool switch_user(const struct account *user, uint64_t needed)
{
    int death_signal = 0;

    if (prctl(PR_GET_PDEATHSIG, &death_signal) != 0 || prctl(PR_SET_KEEPCAPS, 1) != 0)
        return false;
    if (!set_ids(user))
        return false;
    return keep_capabilities(needed) && prctl(PR_SET_PDEATHSIG, death_signal) == 0 && prctl(PR_SET_DUMPABLE, 1) == 0;
}

static enum status become_user(const struct conf *conf, struct account *user, struct error *ret_error)
{
    const char *text = conf->flags.run_as;

    if (user->uid == getuid() && user->uid == geteuid())
        return ST_OK;
    if (geteuid() != 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "--run-as: only root can switch users; remove the option, or start raftd as %s", text);
    RETURN_IF_ERROR(make_directory(conf->data_dir, user, ret_error));
    if (*conf->flags.wal_dir) /* wal_dir_open reports a failure, if the directory is needed */
        (void)make_directory(conf->flags.wal_dir, user, NULL);
    if (*conf->flags.backup_dir)
        RETURN_IF_ERROR(make_directory(conf->flags.backup_dir, user, ret_error));
    if (!switch_user(user, capabilities_for_ports(conf)))
        return error_set(ret_error, ST_IO, "--run-as: cannot switch to user %s: %s", text, strerror(errno));
    return ST_OK;
}

enum status privileges_change_user(const struct conf *conf, struct error *ret_error)
{
    const char *text = conf->flags.run_as, *switched = getenv(SWITCHED_VARIABLE);
    struct account user = {0};
    enum status st;

    if (!*text)
        return ST_OK;
    /* raftd has restarted itself inside the sandbox, from where a directory such as LDAP may be out of reach. */
    if (switched && strcmp(switched, text) == 0 && geteuid() != 0)
        return ST_OK;
    if (!find_user(text, &user))
        return error_set(ret_error, ST_BAD_ARGUMENT, "--run-as: unknown user \"%s\"; create the user or correct the name", text);
    st = become_user(conf, &user, ret_error);
    if (st == ST_OK)
        setenv(SWITCHED_VARIABLE, text, 1);
    free(user.name);
    return st;
}

/* ---- sandbox ---- */

static void add_sockets(struct sandbox_paths *paths, const struct conf_urls *urls)
{
    for (unsigned i = 0; i < urls->count; i++) {
        char *path = urls->list[i].is_unix ? mem_text(urls->list[i].path) : NULL;
        if (path)
            sandbox_paths_add(paths, SANDBOX_SOCKETS, dirname(path));
        free(path);
    }
}

/* --auth-token jwt,pub-key=FILE,priv-key=FILE */
static void add_token_keys(struct sandbox_paths *paths, const char *token)
{
    char *options = mem_text(token), *rest = NULL;

    for (char *option = strtok_r(options, ",", &rest); option; option = strtok_r(NULL, ",", &rest)) {
        const char *key = strstr(option, "-key=");
        if (key)
            sandbox_paths_add(paths, SANDBOX_READ, key + strlen("-key="));
    }
    free(options);
}

static void add_files(struct sandbox_paths *paths, const struct conf *conf)
{
    add_token_keys(paths, conf->flags.auth_token);
    for (size_t i = 0; i < conf_options.row_count; i++) {
        const struct option_row *row = &conf_options.rows[i];
        const char *const *files = (const void *)((const char *)&conf->flags + row->offset);
        size_t count = row->kind == OPTION_FILES ? OPTION_FILES_MAX : row->kind == OPTION_FILE;
        for (size_t k = 0; k < count && files[k] && *files[k]; k++)
            sandbox_paths_add(paths, SANDBOX_READ, files[k]);
    }
}

static void warn_on_error(enum status st, const struct error *why, const char *what)
{
    if (st != ST_OK)
        log_warning("sandbox.incomplete", "%s why=\"%s\"", what, why->text);
}

void privileges_drop(const struct conf *conf, const char *wal_dir)
{
    struct sandbox_paths paths = {0}, configured = {0};
    struct error error;

    if (!conf->flags.sandbox)
        return;
    sandbox_paths_add(&paths, SANDBOX_WRITE, conf->data_dir);
    if (wal_dir)
        sandbox_paths_add(&paths, SANDBOX_WRITE, wal_dir);
    add_files(&configured, conf);
    for (size_t i = 0; i < configured.count; i++)
        sandbox_paths_add_renewable(&paths, configured.list[i].path);
    if (*conf->flags.backup_dir) {
        sandbox_paths_add(&configured, SANDBOX_WRITE, conf->flags.backup_dir);
        sandbox_paths_add(&paths, SANDBOX_WRITE, conf->flags.backup_dir);
    }
    for (char *const *file = logging_files(); *file; file++) /* raftd opens them again when it restarts itself */
        sandbox_paths_add(&paths, SANDBOX_WRITE, *file);
    add_sockets(&paths, &conf->listen_client);
    add_sockets(&paths, &conf->listen_client_http);
    add_sockets(&paths, &conf->listen_peer);
    add_sockets(&paths, &conf->listen_metrics);
    sandbox_paths_add_system(&paths);
    if (!keep_capabilities(capabilities_for_ports(conf) | capabilities_for_paths(&paths)))
        log_warning("sandbox.capabilities_not_dropped", "cannot drop capabilities; run raftd as an unprivileged user why=\"%s\"",
                    strerror(errno));
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    if (!IS_SANITIZED) { /* LeakSanitizer needs ptrace and /proc/self/maps, which the sandbox denies */
        prctl(PR_SET_DUMPABLE, 0);
        sandbox_paths_add(&paths, SANDBOX_READ, SANDBOX_PROC_STATM);
        sandbox_paths_add(&paths, SANDBOX_READ, SANDBOX_PROC_FDS);
        sandbox_paths_add(&paths, SANDBOX_READ, OWN_CGROUPS_FILE);
        sandbox_paths_add(&paths, SANDBOX_READ, OWN_MOUNTS_FILE);
        sandbox_paths_add(&paths, SANDBOX_READ, CGROUP_ROOT);
        warn_on_error(broker_start(&configured, &error), &error,
                      "the broker did not start, so files in replaced directories will need a restart");
        warn_on_error(sandbox_paths_enforce(&paths, &error), &error,
                      "file access is not restricted; the sandbox needs Landlock (Linux 5.19 or later)");
        warn_on_error(syscall_filter_install(&error), &error, "system calls are not restricted; the sandbox needs seccomp");
    }
    sandbox_paths_fini(&paths);
    sandbox_paths_fini(&configured);
}
