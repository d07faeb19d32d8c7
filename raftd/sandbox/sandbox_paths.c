/* SPDX-License-Identifier: Apache-2.0 */
/* Places, and the rules that Landlock gets for them. */
#include "raftd/sandbox/sandbox_paths.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <limits.h>
#include <link.h>
#include <linux/landlock.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/mem.h"

/* Newer than Debian 12's headers. */
#ifndef LANDLOCK_ACCESS_FS_TRUNCATE
#define LANDLOCK_ACCESS_FS_TRUNCATE (1ULL << 14)
#endif
#define ACCESS_IOCTL_DEVICE (1ULL << 15)

#define ABI_MIN 2    /* the first that lets files be moved from one directory to another */
#define LINKS_MAX 40 /* in one path, as in the kernel */

#define READING (LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR)
#define SOCKETS (LANDLOCK_ACCESS_FS_MAKE_SOCK | LANDLOCK_ACCESS_FS_REMOVE_FILE)
#define STORING                                                                                                                            \
    (READING | SOCKETS | LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_TRUNCATE | LANDLOCK_ACCESS_FS_MAKE_REG |                       \
     LANDLOCK_ACCESS_FS_MAKE_DIR | LANDLOCK_ACCESS_FS_REMOVE_DIR | LANDLOCK_ACCESS_FS_REFER)
#define OF_FILES (LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_TRUNCATE | LANDLOCK_ACCESS_FS_EXECUTE)

static const uint64_t rights[] = {
    [REACH_READ] = READING,
    [REACH_RUN] = READING | LANDLOCK_ACCESS_FS_EXECUTE,
    [REACH_SOCKETS] = SOCKETS,
    [REACH_STORE] = STORING,
};

/* ---- the list ---- */

void reach_add(struct reach *r, enum reach_use use, const char *path)
{
    r->list = mem_grow(r->list, &r->cap, r->count + 1, sizeof *r->list);
    r->list[r->count++] = (struct reach_place){.use = use, .path = mem_text(path)};
}

/* ---- paths that change ---- */

static bool is_root(const char *path)
{
    return strcmp(path, "/") == 0;
}

static bool is_top_level(const char *path)
{
    return strrchr(path, '/') == path;
}

/* Allows reading in the directory, and in so many of its ancestors, but not in all of /run or /var. The path is free of links. */
static void add_directory(struct reach *r, const char *path, unsigned ancestors)
{
    char *copy = mem_text(path), *directory = copy;

    for (unsigned i = 0; i <= ancestors && !(i ? is_top_level(directory) : is_root(directory)); i++, directory = dirname(directory))
        reach_add(r, REACH_READ, directory);
    free(copy);
}

/* Resolves the longest prefix of the path that exists, and returns how many components it lacks. */
static unsigned resolve_prefix(const char *path, char ret_path[PATH_MAX])
{
    char *copy = mem_text(path), *prefix = copy;
    unsigned missing = 0;

    for (; !realpath(prefix, ret_path); prefix = dirname(prefix), missing++) {
        if (is_root(prefix) || strcmp(prefix, ".") == 0) {
            snprintf(ret_path, PATH_MAX, "/");
            break;
        }
    }
    free(copy);
    return missing;
}

/* Allows reading in the directory that holds the path and in so many of its ancestors, or in the nearest ancestor that exists. */
static void add_around(struct reach *r, const char *path, unsigned ancestors)
{
    char directory[PATH_MAX], *copy = mem_text(path);
    unsigned missing = resolve_prefix(dirname(copy), directory);

    add_directory(r, directory, missing < ancestors ? ancestors - missing : 0);
    free(copy);
}

/* Returns false if the path is no link. A relative target is joined to the directory of the link. */
static bool read_link(const char *path, char ret_target[PATH_MAX])
{
    char text[PATH_MAX], *copy;
    ssize_t len = readlink(path, text, sizeof text - 1);

    if (len <= 0)
        return false;
    text[len] = 0;
    copy = mem_text(path);
    len = *text == '/' ? snprintf(ret_target, PATH_MAX, "%s", text) : snprintf(ret_target, PATH_MAX, "%s/%s", dirname(copy), text);
    free(copy);
    return len < PATH_MAX;
}

/* A link to a top-level directory, such as /var/run, is part of the system's layout and is never swapped. */
static bool leads_to_top_level(const char *link)
{
    char target[PATH_MAX];

    return realpath(link, target) && is_top_level(target);
}

/*
 * Visits every link that resolving the path passes. The next target of a link to a directory is expected beside the link or beside its
 * present target. A link to a file leads to another name of that file, whose directory can be replaced too.
 */
static void add_links(struct reach *r, const char *path, bool is_file, unsigned *links_left)
{
    char target[PATH_MAX], *copy = mem_text(path);

    for (char *prefix = copy; !is_root(prefix) && strcmp(prefix, ".") != 0; prefix = dirname(prefix), is_file = false) {
        if (!*links_left || !read_link(prefix, target) || (!is_file && leads_to_top_level(prefix)))
            continue;
        --*links_left;
        add_around(r, prefix, 0);
        add_around(r, target, is_file ? 1 : 0);
        add_links(r, target, is_file, links_left);
    }
    free(copy);
}

