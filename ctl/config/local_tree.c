/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/local_tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/escape.h"
#include "common/file.h"
#include "common/limits.h"
#include "common/mem.h"
#include "ctl/client/progress.h"
#include "fskeys/ns.h"

#define READ_BYTES 65536u

struct walk {
    struct local_tree *tree;
    struct buf path; /* the current local path, for error messages */
    size_t root_len; /* length of the tree's prefix */
    uint64_t bytes;  /* read so far */
    struct progress progress;
    struct error *error;
};

static size_t add(struct local_tree *t, struct slice key, struct slice value, mode_t mode)
{
    t->list = mem_grow(t->list, &t->cap, t->count + 1, sizeof *t->list);
    t->list[t->count] = (struct local_entry){
        .key = arena_copy(&t->arena, key), .value = arena_copy(&t->arena, value), .mode = mode, .is_empty = S_ISDIR(mode)};
    return t->count++;
}

static enum status fail(struct walk *w, const char *why)
{
    return error_set(w->error, ST_BAD_ARGUMENT, "%s: %s", buf_text(&w->path), why);
}

static enum status fail_errno(struct walk *w, const char *what)
{
    return error_set(w->error, ST_IO, "%s: %s: %s", buf_text(&w->path), what, strerror(errno));
}

/* ---- files ---- */

static enum status read_value(struct walk *w, int fd, struct buf *ret_value)
{
    ssize_t n;

    do {
        n = read(fd, buf_reserve(ret_value, READ_BYTES), READ_BYTES);
        if (n > 0)
            buf_commit(ret_value, (size_t)n);
        if (buf_len(ret_value) > REQUEST_BYTES_CEILING)
            return fail(w, "the file exceeds the largest possible value (15 MiB); split or remove it");
    } while (n > 0 || (n < 0 && errno == EINTR));
    return n < 0 ? fail_errno(w, "cannot read") : ST_OK;
}

static enum status add_file(struct walk *w, int dir_fd, const char *name, const struct stat *s, struct slice key)
{
    struct buf value = {0};
    int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    enum status st;

    if (fd < 0)
        return fail_errno(w, "cannot open");
    st = read_value(w, fd, &value);
    if (st == ST_OK)
        add(w->tree, key, buf_slice(&value), S_IFREG | (s->st_mode & 07777));
    w->bytes += buf_len(&value);
    progress_update(&w->progress, "reading the directory", w->bytes, 0);
    buf_fini(&value);
    close(fd);
    return st;
}

static enum status add_link(struct walk *w, int dir_fd, const char *name, struct slice key)
{
    char target[PATH_MAX];
    ssize_t n = readlinkat(dir_fd, name, target, sizeof target);

    if (n < 0)
        return fail_errno(w, "cannot read");
    add(w->tree, key, slice_of(target, (size_t)n), S_IFLNK | 0777);
    return ST_OK;
}

/* ---- directories ---- */

static enum status add_dir(struct walk *w, int fd, mode_t mode, struct slice prefix);

/* Adds one directory entry. Appends '/' to key if the entry is a directory. */
static enum status add_entry(struct walk *w, int dir_fd, const char *name, struct buf *key)
{
    struct stat s;
    int fd;

    if (fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return fail_errno(w, "cannot stat");
    if (!S_ISDIR(s.st_mode) && s.st_mode & (S_ISUID | S_ISGID))
        return fail(w, "set-user-ID and set-group-ID bits are not supported; clear them with chmod ug-s");
    if (S_ISREG(s.st_mode))
        return add_file(w, dir_fd, name, &s, buf_slice(key));
    if (S_ISLNK(s.st_mode))
        return add_link(w, dir_fd, name, buf_slice(key));
    if (!S_ISDIR(s.st_mode))
        return fail(w, "devices, FIFOs and sockets cannot be published; remove it");
    if (strcmp(name, "%value") == 0)
        return fail(w, "the name %value is reserved for a directory's own value and cannot be a directory; rename it");
    fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return fail_errno(w, "cannot open");
    buf_append_byte(key, '/');
    return add_dir(w, fd, s.st_mode, buf_slice(key));
}

/* Builds the key of `name` in the directory with this prefix. */
static enum status name_key(struct walk *w, const char *name, struct slice prefix, struct buf *ret_key)
{
    struct buf component = {0};
    enum ns_kind kind;
    enum status st = ns_parse(slice_of_text(name), prefix.len == 1, &kind, &component);

