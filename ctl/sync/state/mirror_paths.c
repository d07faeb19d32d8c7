/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the target and its state directory. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "ctl/sync/state/mirror_internal.h"

bool mirror_is_state_name(const char *name)
{
    return *name == '.' && (fnmatch(".*" STATE_SUFFIX, name, 0) == 0 || fnmatch("*" STATE_SUFFIX "-????????", name, 0) == 0);
}

bool mirror_is_apart_state_name(const char *name)
{
    return fnmatch("*.????????" STATE_SUFFIX, name, 0) == 0 || fnmatch("*.????????" STATE_SUFFIX "-????????", name, 0) == 0;
}

static bool is_below(struct buf *path, struct buf *dir)
{
    return slice_has_prefix(buf_slice(path), buf_slice(dir)) && strchr("/", buf_text(path)[buf_len(dir)]);
}

bool mirror_has_state_inside(struct mirror *m)
{
    return is_below(&m->state_path, &m->path);
}

bool mirror_is_own_state(const struct mirror *m, int dir_fd, const char *name)
{
    struct stat own, s;

    return fstat(m->state_fd, &own) == 0 && fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == own.st_ino &&
           s.st_dev == own.st_dev;
}

static void append_hash(struct slice text, char separator, struct buf *out)
{
    uint8_t h[DIGEST_SHA256_BYTES];

    digest_sha256(text, h);
    buf_printf(out, "%c%02x%02x%02x%02x", separator, h[0], h[1], h[2], h[3]);
}

void mirror_append_state_name(const char *target, bool is_apart, struct buf *out)
{
    buf_printf(out, "%s%s", is_apart ? "" : ".", strrchr(target, '/') + 1);
    if (is_apart)
        append_hash(slice_of_text(target), '.', out);
    buf_append_text(out, STATE_SUFFIX);
}

enum state_place { STATE_BESIDE, STATE_BESIDE_BY_PATH, STATE_INSIDE_BY_PATH };

/* With is_apart, --state-dir takes the place of the parent. Syncs that share DIR have different PATHs. Returns whether `out` exists. */
static bool name_state(struct mirror *m, enum state_place place, bool is_apart, struct buf *out)
{
    struct buf *parent = place == STATE_INSIDE_BY_PATH ? &m->path : &m->parent;

    if (is_apart)
        parent = &m->state_parent;
    buf_clear(out);
    buf_printf(out, "%s/", buf_len(parent) > 1 ? buf_text(parent) : "");
    if (place == STATE_INSIDE_BY_PATH)
        buf_append_text(out, STATE_SUFFIX);
    else
        mirror_append_state_name(buf_text(&m->path), is_apart, out);
    if (place != STATE_BESIDE)
        append_hash(m->options.prefix, '-', out);
    return walk_exists(AT_FDCWD, buf_text(out));
}

static bool has_state_beside(struct mirror *m, bool is_apart)
{
    CLEANUP(buf_fini) struct buf path = {0};

    return name_state(m, STATE_BESIDE, is_apart, &path) || name_state(m, STATE_BESIDE_BY_PATH, is_apart, &path);
}

/* Resolves the symbolic links above the target. */
static enum status set_target(struct mirror *m, const char *target, struct error *ret_error)
{
    const char *name = strrchr(target, '/') + 1;
    CLEANUP(buf_fini) struct buf given_parent = {0};
    char parent[PATH_MAX];

    if (!*name || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "\"%s\": sync keeps its state beside DIR, so give its name, such as /etc/app",
                         m->options.target);
    buf_clear(&m->name);
    buf_append_text(&m->name, name);
    buf_append(&given_parent, target, (size_t)(name - target));
    if (!realpath(buf_text(&given_parent), parent))
        return error_set(ret_error, ST_IO, "cannot open %s, the parent of DIR: %s", buf_text(&given_parent), strerror(errno));
    buf_clear(&m->parent);
    buf_append_text(&m->parent, parent);
    buf_clear(&m->path);
    buf_printf(&m->path, "%s/%s", parent[1] ? parent : "", name);
    return ST_OK;
}

/*
 * Only --in-place follows the target itself, to a directory. A link with a state directory of its own can be the one file that was
 * published, which must not lead sync elsewhere.
 */
