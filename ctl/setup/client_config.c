/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/client_config.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ctl/setup/machine.h"

#define MOUNT_PARENT "/mnt"
#define MOUNT_POINT MOUNT_PARENT "/raftfs"
#define MOUNT_UNIT "mnt-raftfs.mount"
#define MOUNT_DROP_IN "/etc/systemd/system/" MOUNT_UNIT ".d/cluster.conf"
#define MOUNT_OPTIONS                                                                                                                      \
    "_netdev,nofail,allow_other,wait=86400,cacert=" MACHINE_CLIENT_CA ",cert=" MACHINE_MOUNT_CERT ",key=" MACHINE_MOUNT_KEY

enum status client_config_write(const char *endpoints, bool is_root, struct error *ret_error)
{
    struct buf text = {0};
    enum status st;

    buf_printf(&text,
               "# Written by raftctl, which uses this file if no endpoints are given. For etcdctl: set -a; . " CLIENT_DEFAULTS_FILE "\n"
               "ETCDCTL_ENDPOINTS=%s\nETCDCTL_CACERT=" MACHINE_CLIENT_CA "\nETCDCTL_CERT=%s\nETCDCTL_KEY=%s\n",
               endpoints, is_root ? MACHINE_ROOT_CERT : MACHINE_MOUNT_CERT, is_root ? MACHINE_ROOT_KEY : MACHINE_MOUNT_KEY);
    st = machine_write(CLIENT_DEFAULTS_FILE, buf_slice(&text), MACHINE_PUBLIC, ret_error);
    buf_fini(&text);
    return st;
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
    if ((access(MOUNT_DROP_IN, F_OK) < 0 || access(MACHINE_CLIENT_CA, F_OK) < 0) && is_mounted())
        return error_set(ret_error, ST_BUSY, MOUNT_POINT " is already mounted; unmount it, then run the same command again");
    return ST_OK;
}

enum status client_config_mount(const char *endpoints, const char *prefix, bool is_read_only, struct error *ret_error)
{
    struct buf text = {0}, old = {0};
    enum status st = machine_read(MOUNT_DROP_IN, &old, ret_error);
    bool is_outdated;

    buf_printf(&text, "# Written by raftctl. Override it with: systemctl edit " MOUNT_UNIT "\n[Mount]\nWhat=%s\nOptions=%s,prefix=%s%s\n",
               endpoints, MOUNT_OPTIONS, prefix, is_read_only ? ",ro" : "");
    is_outdated = !slice_equal(buf_slice(&old), buf_slice(&text)) && is_mounted();
    if (st == ST_OK)
        st = machine_write(MOUNT_DROP_IN, buf_slice(&text), MACHINE_PUBLIC, ret_error);
    if (st == ST_OK)
        st = machine_systemctl("daemon-reload", NULL, ret_error);
    if (st == ST_OK)
        st = machine_systemctl("enable", MOUNT_UNIT, ret_error);
    if (st == ST_OK && is_outdated)
        printf(MOUNT_POINT " is still mounted with its previous settings; to apply the new ones: systemctl restart " MOUNT_UNIT "\n");
    else if (st == ST_OK)
        printf("mounted %s on " MOUNT_POINT "%s\n", prefix, is_read_only ? ", read-only" : "");
    buf_fini(&text);
    buf_fini(&old);
    return st;
}
