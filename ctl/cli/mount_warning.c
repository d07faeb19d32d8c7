/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/cli/mount_warning.h"

#include <mntent.h>
#include <stdio.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/escape.h"

static void warn(const char *path, const char *mount_point)
{
    const char *rest = path + strlen(mount_point);
    CLEANUP(buf_fini) struct buf text = {0};

    escape_name(slice_of_text(path), &text);
    buf_append_text(&text, " is a path in the mount on ");
    escape_name(slice_of_text(mount_point), &text);
    buf_append_text(&text, ", but raftctl takes it as a key. If that mount shows all keys, you probably mean ");
    escape_shell_word(slice_of_text(*rest ? rest : "/"), &text);
    fprintf(stderr, "raftctl: warning: %s\n", buf_text(&text));
}

void warn_if_in_mount(const char *path)
{
    FILE *mounts = path ? setmntent("/proc/self/mounts", "re") : NULL;

    if (!mounts)
        return;
    for (const struct mntent *m = getmntent(mounts); m; m = getmntent(mounts)) {
        size_t len = strlen(m->mnt_dir);
        if (strcmp(m->mnt_type, "fuse.raftfs") == 0 && strncmp(path, m->mnt_dir, len) == 0 && (!path[len] || path[len] == '/')) {
            warn(path, m->mnt_dir);
            break;
        }
    }
    endmntent(mounts);
}
