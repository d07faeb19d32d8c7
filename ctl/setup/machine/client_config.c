/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/client_config.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/text_file.h"
#include "ctl/setup/machine/arguments.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"

#define MOUNT_PARENT "/mnt"
#define MOUNT_POINT MOUNT_PARENT "/raftfs"
#define DEFAULTS_MARK "# Written by raftctl"
#define DEFAULTS_LOCK CLIENT_DIR "/.endpoints.lock"
#define NO_MOUNT_FILE CLIENT_DIR "/no-mount"
#define MOUNT_OPTIONS                                                                                                                      \
    "_netdev,nofail,allow_other,wait=86400,cacert=" MACHINE_CLIENT_CA ",cert=" MACHINE_MOUNT_CERT ",key=" MACHINE_MOUNT_KEY

enum status client_config_write(const char *endpoints, bool is_root, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};
    CLEANUP(close_cleanup) int lock = -1;

    RETURN_IF_ERROR(machine_wait_for_lock(DEFAULTS_LOCK, &lock, ret_error));
    buf_printf(&text,
               DEFAULTS_MARK ", which uses this file if no endpoints are given. For etcdctl: set -a; . " CLIENT_DEFAULTS_FILE "\n"
                             "# raftfs-renew.service updates the endpoints. To choose them yourself, delete these two lines.\n"
                             "ETCDCTL_ENDPOINTS=%s\nETCDCTL_CACERT=" MACHINE_CLIENT_CA "\nETCDCTL_CERT=%s\nETCDCTL_KEY=%s\n",
               endpoints, is_root ? MACHINE_ROOT_CERT : MACHINE_MOUNT_CERT, is_root ? MACHINE_ROOT_KEY : MACHINE_MOUNT_KEY);
    return machine_write(CLIENT_DEFAULTS_FILE, buf_slice(&text), MACHINE_PUBLIC, ret_error);
}

bool client_config_is_managed(void)
{
    CLEANUP(buf_fini) struct buf text = {0};
    struct error ignored;

    return machine_read(CLIENT_DEFAULTS_FILE, &text, &ignored) == ST_OK && strstr(buf_text(&text), DEFAULTS_MARK);
}

static void replace_endpoints(struct slice old, const char *endpoints, struct buf *out)
{
    struct text_lines lines = {.rest = old};
    struct slice line, setting, name, value;

    while (text_next_raw_line(&lines, &line)) {
        bool is_setting = text_next_line(&(struct text_lines){.rest = line}, &setting) && text_setting(setting, &name, &value);
        if (is_setting && slice_is(name, MACHINE_ALL_ENDPOINTS_VARIABLE))
            continue;
        if (is_setting && slice_is(name, MACHINE_ENDPOINTS_VARIABLE)) {
            size_t len = memchr(line.data, ',', line.len) ? strlen(endpoints) : strcspn(endpoints, ",");
            buf_append_slice(out, slice_of(line.data, (size_t)(name.data - line.data)));
            buf_printf(out, MACHINE_ENDPOINTS_VARIABLE "=%.*s", (int)len, endpoints);
            if (endpoints[len])
                buf_printf(out, "\n" MACHINE_ALL_ENDPOINTS_VARIABLE "=%s", endpoints);
        } else {
            buf_append_slice(out, line);
        }
        buf_append_byte(out, '\n');
    }
}

enum status client_config_set_endpoints(const struct machine_endpoints *expected, const char *endpoints, struct error *ret_error)
{
    struct machine_endpoints found;
    CLEANUP(buf_fini) struct buf old = {0}, text = {0};
    CLEANUP(close_cleanup) int lock = -1;

    RETURN_IF_ERROR(machine_wait_for_lock(DEFAULTS_LOCK, &lock, ret_error));
    RETURN_IF_ERROR(machine_endpoints_read(&found, ret_error));
    if (!machine_endpoints_equal(&found, expected))
        return error_set(ret_error, ST_STALE, CLIENT_DEFAULTS_FILE " has just changed; run the command again");
    RETURN_IF_ERROR(machine_read(CLIENT_DEFAULTS_FILE, &old, ret_error));
    replace_endpoints(buf_slice(&old), endpoints, &text);
    return machine_write(CLIENT_DEFAULTS_FILE, buf_slice(&text), MACHINE_PUBLIC, ret_error);
}

