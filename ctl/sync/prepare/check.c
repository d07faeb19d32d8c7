/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/prepare/check.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"

#define VIEW "view"
#define COVER WALK_HIDDEN_SUFFIX /* in view/ */
#define OPEN_DIR_MODE (ACCESSPERMS & ~(mode_t)(S_IWGRP | S_IWOTH))

struct view {
    struct mirror *mirror;
    const struct manifest *plan;
    struct buf real;     /* the entry that is being added; the view has it at the same path below `root` */
    struct buf root;     /* the path of view/ */
    struct slice except; /* in a directory above DIR: the name that leads to DIR */
    bool binds_foreign;  /* otherwise foreign entries are symbolic links, which would point to themselves once DIR is covered */
    struct buf mounts;   /* see struct hook_call */
    int error;           /* of the first entry that could not be created */
};

/* Returns the path in the view for v->real. */
static const char *in_view(struct view *v, char ret_path[PATH_MAX])
{
    if (snprintf(ret_path, PATH_MAX, "%s%s", buf_text(&v->root), buf_text(&v->real)) >= PATH_MAX)
        v->error = ENAMETOOLONG;
    return ret_path;
}

static void add_mount(struct view *v, const char *source, const char *target)
{
    buf_append(&v->mounts, source, strlen(source) + 1);
    buf_append(&v->mounts, target, strlen(target) + 1);
}

static void graft(struct view *v, int dir_fd, const char *name, bool binds)
{
    char path[PATH_MAX], target[PATH_MAX] = "";
    bool is_link = readlinkat(dir_fd, name, target, sizeof target - 1) > 0;
    struct stat s;
    int result;

    in_view(v, path);
    if (v->error)
        return;
    if (is_link || !binds || fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) < 0) {
        result = symlink(is_link ? target : buf_text(&v->real), path);
    } else {
        result = S_ISDIR(s.st_mode) ? mkdir(path, S_IRWXU) : mknod(path, S_IFREG | S_IRUSR, 0);
        add_mount(v, buf_text(&v->real), path);
    }
    if (result < 0)
        v->error = errno;
}

static bool is_foreign(struct view *v)
{
    const char *dir = mirror_dir(v->mirror), *path = buf_text(&v->real) + (dir[1] ? strlen(dir) : 0) + 1;
    const struct manifest_entry *old = manifest_find(&v->mirror->current, path);

    return !manifest_find(v->plan, path) && (!old || old->is_shared);
}

static bool add_entry(void *arg, int dir_fd, const char *name)
{
    struct view *v = arg;
    size_t len = buf_len(&v->real);

    loop_yield_if_due(&v->mirror->yield);
    buf_printf(&v->real, "/%s", name);
    if (!mirror_is_state_name(name) && (v->except.len ? !slice_is(v->except, name) : is_foreign(v)))
        graft(v, dir_fd, name, v->binds_foreign && !v->except.len);
    v->real.end = v->real.start + len;
    return !v->error;
}

/* The service cannot rely on listing a directory that sync cannot read, so that is no error. */
static void add_entries(struct view *v)
{
    walk_each(AT_FDCWD, buf_len(&v->real) ? buf_text(&v->real) : "/", add_entry, v);
}

/* Every user may enter it, whatever the umask is. The state directory keeps other users out. */
static void create_open_dir(struct view *v, const char *path)
{
    if (!v->error && (mkdir(path, OPEN_DIR_MODE) < 0 || (chmod(path, OPEN_DIR_MODE) < 0 && !rights_are_refused())))
        v->error = errno;
}

/* Leaves the path of DIR in v->real. */
static void add_ancestors(struct view *v)
{
    char path[PATH_MAX];

    for (struct slice rest = slice_of_text(mirror_dir(v->mirror) + 1); rest.len && !v->error;) {
        v->except = slice_cut_at(&rest, '/');
        create_open_dir(v, in_view(v, path));
        add_entries(v);
        buf_append_byte(&v->real, '/');
        buf_append_slice(&v->real, v->except);
    }
    v->except = slice_of(NULL, 0);
}

static void add_foreign(struct view *v)
{
    size_t len = buf_len(&v->real);

    for (size_t i = 0; i < v->plan->count && !v->error; i++) {
        const struct manifest_entry *e = &v->plan->entries[i];
        if (!S_ISDIR(e->mode) || !S_ISDIR(e->found.mode))
            continue;
        if (i)
            buf_printf(&v->real, "/%s", e->path);
        add_entries(v);
        v->real.end = v->real.start + len;
    }
}

static bool is_state_in_state_dir(void *arg, int dir_fd, const char *name)
{
    (void)arg;
    (void)dir_fd;
    return mirror_is_apart_state_name(name);
}

/* sync creates --state-dir as a private directory. If the operator keeps other files there, the command may need them, so it stays. */
static struct buf *find_private_dir(struct mirror *m)
{
    struct buf *parent = &m->state_parent;

    return buf_len(parent) && walk_each(AT_FDCWD, buf_text(parent), is_state_in_state_dir, NULL) ? parent : &m->state_path;
}

/*
 * The command may run as another user, who cannot enter the state directory. So its namespace covers that with open directories, which lead
 * to the view and to nothing else. The view keeps its path, because a daemon outside the namespace may be asked to read it.
 */
