/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/disk/boot_id.h"

#include <stdio.h>

struct boot_id boot_id(void)
{
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    struct boot_id id = {""};

    if (!file)
        return id;
    if (fscanf(file, "%39s", id.text) != 1)
        id.text[0] = 0;
    fclose(file);
    return id;
}
