/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/memory_limit.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Returns the number that follows `label` at the start of a line, or UINT64_MAX for "max" and for a missing file or line. */
static uint64_t read_limit(const char *path, const char *label)
{
    FILE *file = fopen(path, "re");
    uint64_t bytes = UINT64_MAX;
    char line[128];

    while (file && fgets(line, sizeof line, file))
        if (strncmp(line, label, strlen(label)) == 0 && isdigit((unsigned char)line[strlen(label)]))
            bytes = strtoull(line + strlen(label), NULL, 10);
    if (file)
        (void)fclose(file);
    return bytes;
}

/* Walks from `cgroup` up to the root. A container may see its own cgroup there, while the longer paths do not exist. */
static uint64_t lowest_limit(const char *root, const char *hierarchy, const char *cgroup, const char *name, const char *label)
{
    uint64_t bytes = UINT64_MAX;

    for (const char *end = cgroup + strlen(cgroup); end; end = memrchr(cgroup, '/', (size_t)(end - cgroup))) {
        char path[2 * PATH_MAX];
        snprintf(path, sizeof path, "%s%s%.*s/%s", root, hierarchy, (int)(end - cgroup), cgroup, name);
        bytes = lower(bytes, read_limit(path, label));
    }
    return bytes;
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
        return lowest_limit(root, "", cgroup, "memory.max", "");
    if (!strstr(controllers, "memory"))
        return UINT64_MAX;
    /* memory.stat includes the ancestors that a container cannot see. Cgroup v2 has nothing like it. */
    return lower(lowest_limit(root, "/memory", cgroup, "memory.limit_in_bytes", ""),
                 lowest_limit(root, "/memory", cgroup, "memory.stat", "hierarchical_memory_limit "));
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