static bool is_mounted(void)
{
    struct stat point, parent;

    if (stat(MOUNT_POINT, &point) < 0)
        return errno != ENOENT; /* a FUSE mount may deny access, or have lost its store */
    return stat(MOUNT_PARENT, &parent) == 0 && point.st_dev != parent.st_dev;
}

enum status client_config_check_mount(struct error *ret_error)
{
    if ((access(MACHINE_MOUNT_DROP_IN, F_OK) < 0 || access(MACHINE_CLIENT_CA, F_OK) < 0) && is_mounted())
        return error_set(ret_error, ST_BUSY, MOUNT_POINT " is already mounted; unmount it, then run the same command again");
    return ST_OK;
}

enum status client_config_apply_no_mount(const struct command_call *call, struct error *ret_error)
{
    static const char text[] = "# Written by --no-mount. While this file exists, raftctl init and raftctl join do not start the mount.\n";
    const struct setup_arguments *a = call->conf;

    if (!a->omits_mount)
        return command_has_option(call, "no-mount") ? machine_remove(NO_MOUNT_FILE, ret_error) : ST_OK;
    RETURN_IF_ERROR(machine_write(NO_MOUNT_FILE, slice_of_text(text), MACHINE_PUBLIC, ret_error));
    return manager_do("disable", MACHINE_MOUNT_UNIT, ret_error);
}

/* The settings are written even if the mount is unwanted, so that enabling its unit is all that a later mount needs. */
static enum status write_drop_in(const struct mount_config *m, bool *ret_has_changed, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0}, old = {0};

    buf_printf(&text,
               "# Written by raftctl. Override it with: systemctl edit " MACHINE_MOUNT_UNIT "\n[Mount]\nWhat=%s\nOptions=%s,prefix=%s%s\n",
               m->endpoints, MOUNT_OPTIONS, m->prefix, m->is_read_only ? ",ro" : "");
    RETURN_IF_ERROR(machine_read(MACHINE_MOUNT_DROP_IN, &old, ret_error));
    RETURN_IF_ERROR(machine_make_dirs(MACHINE_MOUNT_DROP_IN_DIR, ret_error));
    RETURN_IF_ERROR(machine_write(MACHINE_MOUNT_DROP_IN, buf_slice(&text), MACHINE_PUBLIC, ret_error));
    *ret_has_changed = !slice_equal(buf_slice(&old), buf_slice(&text));
    return manager_do("daemon-reload", NULL, ret_error);
}

static enum status start_mount(const struct mount_config *m, bool has_new_settings, struct error *ret_error)
{
    bool is_outdated = has_new_settings && is_mounted();
    enum status st = manager_do("enable", MACHINE_MOUNT_UNIT, ret_error);

    if (st == ST_NOT_FOUND) { /* most containers have no FUSE, and a member is useful without the mount */
        if (!m->has_member)
            fprintf(stderr, "raftctl: warning: " MOUNT_POINT " is not mounted: %s\n", ret_error->text);
        return ST_OK;
    }
    RETURN_IF_ERROR(st);
    if (is_outdated)
        printf(MOUNT_POINT " is still mounted with its previous settings; to apply the new ones: %s restart " MACHINE_MOUNT_UNIT "\n",
               manager_get_command());
    else
        printf("mounted %s on " MOUNT_POINT "%s\n", m->prefix, m->is_read_only ? ", read-only" : "");
    return ST_OK;
}

enum status client_config_mount(const struct mount_config *m, struct error *ret_error)
{
    bool has_new_settings = false;

    RETURN_IF_ERROR(write_drop_in(m, &has_new_settings, ret_error));
    RETURN_IF_ERROR(manager_do("enable", "raftfs-members.service", ret_error));
    if (access(NO_MOUNT_FILE, F_OK) < 0)
        return start_mount(m, has_new_settings, ret_error);
    if (is_mounted())
        fputs("raftctl: warning: " MOUNT_POINT " is mounted, although this machine was set up with --no-mount; repeat that option to "
              "unmount it, or remove " NO_MOUNT_FILE " to keep it\n",
              stderr);
    else
        printf(MOUNT_POINT " is not mounted, because of --no-mount\n");
    return ST_OK;
}
