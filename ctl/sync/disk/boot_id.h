/* SPDX-License-Identifier: Apache-2.0 */
/* Identifies the current boot of this machine. */
#ifndef CTL_SYNC_DISK_BOOT_ID_H
#define CTL_SYNC_DISK_BOOT_ID_H

struct boot_id {
    char text[40]; /* empty if /proc is not mounted */
};

struct boot_id boot_id(void);

#endif
