/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/file.h"

int walk_open_dir(int parent_fd, const char *name)
{
    return openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

/* Calls visit_fn for each entry of a directory, until it returns false. */
static bool for_each_entry(int parent_fd, const char *name, bool (*visit_fn)(void *arg, int dir_fd, const char *name), void *arg)
{
    int fd = walk_open_dir(parent_fd, name), error;
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    const struct dirent *d = NULL;

    while (dir && (d = file_next(dir)) && visit_fn(arg, fd, d->d_name))
        continue;
    error = errno;
    if (dir)
        closedir(dir);
    else if (fd >= 0)
        close(fd);
    errno = error;
    return dir && !d && !error;
}

static bool remove_entry(void *arg, int dir_fd, const char *name)
{
    pulse_beat(arg);
    if (unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT)
        return true;
    if (errno != EISDIR)
        return false;
    if (unlinkat(dir_fd, name, AT_REMOVEDIR) == 0)
        return true;
    if (errno != ENOTEMPTY && errno != EEXIST) /* a mount point gives EBUSY */
        return false;
    return for_each_entry(dir_fd, name, remove_entry, arg) && unlinkat(dir_fd, name, AT_REMOVEDIR) == 0;
}

bool walk_remove(int parent_fd, const char *name, const struct pulse *pulse)
{
    struct pulse copy = *pulse;

    return remove_entry(&copy, parent_fd, name);
}

struct scanner {
    struct manifest *manifest;
    const struct pulse *pulse;
    struct scan *scan;
    struct buf path; /* of the current directory, with a '/' unless it is the root */
};

static void compare_entry(struct scan *scan, struct manifest_entry *e, const struct stat *s)
{
    scan->found_count++;
    if (e) {
        e->is_intact = manifest_entry_matches(e, s);
        scan->intact_count += e->is_intact;
    }
}

static bool scan_entry(void *arg, int dir_fd, const char *name)
{
    struct scanner *w = arg;
    size_t dir_len = buf_len(&w->path);
    struct manifest_entry *e;
    struct stat s;
    bool is_ok = true;

    pulse_beat(w->pulse);
    if (fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT;
    buf_append_text(&w->path, name);
    e = manifest_find(w->manifest, buf_text(&w->path));
    compare_entry(w->scan, e, &s);
    if (!e && w->scan->removes_foreign) {
        is_ok = walk_remove(dir_fd, name, w->pulse);
    } else if (!e) {
        if (!w->scan->foreign_count++)
            buf_append_slice(&w->scan->first_foreign, buf_slice(&w->path));
    } else if (S_ISDIR(s.st_mode)) {
        buf_append_byte(&w->path, '/');
        is_ok = for_each_entry(dir_fd, name, scan_entry, w);
    }
    w->path.end = w->path.start + dir_len;
    return is_ok;
}

bool walk_scan(int parent_fd, const char *name, struct manifest *m, const struct pulse *pulse, struct scan *s)
{
    struct scanner w = {.manifest = m, .pulse = pulse, .scan = s};
    struct stat root;
    bool is_ok;

    for (size_t i = 0; i < m->count; i++)
        m->entries[i].is_intact = false;
    if (fstatat(parent_fd, name, &root, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT;
    compare_entry(s, manifest_find(m, MANIFEST_ROOT), &root);
    is_ok = for_each_entry(parent_fd, name, scan_entry, &w);
    buf_fini(&w.path);
    return is_ok;
}
