/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/file.h"

#define MANIFEST "manifest"
#define NEXT "next"
#define NEXT_PARTIAL "next.tmp"
#define RELOAD "reload"
#define PREVIOUS "previous"
#define ORIGINAL "original"
#define READ_BYTES 65536u

enum status mirror_fail(struct mirror *m, const char *what, const char *name, struct error *ret_error)
{
    const char *reason = strerror(errno);

    return error_set(ret_error, ST_IO, "cannot %s %s/%.300s: %s", what, buf_text(&m->state_path), name, reason);
}

static void swap_manifests(struct manifest *a, struct manifest *b)
{
    struct manifest old_a = *a;

    *a = *b;
    *b = old_a;
    a->arena.allocator.allocator_data = &a->arena;
    b->arena.allocator.allocator_data = &b->arena;
}

/* ---- files of the state directory ---- */

static bool has_file(const struct mirror *m, const char *name)
{
    return faccessat(m->state_fd, name, F_OK, 0) == 0;
}

static bool write_file(const struct mirror *m, const char *name, struct slice bytes)
{
    int fd = openat(m->state_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
    bool is_ok = fd >= 0 && file_write_all(fd, bytes.data, bytes.len) && (!bytes.len || fsync(fd) == 0);

    return fd >= 0 && close(fd) == 0 && is_ok;
}

/* A missing or corrupt file gives an empty manifest. Then all of DIR counts as foreign, and nothing is lost. */
static enum status load_manifest(struct mirror *m, const char *name, struct manifest *ret_manifest, struct error *ret_error)
{
    int fd = openat(m->state_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    struct buf bytes = {0};
    enum status st = ST_OK;
    ssize_t n;

    if (fd < 0)
        return errno == ENOENT ? ST_OK : mirror_fail(m, "open", name, ret_error);
    while ((n = read(fd, buf_reserve(&bytes, READ_BYTES), READ_BYTES)) > 0)
        buf_commit(&bytes, (size_t)n);
    if (n < 0)
        st = mirror_fail(m, "read", name, ret_error);
    else
        manifest_decode(ret_manifest, buf_slice(&bytes));
    close(fd);
    buf_fini(&bytes);
    return st;
}

static enum status save_next(struct mirror *m, const struct manifest *next, struct error *ret_error)
{
    struct buf bytes = {0};
    enum status st = ST_OK;

    manifest_encode(next, &bytes);
    if (!write_file(m, NEXT_PARTIAL, buf_slice(&bytes)) || renameat(m->state_fd, NEXT_PARTIAL, m->state_fd, NEXT) < 0 ||
        fsync(m->state_fd) < 0)
        st = mirror_fail(m, "write", NEXT, ret_error);
    buf_fini(&bytes);
    return st;
}

static enum status promote_next(struct mirror *m, struct manifest *next, struct error *ret_error)
{
    swap_manifests(&m->current, next);
    return renameat(m->state_fd, NEXT, m->state_fd, MANIFEST) < 0 ? mirror_fail(m, "write", MANIFEST, ret_error) : ST_OK;
}

/* ---- scanning ---- */

static enum status scan_dir(struct mirror *m, struct manifest *manifest, struct scan *s, struct error *ret_error)
{
    if (walk_scan(m->parent_fd, buf_text(&m->name), manifest, &m->pulse, s))
        return ST_OK;
    if (errno == ENOTDIR || errno == ELOOP)
        return error_set(ret_error, ST_IO, "%s is a file or a symbolic link; remove it, or name a directory", buf_text(&m->path));
    return error_set(ret_error, ST_IO, "cannot list %s: %s", buf_text(&m->path), strerror(errno));
}

enum status mirror_scan(struct mirror *m, struct error *ret_error)
{
    struct scan s = {0};
    enum status st = scan_dir(m, &m->current, &s, ret_error);

    m->is_empty = s.found_count <= 1;
    m->is_intact = m->current.count && s.intact_count == m->current.count && !s.foreign_count;
    if (st == ST_OK && s.foreign_count && !m->may_replace_foreign)
        st = error_set(ret_error, ST_BAD_ARGUMENT,
                       "%s/%.300s was not created by raftctl sync; move it away, or pass --force to replace the contents of the directory",
                       buf_text(&m->path), buf_text(&s.first_foreign));
    buf_fini(&s.first_foreign);
    return st;
}

static enum status count_differences(struct mirror *m, struct manifest *manifest, size_t *ret_count, struct error *ret_error)
{
    struct scan s = {0};
    enum status st = scan_dir(m, manifest, &s, ret_error);

    *ret_count = manifest->count - s.intact_count + s.foreign_count;
    buf_fini(&s.first_foreign);
    return st;
}

/* Finds out whether the interrupted switch took place. */
static enum status recover_switch(struct mirror *m, struct error *ret_error)
{
    struct manifest next;
    size_t from_current = 0, from_next = 0;
    enum status st;

    manifest_init(&next);
    st = load_manifest(m, NEXT, &next, ret_error);
    if (st == ST_OK)
        st = count_differences(m, &m->current, &from_current, ret_error);
    if (st == ST_OK)
        st = count_differences(m, &next, &from_next, ret_error);
    if (st == ST_OK && (from_next < from_current || !from_next))
        st = promote_next(m, &next, ret_error);
    else if (st == ST_OK && unlinkat(m->state_fd, NEXT, 0) < 0)
        st = mirror_fail(m, "remove", NEXT, ret_error);
    manifest_fini(&next);
    return st;
}

/* ---- opening ---- */

static enum status open_parent(struct mirror *m, const char *dir, struct error *ret_error)
{
    struct buf parent = {0};
    size_t end = strlen(dir), start;
    enum status st = ST_OK;
    char *absolute;

    while (end && dir[end - 1] == '/')
        end--;
    for (start = end; start && dir[start - 1] != '/';)
        start--;
    buf_append(&m->name, dir + start, end - start);
    if (start == end || slice_is(buf_slice(&m->name), ".") || slice_is(buf_slice(&m->name), ".."))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "\"%s\": sync replaces DIR as a whole, so give its name, such as /etc/app", dir);
    buf_append_slice(&parent, start ? slice_of(dir, start) : slice_of_text("."));
    absolute = realpath(buf_text(&parent), NULL);
    m->parent_fd = absolute ? walk_open_dir(AT_FDCWD, absolute) : -1;
    if (m->parent_fd < 0) {
        st = error_set(ret_error, ST_IO, "cannot open %s, the parent of DIR: %s", buf_text(&parent), strerror(errno));
    } else {
        const char *head = absolute[1] ? absolute : "";
        buf_printf(&m->path, "%s/%s", head, buf_text(&m->name));
        buf_printf(&m->state_path, "%s/.%s.sync", head, buf_text(&m->name));
    }
    free(absolute);
    buf_fini(&parent);
    return st;
}

static enum status open_state(struct mirror *m, struct error *ret_error)
{
    const char *path = buf_text(&m->state_path), *name = strrchr(path, '/') + 1;
    struct stat s;

    if (mkdirat(m->parent_fd, name, S_IRWXU) < 0 && errno != EEXIST)
        return error_set(ret_error, ST_IO, "cannot create %s: %s; sync needs write access to the parent of DIR", path, strerror(errno));
    m->state_fd = walk_open_dir(m->parent_fd, name);
    if (m->state_fd < 0 || fstat(m->state_fd, &s) < 0)
        return error_set(ret_error, ST_IO, "cannot open the state directory %s: %s", path, strerror(errno));
    if (s.st_uid != geteuid() || s.st_mode & (S_IWGRP | S_IWOTH))
        return error_set(ret_error, ST_IO, "%s belongs to another user, or others may write to it; run sync as its owner, or remove it",
                         path);
    if (flock(m->state_fd, LOCK_EX | LOCK_NB) == 0)
        return ST_OK;
    if (errno == EWOULDBLOCK)
        return error_set(ret_error, ST_BUSY, "another raftctl sync is running for %s; stop it first", buf_text(&m->path));
    return error_set(ret_error, ST_IO, "cannot lock %s: %s", path, strerror(errno));
}

enum status mirror_open(struct mirror *m, const char *dir, bool may_replace_foreign, struct error *ret_error)
{
    enum status st;

    *m = (struct mirror){.parent_fd = -1, .state_fd = -1, .may_replace_foreign = may_replace_foreign};
    manifest_init(&m->current);
    st = open_parent(m, dir, ret_error);
    if (st == ST_OK && faccessat(m->parent_fd, buf_text(&m->state_path), F_OK, 0) < 0)
        st = mirror_scan(m, ret_error); /* leaves no state directory beside a directory that is refused */
    if (st == ST_OK)
        st = open_state(m, ret_error);
    if (st == ST_OK)
        st = load_manifest(m, MANIFEST, &m->current, ret_error);
    if (st == ST_OK && has_file(m, NEXT))
        st = recover_switch(m, ret_error);
    if (st != ST_OK)
        return st;
    m->needs_reload = has_file(m, RELOAD);
    return m->current.count ? ST_OK : mirror_scan(m, ret_error);
}

void mirror_close(struct mirror *m)
{
    if (m->parent_fd >= 0)
        close(m->parent_fd);
    if (m->state_fd >= 0)
        close(m->state_fd);
    manifest_fini(&m->current);
    buf_fini(&m->path);
    buf_fini(&m->state_path);
    buf_fini(&m->name);
}

/* ---- switching ---- */

static enum status exchange(struct mirror *m, struct error *ret_error)
{
    const char *name = buf_text(&m->name), *advice = "";

    /* A plain rename also replaces an empty directory of a container's image, which overlayfs cannot exchange. */
    if (renameat2(m->state_fd, MIRROR_BUILD, m->parent_fd, name, m->is_empty ? 0 : RENAME_EXCHANGE) == 0)
        return ST_OK;
    if (errno == EBUSY || errno == EXDEV)
        advice = "; it is a mount point or part of a container's image, so sync into a new directory below it";
    else if (errno == EINVAL || errno == ENOSYS)
        advice = "; its file system cannot exchange directories, so use a local one such as ext4, XFS or tmpfs";
    return error_set(ret_error, ST_IO, "cannot replace %s: %s%s", buf_text(&m->path), strerror(errno), advice);
}

enum status mirror_switch(struct mirror *m, struct manifest *other, struct error *ret_error)
{
    enum status st = write_file(m, RELOAD, slice_of(NULL, 0)) ? save_next(m, other, ret_error) : mirror_fail(m, "write", RELOAD, ret_error);
    bool is_durable;

    if (st == ST_OK)
        st = exchange(m, ret_error);
    if (st != ST_OK)
        return st;
    m->needs_reload = true;
    if (!m->is_empty)
        m->retired_name = m->current.count ? PREVIOUS : ORIGINAL;
    is_durable = fsync(m->parent_fd) == 0;
    st = promote_next(m, other, ret_error);
    if (st == ST_OK && !is_durable)
        st = error_set(ret_error, ST_IO, "cannot flush the parent of %s to disk; check the kernel's log", buf_text(&m->path));
    return st;
}

enum status mirror_relabel(struct mirror *m, struct manifest *other, struct error *ret_error)
{
    enum status st = save_next(m, other, ret_error);

    return st == ST_OK ? promote_next(m, other, ret_error) : st;
}

void mirror_set_reloaded(struct mirror *m)
{
    m->needs_reload = false;
    unlinkat(m->state_fd, RELOAD, 0); /* a failure only costs one more reload after a restart */
}

enum status mirror_tidy(struct mirror *m, struct error *ret_error)
{
    const char *name = m->retired_name;

    m->retired_name = NULL;
    if (!name)
        return ST_OK;
    if (has_file(m, ORIGINAL)) /* is never replaced */
        name = PREVIOUS;
    if (!walk_remove(m->state_fd, name, &m->pulse))
        return mirror_fail(m, "remove", name, ret_error);
    return renameat(m->state_fd, MIRROR_BUILD, m->state_fd, name) < 0 ? mirror_fail(m, "rename", MIRROR_BUILD, ret_error) : ST_OK;
}
