/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/config/memory_limit.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/slice.h"
#include "common/u64.h"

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

/* The memory cgroup of this process in one hierarchy. */
struct cgroup {
    const char *root; /* of the file system */
    const char *path;
    bool is_v1;
};

/* Walks from `path` up to the mount point. */
static uint64_t lowest_limit(const char *root, const char *mount_point, const char *path, const char *name, const char *label)
{
    uint64_t bytes = UINT64_MAX;

    for (const char *end = path + strlen(path); end; end = memrchr(path, '/', (size_t)(end - path))) {
        char file[2 * PATH_MAX];
        snprintf(file, sizeof file, "%s%s%.*s/%s", root, mount_point, (int)(end - path), path, name);
        bytes = u64_min(bytes, read_limit(file, label));
    }
    return bytes;
}

/* `path` is relative to the mount point. memory.stat includes the ancestors above it; cgroup v2 has nothing like that. */
static uint64_t limit_below(const struct cgroup *c, const char *mount_point, const char *path)
{
    if (!c->is_v1)
        return lowest_limit(c->root, mount_point, path, "memory.max", "");
    return u64_min(lowest_limit(c->root, mount_point, path, "memory.limit_in_bytes", ""),
                   lowest_limit(c->root, mount_point, path, "memory.stat", "hierarchical_memory_limit "));
}

static FILE *open_below(const char *root, const char *path)
{
    char file[2 * PATH_MAX];

    snprintf(file, sizeof file, "%s%s", root, path);
    return fopen(file, "re");
}

/* Returns whether a comma-separated list has the memory controller. */
static bool lists_memory(const char *list)
{
    for (struct slice rest = slice_of_text(list); rest.len;)
        if (slice_is(slice_cut_at(&rest, ','), "memory"))
            return true;
    return false;
}

/* Decodes escapes such as \040 in place. Names of systemd's units often have a backslash. */
static const char *unescape(char *text)
{
    char *out = text;

    for (const char *in = text; *in; out++) {
        bool is_escape = in[0] == '\\' && strspn(in + 1, "01234567") >= 3;
        *out = (char)(is_escape ? (in[1] - '0') << 6 | (in[2] - '0') << 3 | (in[3] - '0') : in[0]);
        in += is_escape ? 4 : 1;
    }
    *out = '\0';
    return text;
}

/*
 * If a line of proc_pid_mountinfo(5) is a mount that shows the cgroup, returns the cgroup's path below the mount point; otherwise NULL.
 * A line is ID PARENT DEVICE ROOT MOUNT_POINT OPTIONS [TAG...] - TYPE SOURCE SUPER_OPTIONS. In a container without a cgroup namespace,
 * ROOT is the container's cgroup, while the path in /proc/self/cgroup starts at the host's root.
 */
static const char *path_in_mount(const struct cgroup *c, char *line, const char **ret_mount_point)
{
    const char *type = strstr(line, c->is_v1 ? " - cgroup " : " - cgroup2 "), *top;
    char *fields[5];
    size_t len;

    line[strcspn(line, "\n")] = '\0';
    if (!type || (c->is_v1 && !lists_memory(strrchr(type, ' ') + 1)))
        return NULL;
    for (size_t i = 0; i < 5; i++)
        if (!(fields[i] = strsep(&line, " ")))
            return NULL;
    top = unescape(fields[3]);
    len = strcmp(top, "/") == 0 ? 0 : strlen(top);
    if (strncmp(c->path, top, len) != 0 || (c->path[len] && c->path[len] != '/'))
        return NULL;
    *ret_mount_point = unescape(fields[4]);
    return c->path + len;
}

/* A hierarchy can be mounted several times, and the sandbox allows only CGROUP_ROOT. That is also tried if no mount is known. */
static uint64_t limit_of_cgroup(const struct cgroup *c)
{
    FILE *mounts = open_below(c->root, OWN_MOUNTS_FILE);
    uint64_t bytes = UINT64_MAX;
    bool is_mounted = false;
    char *line = NULL;
    size_t cap = 0;

    while (mounts && getline(&line, &cap, mounts) > 0) {
        const char *mount_point = NULL, *path = path_in_mount(c, line, &mount_point);
        if (!path)
            continue;
        is_mounted = true;
        bytes = u64_min(bytes, limit_below(c, mount_point, path));
    }
    free(line);
    if (mounts)
        (void)fclose(mounts);
    if (is_mounted)
        return bytes;
    return limit_below(c, c->is_v1 ? CGROUP_ROOT "/memory" : CGROUP_ROOT, c->path);
}

/* A line is ID:CONTROLLERS:PATH, with no controllers in cgroup v2 (cgroups(7)). */
static uint64_t limit_of_line(char *line, const char *root)
{
    char *controllers = strchr(line, ':'), *path = controllers ? strchr(++controllers, ':') : NULL;

    if (!path)
        return UINT64_MAX;
    *path++ = '\0';
    path[strcspn(path, "\n")] = '\0';
    if (*controllers && !lists_memory(controllers))
        return UINT64_MAX;
    return limit_of_cgroup(&(struct cgroup){.root = root, .path = path, .is_v1 = *controllers != '\0'});
}

uint64_t memory_limit_of_cgroups(const char *root)
{
    FILE *list = open_below(root, OWN_CGROUPS_FILE);
    uint64_t bytes = UINT64_MAX;
    char line[PATH_MAX];

    if (!list)
        return bytes;
    while (fgets(line, sizeof line, list))
        bytes = u64_min(bytes, limit_of_line(line, root));
    (void)fclose(list);
    return bytes;
}

uint64_t memory_limit_detect(void)
{
    long pages = sysconf(_SC_PHYS_PAGES);

    return u64_min(pages > 0 ? (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) : UINT64_MAX, memory_limit_of_cgroups(""));
}