void reach_add_renewed(struct reach *r, const char *path)
{
    unsigned links_left = LINKS_MAX;

    reach_add(r, REACH_READ, path);
    add_around(r, path, 1);
    add_links(r, path, true, &links_left);
}

/* ---- the system ---- */

static int add_library(struct dl_phdr_info *info, size_t size, void *arg)
{
    char *path = mem_text(info->dlpi_name), loader[PATH_MAX];

    (void)size;
    /* An exec runs the loader like a program, and an upgrade of the C library replaces that file. */
    if (info->dlpi_addr == getauxval(AT_BASE) && realpath(path, loader))
        reach_add(arg, REACH_RUN, dirname(loader));
    if (strchr(path, '/')) { /* neither this program nor what the kernel maps */
        reach_add(arg, REACH_RUN, path);
        reach_add(arg, REACH_READ, dirname(path));
    }
    free(path);
    return 0;
}

void reach_add_system(struct reach *r)
{
    /* They are replaced while we run, so a file's own place would not do; and some are links to where a service writes them. */
    static const char *const files[] = {"/etc/resolv.conf", "/etc/hosts", "/etc/nsswitch.conf", "/etc/localtime"};
    /* /etc/resolv.conf can become a link into one of these later. */
    static const char *const resolvers[] = {"/run/systemd/resolve", "/run/NetworkManager", "/run/resolvconf", "/run/connman"};

    reach_add(r, REACH_READ, "/etc");
    reach_add(r, REACH_READ, "/usr");
    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        reach_add_renewed(r, files[i]);
    for (size_t i = 0; i < sizeof resolvers / sizeof *resolvers; i++)
        if (access(resolvers[i], R_OK) == 0)
            reach_add(r, REACH_READ, resolvers[i]);
    reach_add(r, REACH_RUN, "/proc/self/exe");
    dl_iterate_phdr(add_library, r);
}

void reach_fini(struct reach *r)
{
    for (size_t i = 0; i < r->count; i++)
        free(r->list[i].path);
    free(r->list);
    *r = (struct reach){0};
}

/* ---- who may use them ---- */

static bool is_closed(const char *path, int how)
{
    return faccessat(AT_FDCWD, path, how, AT_EACCESS) < 0 && (errno == EACCES || errno == EPERM);
}

static int judge_stored(const char *path, const struct stat *st, int flag, struct FTW *ftw)
{
    (void)st;
    (void)ftw;
    return flag == FTW_DNR || (flag != FTW_SL && is_closed(path, flag == FTW_D ? R_OK | W_OK | X_OK : R_OK | W_OK));
}

const char *reach_find_closed(const struct reach *r)
{
    for (size_t i = 0; i < r->count; i++) {
        const struct reach_place *p = &r->list[i];
        bool is_stored = p->use == REACH_STORE;
        if (is_stored ? is_closed(p->path, R_OK) || nftw(p->path, judge_stored, 16, FTW_PHYS) > 0
                      : is_closed(p->path, p->use == REACH_SOCKETS ? W_OK | X_OK : R_OK))
            return p->path;
    }
    return NULL;
}

/* ---- Landlock ---- */

static uint64_t known_rights(long abi)
{
    uint64_t all = (LANDLOCK_ACCESS_FS_REFER << 1) - 1; /* of the second ABI */

    all |= abi >= 3 ? LANDLOCK_ACCESS_FS_TRUNCATE : 0;
    return all | (abi >= 5 ? ACCESS_IOCTL_DEVICE : 0);
}

static bool allow(int rules, uint64_t known, const struct reach_place *p)
{
    struct landlock_path_beneath_attr rule = {.parent_fd = open(p->path, O_PATH | O_CLOEXEC), .allowed_access = rights[p->use] & known};
    struct stat st;
    bool ok = true;

    if (rule.parent_fd < 0)
        return true;
    if (fstat(rule.parent_fd, &st) < 0 || !S_ISDIR(st.st_mode))
        rule.allowed_access &= OF_FILES;
    if (rule.allowed_access)
        ok = syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0;
    close(rule.parent_fd);
    return ok;
}

enum status reach_close_the_rest(const struct reach *r, struct error *ret_error)
{
    long abi = syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
    struct landlock_ruleset_attr attr = {.handled_access_fs = known_rights(abi)};
    bool ok = true;
    int rules;

    if (abi < ABI_MIN)
        return error_set(ret_error, ST_IO, "Landlock: %s", abi < 0 ? strerror(errno) : "this kernel's is too old");
    rules = (int)syscall(SYS_landlock_create_ruleset, &attr, sizeof attr, 0);
    for (size_t i = 0; rules >= 0 && ok && i < r->count; i++)
        ok = allow(rules, attr.handled_access_fs, &r->list[i]);
    if (rules < 0 || !ok || syscall(SYS_landlock_restrict_self, rules, 0) < 0) {
        (void)error_set(ret_error, ST_IO, "Landlock: %s", strerror(errno));
        ok = false;
    }
    if (rules >= 0)
        close(rules);
    return ok ? ST_OK : ST_IO;
}
