/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/fuse_module.h"

#include <unistd.h>

#include "common/subprocess.h"

void fuse_module_load(void)
{
    static const char *const argv[] = {"/sbin/modprobe", "fuse", NULL};

    if (geteuid() == 0 && access("/dev/fuse", F_OK) < 0)
        subprocess_run_quietly(argv);
}