enum status mirror_locate(struct mirror *m, struct error *ret_error)
{
    const char *given = buf_text(&m->given);
    enum status st = set_target(m, given, ret_error);
    char path[PATH_MAX];
    struct stat s;

    if (!m->options.is_in_place || stat(given, &s) < 0 || !S_ISDIR(s.st_mode))
        return st;
    if (st == ST_OK && (has_state_beside(m, false) || (buf_len(&m->state_parent) && has_state_beside(m, true))))
        return ST_OK;
    return realpath(given, path) ? set_target(m, path, ret_error) : st;
}

static enum status locate_outside(struct mirror *m, struct error *ret_error)
{
    RETURN_IF_ERROR(mirror_locate(m, ret_error));
    if (is_below(&m->state_parent, &m->path))
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--state-dir %s is inside %s; choose a directory outside it",
                         buf_text(&m->state_parent), buf_text(&m->path));
    return ST_OK;
}

enum status mirror_locate_apart(struct mirror *m, struct error *ret_error)
{
    const char *given = m->options.state_dir;
    bool is_new = mkdir(given, S_IRWXU) == 0;
    char path[PATH_MAX];
    enum status st;

    if ((!is_new && errno != EEXIST) || !realpath(given, path))
        return error_set(ret_error, ST_IO, "--state-dir: cannot create %s: %s", given, strerror(errno));
    buf_append_text(&m->state_parent, path);
    st = locate_outside(m, ret_error);
    if (st != ST_OK && is_new)
        rmdir(given);
    return st;
}

static bool has_same_prefix(struct mirror *m)
{
    CLEANUP(close_cleanup) int fd = walk_open_dir(AT_FDCWD, buf_text(&m->state_path));
    CLEANUP(manifest_fini) struct manifest found = {0};

    manifest_init(&found);
    return fd >= 0 && mirror_read_manifest(fd, MIRROR_MANIFEST, &found) && slice_equal(found.prefix, m->options.prefix);
}

/* Returns false only if both exist, and a rename cannot lead from one into the other. */
static bool is_same_mount(struct buf *a, struct buf *b)
{
    struct stat s, t;

    return stat(buf_text(a), &s) < 0 || stat(buf_text(b), &t) < 0 ||
           (s.st_dev == t.st_dev && file_get_mount_id(AT_FDCWD, buf_text(a), 0) == file_get_mount_id(AT_FDCWD, buf_text(b), 0));
}

bool mirror_has_read_only_parent(struct mirror *m)
{
    return walk_exists(AT_FDCWD, buf_text(&m->path)) && faccessat(AT_FDCWD, buf_text(&m->parent), W_OK, AT_EACCESS) < 0;
}

/* Prefers a state directory that exists, so that --in-place can be added or dropped later. */
bool mirror_choose_state_path(struct mirror *m, bool is_apart)
{
    bool is_in_place = m->options.is_in_place && m->layout != LAYOUT_FILE, may_be_inside = is_in_place && !is_apart;
    struct buf *path = &m->state_path;

    if ((may_be_inside && name_state(m, STATE_INSIDE_BY_PATH, false, path)) || name_state(m, STATE_BESIDE_BY_PATH, is_apart, path))
        return true;
    if (!is_in_place)
        return name_state(m, STATE_BESIDE, is_apart, path);
    /* The parent of a container's volume does not last as long as the volume. */
    if (may_be_inside && (!is_same_mount(&m->path, &m->parent) || mirror_has_read_only_parent(m)))
        return name_state(m, STATE_INSIDE_BY_PATH, false, path);
    return (name_state(m, STATE_BESIDE, is_apart, path) && has_same_prefix(m)) || name_state(m, STATE_BESIDE_BY_PATH, is_apart, path);
}

enum status mirror_check_exchange(struct mirror *m, struct error *ret_error)
{
    if (!buf_len(&m->state_parent) || is_same_mount(&m->state_parent, &m->parent))
        return ST_OK;
    return error_set(ret_error, ST_NOT_UNDERSTOOD,
                     "--state-dir %s is on another mount than %s, so sync cannot exchange that directory; choose one on the same mount, or "
                     "pass --in-place",
                     buf_text(&m->state_parent), buf_text(&m->path));
}