    buf_append_slice(ret_key, prefix);
    if (st != ST_OK || kind == NS_VIEW)
        st = fail(w, "this name is reserved in a mount; rename it");
    else if (kind == NS_LONG)
        st = fail(w, "a %long- name holds only a digest of its key; remove it, and write the key with etcdctl");
    else if (kind == NS_VALUE && prefix.len == w->root_len)
        st = fail(w, "%value in the top directory would be a key outside the prefix; remove it");
    else if (kind == NS_VALUE)
        ret_key->end--; /* the '/' */
    else
        buf_append_slice(ret_key, buf_slice(&component));
    buf_fini(&component);
    return st;
}

/* Adds all entries of a directory, whose own index in the list is `at`. */
static enum status add_entries(struct walk *w, DIR *dir, struct slice prefix, size_t at)
{
    size_t path_len = buf_len(&w->path);
    enum status st = ST_OK;
    const struct dirent *d;

    while (st == ST_OK && (d = file_next(dir))) {
        struct buf key = {0};
        buf_printf(&w->path, "/%s", d->d_name);
        st = name_key(w, d->d_name, prefix, &key);
        if (st == ST_OK)
            st = add_entry(w, dirfd(dir), d->d_name, &key);
        w->tree->list[at].is_empty = false;
        w->tree->list[at].has_value |= slice_equal(buf_slice(&key), prefix);
        w->path.end = w->path.start + path_len;
        buf_fini(&key);
    }
    return st == ST_OK && errno ? fail_errno(w, "cannot list") : st;
}

/* Adds a directory and closes fd. Drops the set-group-ID bit, which only sets the group of new files on the local disk. */
static enum status add_dir(struct walk *w, int fd, mode_t mode, struct slice prefix)
{
    DIR *dir = fdopendir(fd);
    enum status st;

    if (!dir) {
        st = fail_errno(w, "cannot list");
        close(fd);
        return st;
    }
    st = add_entries(w, dir, prefix, add(w->tree, prefix, slice_of(NULL, 0), S_IFDIR | (mode & 01777)));
    closedir(dir);
    return st;
}

enum status local_tree_read(struct local_tree *t, const char *dir, struct slice prefix, struct error *ret_error)
{
    struct walk w = {.tree = t, .root_len = prefix.len, .error = ret_error};
    struct stat s;
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum status st;

    *t = (struct local_tree){0};
    arena_init(&t->arena);
    buf_append_text(&w.path, dir);
    if (fd < 0 || fstat(fd, &s) < 0)
        st = fail_errno(&w, "cannot open");
    else
        st = add_dir(&w, fd, s.st_mode, prefix);
    progress_end(&w.progress);
    buf_fini(&w.path);
    return st;
}

void local_tree_fini(struct local_tree *t)
{
    free(t->list);
    arena_fini(&t->arena);
}

/* ---- names ---- */

enum status path_to_key(const char *path, struct buf *ret_key, struct error *ret_error)
{
    struct buf component = {0};
    enum status st = *path == '/' ? ST_OK : ST_BAD_ARGUMENT;

    buf_clear(ret_key);
    buf_append_byte(ret_key, '/');
    for (const char *name = path; st == ST_OK && *name;) {
        enum ns_kind kind;
        size_t len;
        name += strspn(name, "/");
        len = strcspn(name, "/");
        if (!len)
            break;
        st = ns_parse(slice_of(name, len), buf_len(ret_key) == 1, &kind, &component);
        if (kind != NS_COMPONENT || (len == 1 && *name == '.') || (len == 2 && memcmp(name, "..", 2) == 0))
            st = ST_BAD_ARGUMENT;
        buf_append_slice(ret_key, buf_slice(&component));
        if (name[len])
            buf_append_byte(ret_key, '/');
        name += len;
    }
    buf_fini(&component);
    return st == ST_OK ? ST_OK
                       : error_set(ret_error, ST_NOT_UNDERSTOOD,
                                   "%s: not a valid PATH; give a key or key prefix such as /app/limit, without . and .. or a view", path);
}

enum status path_to_prefix(const char *path, struct buf *ret_prefix, struct error *ret_error)
{
    enum status st = path_to_key(path, ret_prefix, ret_error);

    if (st == ST_OK && ret_prefix->data[ret_prefix->end - 1] != '/')
        buf_append_byte(ret_prefix, '/');
    return st;
}

struct slice parent_prefix(struct slice key)
{
    return ns_parent(key, slice_of_text("/"));
}

static void append_path(struct slice key, void (*escape_fn)(struct slice text, struct buf *out), struct buf *out)
{
    struct buf path = {0};

    buf_append_byte(&path, '/');
    if (key.len > 1)
        ns_path_of(key, slice_of(key.data, 1), &path);
    if (key.len > 1 && key.data[key.len - 1] == '/') /* a directory, not its file %empty */
        path.end -= strlen("%empty");
    escape_fn(buf_slice(&path), out);
    buf_fini(&path);
}

void key_to_path(struct slice key, struct buf *ret_path)
{
    append_path(key, escape_name, ret_path);
}

void key_to_shell_path(struct slice key, struct buf *ret_word)
{
    append_path(key, escape_shell_word, ret_word);
}
