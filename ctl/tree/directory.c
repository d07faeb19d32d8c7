/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a local directory into a tree. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "common/file.h"
#include "common/limits.h"
#include "ctl/tree/tree.h"

#define READ_BYTES 65536u

struct walk {
    struct tree *tree;
    const struct tree_filter *filter;
    const char *dir;
    struct buf path;  /* of the current entry, relative to dir */
    struct buf value; /* of the current entry */
    uint64_t bytes;   /* read so far */
    struct progress progress;
    struct error *error;
};

static enum status fail(struct walk *w, const char *what)
{
    return error_set(w->error, ST_IO, "%s%s%s: %s: %s", w->dir, buf_len(&w->path) ? "/" : "", buf_text(&w->path), what, strerror(errno));
}

/* Stops beyond the largest possible value, which tree_add then rejects. */
static enum status read_file(struct walk *w, int dir_fd, const char *name)
{
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    enum status st;
    ssize_t n;

    if (fd < 0)
        return fail(w, "cannot open");
    do {
        n = read(fd, buf_reserve(&w->value, READ_BYTES), READ_BYTES);
        buf_commit(&w->value, n > 0 ? (size_t)n : 0);
    } while ((n > 0 || (n < 0 && errno == EINTR)) && buf_len(&w->value) <= REQUEST_BYTES_CEILING);
    st = n < 0 ? fail(w, "cannot read") : ST_OK;
    close(fd);
    w->bytes += buf_len(&w->value);
    progress_update(&w->progress, "reading the directory", w->bytes, 0);
    return st;
}

static enum status read_link(struct walk *w, int dir_fd, const char *name)
{
    ssize_t n = readlinkat(dir_fd, name, (char *)buf_reserve(&w->value, PATH_MAX), PATH_MAX);

    if (n < 0)
        return fail(w, "cannot read");
    buf_commit(&w->value, (size_t)n);
    return ST_OK;
}

static enum status add_entry(struct walk *w, int dir_fd, const char *name, bool is_top);

static enum status add_children(struct walk *w, int fd)
{
    size_t path_len = buf_len(&w->path);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    enum status st = dir ? ST_OK : fail(w, "cannot open");
    const struct dirent *d;

    while (dir && st == ST_OK && (d = file_next(dir))) {
        buf_printf(&w->path, "%s%s", path_len ? "/" : "", d->d_name);
        st = add_entry(w, fd, d->d_name, false);
        w->path.end = w->path.start + path_len;
    }
    if (st == ST_OK && errno)
        st = fail(w, "cannot list");
    if (dir)
        closedir(dir);
    else if (fd >= 0)
        close(fd);
    return st;
}

/* Only the top directory may be reached through a link. */
static enum status add_entry(struct walk *w, int dir_fd, const char *name, bool is_top)
{
    enum status st = ST_OK;
    struct stat s;

    if (fstatat(dir_fd, name, &s, is_top ? 0 : AT_SYMLINK_NOFOLLOW) < 0)
        return fail(w, is_top ? "cannot open" : "cannot stat");
    if (is_top)
        s.st_mode = S_IFDIR | (s.st_mode & ALLPERMS); /* opening it reports any other type */
    else if (w->filter && w->filter->excludes_fn(w->filter->arg, buf_text(&w->path), S_ISDIR(s.st_mode)))
        return ST_OK;
    buf_clear(&w->value);
    if (S_ISREG(s.st_mode))
        st = read_file(w, dir_fd, name);
    else if (S_ISLNK(s.st_mode))
        st = read_link(w, dir_fd, name);
    if (st == ST_OK)
        st = tree_add(w->tree, w->dir, buf_text(&w->path), s.st_mode, buf_slice(&w->value), w->error);
    if (st == ST_OK && S_ISDIR(s.st_mode))
        st = add_children(w, openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (is_top ? 0 : O_NOFOLLOW)));
    return st;
}

enum status tree_read_directory(struct tree *t, const char *dir, const struct tree_filter *filter, struct error *ret_error)
{
    struct walk w = {.tree = t, .filter = filter, .dir = dir, .error = ret_error};
    enum status st = add_entry(&w, AT_FDCWD, dir, true);

    tree_sort(t);
    progress_end(&w.progress);
    buf_fini(&w.path);
    buf_fini(&w.value);
    return st;
}
