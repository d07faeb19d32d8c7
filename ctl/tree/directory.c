/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a local directory into a tree. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/limits.h"
#include "ctl/tree/links.h"
#include "ctl/tree/tree.h"

struct walk {
    struct tree *tree;
    const struct tree_filter *filter;
    const char *dir;
    struct buf path;  /* of the current entry, relative to dir */
    struct buf value; /* of the current entry */
    uint64_t bytes;   /* read so far */
    unsigned copies;  /* links that were followed to reach the current entry */
    struct progress progress;
    struct error *error;
};

static enum status fail(struct walk *w, const char *what)
{
    return error_set(w->error, ST_IO, "%s%s%s: %s: %s", w->dir, buf_len(&w->path) ? "/" : "", buf_text(&w->path), what, strerror(errno));
}

/* Sets f->mode. Stops beyond the largest possible value, which tree_add then rejects. */
static enum status read_file(struct walk *w, int dir_fd, const char *name, int flags, struct tree_file *f)
{
    CLEANUP(close_cleanup) int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY | flags);
    struct stat s = {0};

    if (fd < 0)
        return fail(w, "cannot open");
    if (fstat(fd, &s) < 0)
        return fail(w, "cannot stat");
    f->mode = s.st_mode;
    if (S_ISREG(s.st_mode) && !file_read_with_stat(fd, &s, REQUEST_BYTES_CEILING + 1, &w->value))
        return fail(w, "cannot read");
    w->bytes += buf_len(&w->value);
    progress_update(&w->progress, "reading the directory", w->bytes, 0);
    return ST_OK;
}

static enum status read_link(struct walk *w, int dir_fd, const char *name)
{
    ssize_t n = readlinkat(dir_fd, name, (char *)buf_reserve(&w->value, PATH_MAX), PATH_MAX);

    if (n < 0)
        return fail(w, "cannot read");
    buf_commit(&w->value, (size_t)n);
    return ST_OK;
}

static enum status add_entry(struct walk *w, int dir_fd, const char *name, bool is_regular);

static enum status add_listed(struct walk *w, DIR *dir)
{
    size_t path_len = buf_len(&w->path);

    for (const struct dirent *d = file_next(dir); d; d = file_next(dir)) {
        if (path_len)
            buf_append_byte(&w->path, '/');
        buf_append_text(&w->path, d->d_name);
        RETURN_IF_ERROR(add_entry(w, dirfd(dir), d->d_name, d->d_type == DT_REG && !w->filter->needs_only_sizes));
        w->path.end = w->path.start + path_len;
    }
    return errno ? fail(w, "cannot list") : ST_OK;
}

static enum status add_children(struct walk *w, int dir_fd, const char *name, int flags)
{
    CLEANUP(close_cleanup) int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    enum status st;

    if (!dir)
        return fail(w, "cannot open");
    fd_take(&fd); /* closedir closes it */
    st = add_listed(w, dir);
    closedir(dir);
    return st;
}

/* Only the top directory and the copies of unsafe links are reached through a link. is_regular: it is a file that read_file will stat. */
static enum status add_entry(struct walk *w, int dir_fd, const char *name, bool is_regular)
{
    struct tree_file f = {.path = buf_text(&w->path)};
    int flags, copy_error = 0;
    bool is_top = !buf_len(&w->path);
    struct stat s = {.st_mode = S_IFREG};

    buf_clear(&w->value);
    if (!is_regular && fstatat(dir_fd, name, &s, is_top ? 0 : AT_SYMLINK_NOFOLLOW) < 0)
        return fail(w, is_top ? "cannot open" : "cannot stat");
    if (S_ISLNK(s.st_mode))
        RETURN_IF_ERROR(read_link(w, dir_fd, name));
    f.is_copy = S_ISLNK(s.st_mode) && w->filter->copies_unsafe_links && link_is_unsafe(f.path, buf_slice(&w->value));
    if (f.is_copy && fstatat(dir_fd, name, &s, 0) < 0)
        copy_error = errno;
    f.mode = is_top ? S_IFDIR | (s.st_mode & ALLPERMS) : s.st_mode; /* opening the top reports any other type */
    if (!is_top && w->filter->excludes_fn(w->filter->arg, f.path, S_ISDIR(f.mode)))
        return ST_OK;
    if (copy_error)
        return error_set(w->error, ST_IO, "%s/%s: cannot copy the link's target %s: %s; correct the link, or --exclude it", w->dir, f.path,
                         buf_text(&w->value), strerror(copy_error));
    if (f.is_copy && w->copies == LINK_COPIES_MAX)
        return error_set(w->error, ST_BAD_ARGUMENT, "%s/%s: %s", w->dir, f.path, LINK_LOOP_PROBLEM);
    if (f.is_copy)
        buf_clear(&w->value);
    flags = is_top || f.is_copy ? 0 : O_NOFOLLOW;
    if (S_ISREG(f.mode) && !w->filter->needs_only_sizes)
        RETURN_IF_ERROR(read_file(w, dir_fd, name, flags, &f));
    f.value = buf_slice(&w->value);
    f.size = S_ISREG(f.mode) && w->filter->needs_only_sizes ? (uint64_t)s.st_size : f.value.len;
    RETURN_IF_ERROR(tree_add_file(w->tree, w->dir, &f, w->filter, w->error));
    w->copies += f.is_copy;
    if (S_ISDIR(f.mode))
        RETURN_IF_ERROR(add_children(w, dir_fd, name, flags));
    w->copies -= f.is_copy;
    return ST_OK;
}

enum status tree_read_directory(struct tree *t, const char *dir, const struct tree_filter *filter, struct error *ret_error)
{
    struct walk w = {.tree = t, .filter = filter, .dir = dir, .error = ret_error};
    enum status st = add_entry(&w, AT_FDCWD, dir, false);

    tree_sort(t);
    progress_end(&w.progress);
    buf_fini(&w.path);
    buf_fini(&w.value);
    return st;
}