static void open_way_to_view(struct view *v)
{
    struct buf *covered = find_private_dir(v->mirror);
    CLEANUP(buf_fini) struct buf cover = {0}, way = {0};

    buf_printf(&cover, "%s/" COVER, buf_text(&v->root));
    buf_append_slice(&way, buf_slice(&cover));
    create_open_dir(v, buf_text(&way));
    for (struct slice rest = slice_behind(buf_slice(&v->root), buf_len(covered) + 1); rest.len;) {
        buf_append_byte(&way, '/');
        buf_append_slice(&way, slice_cut_at(&rest, '/'));
        create_open_dir(v, buf_text(&way));
    }
    add_mount(v, buf_text(&v->root), buf_text(&way));
    add_mount(v, buf_text(&cover), buf_text(covered));
}

/* Adds the mounts that show the new version `dir` under all its names. Returns its path for the command. */
static const char *mount_version(struct view *v, const char *dir, bool covers_file)
{
    struct mirror *m = v->mirror;
    CLEANUP(buf_fini) struct buf file = {0};

    buf_printf(&file, "%s/%s", dir, v->plan->entries[v->plan->count - 1].path);
    add_mount(v, covers_file ? buf_text(&file) : dir, covers_file ? buf_text(&m->path) : mirror_dir(m));
    buf_append_byte(&v->real, '/');
    if (!covers_file && slice_has_prefix(buf_slice(&v->root), buf_slice(&v->real))) /* the mount covers the state directory */
        return mirror_dir(m);
    open_way_to_view(v);
    return dir;
}

/* `dir` is the new version in the view. */
static enum status run_in_view(const struct hook *check, struct view *v, const char *dir, struct error *ret_error)
{
    struct mirror *m = v->mirror;
    const struct manifest_entry *last = &v->plan->entries[v->plan->count - 1];
    bool can_mount = hook_can_mount(m), covers_file = m->layout == LAYOUT_FILE && S_ISREG(last->mode) && S_ISREG(last->found.mode);
    bool is_temporary = can_mount && !v->plan->entries[0].found.mode; /* DIR is needed as a mount point */
    struct hook_call call = {.dir = dir, .rev = v->plan->rev, .runs_in_dir = true};
    enum status st;

    v->binds_foreign = can_mount && !covers_file;
    if (mirror_is_shared(m))
        add_foreign(v);
    if (can_mount)
        call.dir = mount_version(v, dir, covers_file);
    errno = v->error;
    if (v->error)
        return mirror_fail(m, "create", VIEW, ret_error);
    if (is_temporary && mkdir(mirror_dir(m), S_IRWXU) < 0)
        return error_set(ret_error, ST_IO, "cannot create %s: %s", mirror_dir(m), strerror(errno));
    call.mounts = buf_slice(&v->mounts);
    st = hook_run(check, m, &call, ret_error);
    if (is_temporary)
        rmdir(mirror_dir(m));
    return st;
}

static enum status verify_build(struct mirror *m, struct manifest *plan, struct error *ret_error)
{
    struct scan s = {.removes_foreign = true};

    if (!walk_scan(m->state_fd, MIRROR_BUILD, plan, &m->yield, &s))
        return mirror_fail(m, "clean", MIRROR_BUILD, ret_error);
    for (size_t i = 0; i < plan->count; i++)
        if (!plan->entries[i].is_intact)
            return error_set(ret_error, ST_BAD_ARGUMENT, "the check changed or removed %.300s; make --check work on a copy",
                             plan->entries[i].path);
    return ST_OK;
}

static void view_fini(struct view *v)
{
    buf_fini(&v->real);
    buf_fini(&v->root);
    buf_fini(&v->mounts);
}

/* build/ is part of the view while the command runs. */
static enum status create_view_and_run(const struct hook *check, struct mirror *m, const struct manifest *plan, struct error *ret_error)
{
    CLEANUP(view_fini) struct view v = {.mirror = m, .plan = plan};
    char dir[PATH_MAX];
    enum status st;

    buf_printf(&v.root, "%s/" VIEW, buf_text(&m->state_path));
    add_ancestors(&v);
    in_view(&v, dir);
    errno = v.error;
    if (v.error || renameat(m->state_fd, MIRROR_BUILD, AT_FDCWD, dir) < 0)
        return mirror_fail(m, "create", VIEW, ret_error);
    st = run_in_view(check, &v, dir, ret_error);
    if (renameat(AT_FDCWD, dir, m->state_fd, MIRROR_BUILD) < 0 && st == ST_OK)
        return mirror_fail(m, "rename", VIEW, ret_error);
    return st;
}

enum status check_run(const struct hook *check, struct mirror *m, struct manifest *plan, struct error *ret_error)
{
    struct error ignored;
    enum status st;

    RETURN_IF_ERROR(mirror_discard(m, VIEW, ret_error));
    st = create_view_and_run(check, m, plan, ret_error);
    (void)!mirror_discard(m, VIEW, &ignored); /* or before the next check */
    RETURN_IF_ERROR(st);
    return verify_build(m, plan, ret_error);
}
