/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/run/units.h"

#include <stdio.h>
#include <sys/wait.h>
#include <sysexits.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/sync/commands/unit_settings.h"

#define SUFFIX ".service"
#define INSTANCE_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:_.-\\"
#define SYNC_SETTINGS SETTINGS_DIR "/%i.env"

const struct unit units[UNIT_COUNT] = {
    {.name = "raftd",
     .command = {"raftd"},
     .user = "raftd",
     .state_dir = MACHINE_DATA_DIR,
     .key_file = MACHINE_MEMBER_KEY,
     .variables = {"ETCD_DATA_DIR=" MACHINE_DATA_DIR, "ETCD_CLIENT_LIMITS_FILE=/etc/default/raftd.limits"},
     .variable_files = {MACHINE_CLUSTER_ENV, "/etc/default/raftd"},
     .final_statuses = {0, EX_CONFIG},
     .final_status_count = 2,
     .umask = 0077,
     .notifies = true,
     .reloads = true,
     .has_no_new_privileges = true},
    {.name = "raftfs-signer",
     .command = {"raftctl", "signer"},
     .condition = MACHINE_CA_KEY,
     .umask = 0022,
     .has_no_new_privileges = true,
     .has_no_core = true},
    {.name = "raftfs-renew",
     .alias = "raftfs-members",
     .command = {"raftctl", "renew", "--watch"},
     .condition = CLIENT_DEFAULTS_FILE,
     .umask = 0022,
     .has_no_new_privileges = true,
     .has_no_core = true},
    {.name = MACHINE_MOUNT_UNIT,
     .command = {"raftfs", "-f"},
     .condition = "/dev/fuse",
     .variable_files = {"/etc/default/mnt-raftfs"},
     .what = "http://127.0.0.1:2379",
     .where = "/mnt/raftfs",
     .options = "_netdev,nofail,allow_other,wait=86400",
     .final_statuses = {0}, /* it was unmounted */
     .final_status_count = 1,
     .umask = 0022,
     .notifies = true},
    {.name = "raftfs-sync@",
     .command = {"raftctl", "sync-unit", SYNC_SETTINGS},
     .condition = SYNC_SETTINGS,
     .final_statuses = {2},
     .final_status_count = 1,
     .umask = 0022,
     .reloads = true},
};

static bool is_instance(const struct unit *u, const char *name)
{
    size_t len = strlen(u->name);

    return strncmp(name, u->name, len) == 0 && name[len] && !name[len + strspn(name + len, INSTANCE_CHARACTERS)];
}

enum status unit_find(const char *name, const struct unit **ret_unit, char ret_name[UNIT_NAME_BYTES], struct error *ret_error)
{
    size_t len = strlen(name);
    char bare[UNIT_NAME_BYTES];

    if (len > strlen(SUFFIX) && strcmp(name + len - strlen(SUFFIX), SUFFIX) == 0)
        len -= strlen(SUFFIX);
    if (len >= sizeof bare)
        return error_set(ret_error, ST_NOT_FOUND, "the name of a service has at most %zu characters", sizeof bare - 1);
    memcpy(bare, name, len);
    bare[len] = 0;
    for (const struct unit *u = units; u < units + UNIT_COUNT; u++) {
        bool is_template = strchr(u->name, '@');
        if (is_template ? is_instance(u, bare) : strcmp(bare, u->name) == 0 || (u->alias && strcmp(bare, u->alias) == 0)) {
            snprintf(ret_name, UNIT_NAME_BYTES, "%s", is_template ? bare : u->name);
            *ret_unit = u;
            return ST_OK;
        }
    }
    return error_set(ret_error, ST_NOT_FOUND,
                     "unknown service \"%s\"; the services are raftd, raftfs-signer, raftfs-renew, " MACHINE_MOUNT_UNIT
                     " and raftfs-sync@NAME, where NAME has only letters, digits and :_.-",
                     name);
}

char *unit_expand(const char *name, const char *text)
{
    const char *mark = strstr(text, "%i"), *at = strchr(name, '@');
    CLEANUP(buf_fini) struct buf expanded = {0};

    if (!mark || !at)
        return mem_text(text);
    buf_printf(&expanded, "%.*s%s%s", (int)(mark - text), text, at + 1, mark + strlen("%i"));
    return mem_text(buf_text(&expanded));
}

bool unit_restarts_after(const struct unit *u, int wait_status)
{
    for (unsigned i = 0; i < u->final_status_count; i++)
        if (WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == u->final_statuses[i])
            return false;
    return true;
}
