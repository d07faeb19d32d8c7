/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out how much memory this process may use, which is the default of --memory-bytes. */
#ifndef RAFTD_CONFIG_MEMORY_LIMIT_H
#define RAFTD_CONFIG_MEMORY_LIMIT_H

#include <stdint.h>

#define OWN_CGROUPS_FILE "/proc/self/cgroup"
#define OWN_MOUNTS_FILE "/proc/self/mountinfo"
#define CGROUP_ROOT "/sys/fs/cgroup"

/*
 * Returns the lowest hard limit of this process's cgroups and of their ancestors, in cgroup v1 or v2. UINT64_MAX: there is none. `root`
 * precedes every path that is read; only tests pass another than "".
 */
uint64_t memory_limit_of_cgroups(const char *root);
/* Returns the machine's memory, or the limit of this process's cgroup if that is lower. */
uint64_t memory_limit_detect(void);

#endif
