/* SPDX-License-Identifier: Apache-2.0 */
/* raftfs: mount, go to the background once it serves, end when unmounted. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/escape.h"
#include "common/log.h"
#include "fsd/backup_store.h"
#include "fsd/embedded.h"
#include "fsd/mount.h"
#include "fsd/mount_unit.h"
#include "fsd/mountpoint.h"
#include "fsd/remount.h"
#include "fskeys/machine_endpoints.h"
#include "net/socket/sd_notify.h"

/* The parent waits until the child serves, and says what went wrong if it does not. Returns only in the child. */
static int go_to_background(void)
{
    int ends[2];
    pid_t pid, parent = getpid();
    char byte;
    int status = 1;

    if (pipe(ends) < 0)
        return -1;
    pid = fork();
    if (pid < 0)
        return -1;
    if (pid > 0) {
        close(ends[1]);
        if (read(ends[0], &byte, 1) == 1)
            exit(0);
        waitpid(pid, &status, 0); /* it has printed why */
        exit(WIFEXITED(status) && WEXITSTATUS(status) ? WEXITSTATUS(status) : 1);
    }
    close(ends[0]);
    prctl(PR_SET_PDEATHSIG, SIGTERM); /* killing the mount command ends a mount that is not ready yet */
    if (getppid() != parent)
        _exit(1);
    return ends[1];
}

/* Without a SOURCE, the store is announced: an unset shell variable looks the same as an omitted argument. */
static enum status use_private_store(struct mount_conf *conf, struct error *ret_error)
{
    struct buf shown = {0};
    enum status st = embedded_start(conf->wait_ns, &conf->endpoints[0], ret_error);

    conf->endpoint_count = 1;
    if (st != ST_OK || conf->source)
        return st;
    escape_name(slice_of_text(conf->endpoints[0].path), &shown);
    fprintf(stderr, "raftfs: no endpoint was given; using the private store at unix://%s\n", buf_text(&shown));
    buf_fini(&shown);
    return ST_OK;
}

static enum status use_backup(struct mount_conf *conf, int *ret_keeper_fd, struct error *ret_error)
{
    conf->endpoint_count = 1;
    return backup_store_start(conf->source, &conf->endpoints[0], ret_keeper_fd, ret_error);
}

/* The mount of raftctl init and join needs no option. */
static enum status use_machine_endpoints(struct mount_conf *conf, struct error *ret_error)
{
    struct machine_endpoints e;
    enum status st;

    if (!conf->follows_members && !machine_is_default_mount(conf->source, conf->ca_file))
        return ST_OK;
    st = machine_endpoints_read(&e, ret_error);
    if (st != ST_OK && conf->follows_members)
        return st;
    if (st != ST_OK) {
        log_warning("mount.endpoints_invalid", "%s; until the next mount, only SOURCE is used", ret_error->text);
        return ST_OK;
    }
    _Static_assert(sizeof conf->endpoints == sizeof e.list, "a mount takes all endpoints of the machine");
    memcpy(conf->endpoints, e.list, sizeof e.list);
    conf->endpoint_count = e.count;
    conf->follows_members = true;
    if (!conf->source)
        conf->source = "none";
    return mountpoint_check_outside(conf->dir, CLIENT_DEFAULTS_FILE, ret_error);
}

/* raftfs opens these paths again while it serves. Below its own mount point it would wait for itself for ever. */
static enum status check_paths(const struct mount_conf *conf, struct error *ret_error)
{
    const char *const files[] = {conf->identity.credentials, conf->ca_file, conf->cert_file, conf->key_file};
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < sizeof files / sizeof *files; i++)
        if (files[i] && *files[i])
            st = mountpoint_check_outside(conf->dir, files[i], ret_error);
    for (unsigned i = 0; st == ST_OK && i < conf->endpoint_count; i++)
        if (conf->endpoints[i].is_unix)
            st = mountpoint_check_outside(conf->dir, conf->endpoints[i].path, ret_error);
    return st;
}

/* Returns the exit status. */
static int report(enum status st, const struct error *error)
{
    if (st != ST_OK)
        fprintf(stderr, "raftfs: %s\n", error->text);
    return st != ST_OK;
}

int main(int argc, char **argv)
{
    static struct mount_conf conf;
    struct error error = {0};
    char unit[MOUNT_UNIT_NAME_BYTES];
    int ready_fd = -1, keeper_fd = -1;
    enum status st = mount_parse(&conf, argc, argv, &error);

    if (st == ST_OK && conf.help) {
        mount_print_help();
        return 0;
    }
    if (st == ST_OK && conf.version) {
        printf("raftfs %s\n", PACKAGE_VERSION);
        return 0;
    }
    signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would discard the exit status of every child */
    log_init("raftfs");
    if (!conf.foreground)
        log_set_level(LOG_WARNING); /* the terminal is somebody else's */
    mount_warn_of_repeats(&conf);
    if (st == ST_OK && conf.unprotect)
        return report(mountpoint_unprotect(conf.dir, &error), &error);
    if (st == ST_OK && mount_has_option(&conf, "remount"))
        return report(remount_run(&conf, &error), &error);
    if (st == ST_OK)
        st = mountpoint_check(conf.dir, &error);
    if (st == ST_OK && conf.wait_ns && (systemd_is_listening() || mount_unit_find(unit))) /* the boot continues while this mount waits */
        mountpoint_protect(conf.dir);
    if (st == ST_OK)
        st = conf.is_backup ? use_backup(&conf, &keeper_fd, &error) : use_machine_endpoints(&conf, &error);
    if (st == ST_OK && !conf.endpoint_count)
        st = use_private_store(&conf, &error);
    if (st == ST_OK)
        st = check_paths(&conf, &error);
    if (st == ST_OK && !conf.foreground) {
        ready_fd = go_to_background();
        if (ready_fd < 0)
            st = error_set(&error, ST_IO, "cannot start the background process: %s", strerror(errno));
    }
    if (st == ST_OK)
        st = mount_run(&conf, ready_fd, &error);
    if (keeper_fd >= 0)
        backup_store_stop(keeper_fd);
    return report(st, &error);
}
