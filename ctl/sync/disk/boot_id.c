/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/disk/boot_id.h"

#include <stdio.h>

struct boot_id boot_id(void)
{
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    struct boot_id id = {""};

    if (file && fscanf(file, "%39s", id.text) != 1)
        id.text[0] = 0;
    if (file)
        fclose(file);
    return id;
}
