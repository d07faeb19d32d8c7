/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/memory_limit.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Returns UINT64_MAX for "max" and for a missing file. */
static uint64_t read_limit(const char *path)
{
    FILE *file = fopen(path, "re");
    char text[32], *end = text;
    uint64_t bytes = file && fgets(text, sizeof text, file) ? strtoull(text, &end, 10) : 0;

    if (file)
        (void)fclose(file);
    return end == text ? UINT64_MAX : bytes;
}

/* Shortens `cgroup` up to the root. A container may see its own cgroup there, while the longer paths do not exist. */
static uint64_t lowest_limit(const char *root, const char *hierarchy, char *cgroup, const char *name)
{
    uint64_t bytes = UINT64_MAX;

    for (;;) {
        char path[2 * PATH_MAX], *last = strrchr(cgroup, '/');
        snprintf(path, sizeof path, "%s%s%s/%s", root, hierarchy, cgroup, name);
        bytes = lower(bytes, read_limit(path));
        if (!last)
            return bytes;
        *last = '\0';
    }
}

/* A line is ID:CONTROLLERS:PATH, with no controllers in cgroup v2 (cgroups(7)). */
static uint64_t limit_of_line(char *line, const char *root)
{
    char *controllers = strchr(line, ':'), *cgroup = controllers ? strchr(++controllers, ':') : NULL;

    if (!cgroup)
        return UINT64_MAX;
    *cgroup++ = '\0';
    cgroup[strcspn(cgroup, "\n")] = '\0';
    if (!*controllers)
        return lowest_limit(root, "", cgroup, "memory.max");
    return strstr(controllers, "memory") ? lowest_limit(root, "/memory", cgroup, "memory.limit_in_bytes") : UINT64_MAX;
}

uint64_t memory_limit_of_cgroups(const char *list_path, const char *root)
{
    FILE *list = fopen(list_path, "re");
    uint64_t bytes = UINT64_MAX;
    char line[PATH_MAX];

    if (!list)
        return bytes;
    while (fgets(line, sizeof line, list))
        bytes = lower(bytes, limit_of_line(line, root));
    (void)fclose(list);
    return bytes;
}

uint64_t memory_limit_detect(void)
{
    long pages = sysconf(_SC_PHYS_PAGES);

    return lower(pages > 0 ? (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) : UINT64_MAX,
                 memory_limit_of_cgroups(OWN_CGROUPS_FILE, CGROUP_ROOT));
}
