/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/file.h"

#define PARTIAL "next.tmp"
#define RELOAD "reload"
#define TRASH "trash"
#define NEXT_OF_0_3 "next"
#define STATE_SUFFIX ".sync"
#define READ_BYTES 65536u

/* The name of the next version's manifest is the phase, so a later phase needs no free space. An interrupted switch is reverted. */
static const char *const phase_files[] = {
    [PHASE_SWITCHING] = "switching", [PHASE_RELOADING] = "reloading", [PHASE_COMMITTING] = "committing", [PHASE_REVERTING] = "switching"};

enum status mirror_fail(struct mirror *m, const char *what, const char *name, struct error *ret_error)
{
    const char *reason = strerror(errno);

    return error_set(ret_error, ST_IO, "cannot %s %s/%.300s: %s", what, buf_text(&m->state_path), name, reason);
}

const char *mirror_dir(struct mirror *m)
{
    return buf_text(m->layout == LAYOUT_FILE ? &m->parent : &m->path);
}

bool mirror_is_shared(const struct mirror *m)
{
    return m->layout == LAYOUT_IN_PLACE || m->layout == LAYOUT_FILE;
}

bool mirror_is_state_name(const char *name)
{
    return fnmatch(".*" STATE_SUFFIX, name, 0) == 0 || (*name == '.' && fnmatch("*" STATE_SUFFIX "-????????", name, 0) == 0);
}

/* ---- files of the state directory ---- */

static bool write_file(const struct mirror *m, const char *name, struct slice bytes)
{
    int fd = openat(m->state_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
    bool is_ok = fd >= 0 && file_write_all(fd, bytes.data, bytes.len) && (!bytes.len || fsync(fd) == 0);

    return fd >= 0 && close(fd) == 0 && is_ok;
}

static bool read_manifest(int dir_fd, const char *name, struct manifest *ret_manifest)
{
    int fd = walk_open_file(dir_fd, name);
    struct buf bytes = {0};
    ssize_t n;

    if (fd < 0)
        return errno == ENOENT;
    while ((n = read(fd, buf_reserve(&bytes, READ_BYTES), READ_BYTES)) > 0)
        buf_commit(&bytes, (size_t)n);
    if (n == 0)
        manifest_decode(ret_manifest, buf_slice(&bytes));
    walk_close(fd);
    buf_fini(&bytes);
    return n == 0;
}

enum status mirror_load(struct mirror *m, const char *name, struct manifest *ret_manifest, struct error *ret_error)
{
    manifest_clear(ret_manifest);
    return read_manifest(m->state_fd, name, ret_manifest) ? ST_OK : mirror_fail(m, "read", name, ret_error);
}

enum status mirror_save(struct mirror *m, const char *name, const struct manifest *manifest, struct error *ret_error)
{
    struct buf bytes = {0};
    enum status st = ST_OK;

    manifest_encode(manifest, &bytes);
    if (!write_file(m, PARTIAL, buf_slice(&bytes)) || renameat(m->state_fd, PARTIAL, m->state_fd, name) < 0)
        st = mirror_fail(m, "write", name, ret_error);
    buf_fini(&bytes);
    return st;
}

static enum status store_phase(struct mirror *m, struct error *ret_error)
{
    const char *from = phase_files[m->stored.phase], *to = phase_files[m->machine.phase];
    bool is_committed = m->stored.phase == PHASE_COMMITTING;

    if (!from)
        return m->machine.phase == PHASE_SWITCHING ? mirror_save(m, to, &m->next, ret_error) : ST_OK;
    if (!to && is_committed)
        to = MIRROR_MANIFEST;
    if ((to ? renameat(m->state_fd, from, m->state_fd, to) : unlinkat(m->state_fd, from, 0)) < 0)
        return mirror_fail(m, "update", from, ret_error);
    if (is_committed)
        manifest_swap(&m->current, &m->next);
    return ST_OK;
}

enum status mirror_store(struct mirror *m, struct error *ret_error)
{
    bool is_new_phase = m->machine.phase != m->stored.phase;
    enum status st = is_new_phase ? store_phase(m, ret_error) : ST_OK;

    if (st != ST_OK)
        return st;
    m->stored.phase = m->machine.phase;
    if (m->machine.needs_reload && !m->stored.needs_reload && !write_file(m, RELOAD, slice_of(NULL, 0)))
        return mirror_fail(m, "write", RELOAD, ret_error);
    if (!m->machine.needs_reload && m->stored.needs_reload)
        unlinkat(m->state_fd, RELOAD, 0); /* a failure only costs one more reload after a restart */
    m->stored = m->machine;
    return (is_new_phase || m->machine.phase != PHASE_IDLE) && fsync(m->state_fd) < 0 ? mirror_fail(m, "flush", "", ret_error) : ST_OK;
}

enum status mirror_keep(struct mirror *m, const char *from, const char *to, struct error *ret_error)
{
    struct buf name = {0};
    enum status st = ST_OK;

    buf_append_text(&name, to);
    for (unsigned i = 2; walk_exists(m->state_fd, buf_text(&name)); i++) {
        buf_clear(&name);
        buf_printf(&name, "%s.%u", to, i);
    }
    if (renameat(m->state_fd, from, m->state_fd, buf_text(&name)) < 0)
        st = mirror_fail(m, "rename", from, ret_error);
    buf_fini(&name);
    return st;
}

enum status mirror_discard(struct mirror *m, const char *name, struct error *ret_error)
{
    return walk_exists(m->state_fd, name) ? mirror_keep(m, name, TRASH, ret_error) : ST_OK;
}

enum status mirror_replace(struct mirror *m, const char *from, const char *to, struct error *ret_error)
{
    enum status st = mirror_discard(m, to, ret_error);

    return st == ST_OK ? mirror_keep(m, from, to, ret_error) : st;
}

struct tidier {
    struct mirror *mirror;
    struct error *error;
    enum status status;
};

static bool remove_trash(void *arg, int dir_fd, const char *name)
{
    struct tidier *t = arg;

    if (slice_has_prefix(slice_of_text(name), slice_of_text(TRASH)) && !walk_remove(dir_fd, name, &t->mirror->pulse))
        t->status = mirror_fail(t->mirror, "remove", name, t->error);
    return true;
}

enum status mirror_tidy(struct mirror *m, struct error *ret_error)
{
    struct tidier t = {m, ret_error, ST_OK};

    return walk_each(m->state_fd, ".", remove_trash, &t) ? t.status : mirror_fail(m, "list", "", ret_error);
}

/* ---- finding the target and its state directory ---- */

static void append_prefix_hash(const struct mirror *m, struct buf *out)
{
    uint8_t h[DIGEST_SHA256_BYTES];

    digest_sha256(m->options.prefix, h);
    buf_printf(out, "-%02x%02x%02x%02x", h[0], h[1], h[2], h[3]);
}

/* A link with a state directory beside it can be the one file that was published, which must not lead sync elsewhere. */
static bool has_state_beside(const struct mirror *m, const char *given, const char *name)
{
    struct buf path = {0};
    bool exists;

    buf_printf(&path, "%.*s.%s" STATE_SUFFIX, (int)(name - given), given, name);
    exists = walk_exists(AT_FDCWD, buf_text(&path));
    append_prefix_hash(m, &path);
    exists = exists || walk_exists(AT_FDCWD, buf_text(&path));
    buf_fini(&path);
    return exists;
}

/* Resolves the symbolic links above the target. Only --in-place also follows the target itself, to a directory. */
static enum status locate(struct mirror *m, struct error *ret_error)
{
    const char *given = buf_text(&m->given), *name = strrchr(given, '/') + 1;
    char path[PATH_MAX], parent[PATH_MAX];
    struct stat s;

    if (m->options.is_in_place && stat(given, &s) == 0 && S_ISDIR(s.st_mode) && !has_state_beside(m, given, name) &&
        realpath(given, path)) {
        given = path;
        name = strrchr(path, '/') + 1;
    }
    if (!*name || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "\"%s\": sync keeps its state beside DIR, so give its name, such as /etc/app",
                         m->options.target);
    buf_clear(&m->name);
    buf_append(&m->name, given, (size_t)(name - given));
    if (!realpath(buf_text(&m->name), parent)) {
        error_set(ret_error, ST_IO, "cannot open %s, the parent of DIR: %s", buf_text(&m->name), strerror(errno));
        parent[0] = 0;
    }
    buf_clear(&m->name);
    buf_append_text(&m->name, name);
    if (!parent[0])
        return ST_IO;
    buf_clear(&m->parent);
    buf_append_text(&m->parent, parent);
    buf_clear(&m->path);
    buf_printf(&m->path, "%s/%s", parent[1] ? parent : "", name);
    return ST_OK;
}

enum state_place { STATE_BESIDE, STATE_BESIDE_BY_PATH, STATE_INSIDE_BY_PATH };

/* Syncs that share DIR have different PATHs. Returns whether the state directory exists. */
static bool set_state_path(struct mirror *m, enum state_place place)
{
    buf_clear(&m->state_path);
    if (place == STATE_INSIDE_BY_PATH)
        buf_printf(&m->state_path, "%s/" STATE_SUFFIX, buf_text(&m->path));
    else
        buf_printf(&m->state_path, "%s/.%s" STATE_SUFFIX, buf_len(&m->parent) > 1 ? buf_text(&m->parent) : "", buf_text(&m->name));
    if (place != STATE_BESIDE)
        append_prefix_hash(m, &m->state_path);
    return walk_exists(AT_FDCWD, buf_text(&m->state_path));
}

static bool has_same_prefix(struct mirror *m)
{
    int fd = walk_open_dir(AT_FDCWD, buf_text(&m->state_path));
    struct manifest found;
    bool is_same;

    manifest_init(&found);
    is_same = fd >= 0 && read_manifest(fd, MIRROR_MANIFEST, &found) && slice_equal(found.prefix, m->options.prefix);
    manifest_fini(&found);
    walk_close(fd);
    return is_same;
}

/* A rename cannot cross a mount point, and the parent of a container's volume does not last as long as the volume. */
static bool needs_state_inside(struct mirror *m)
{
    struct statx dir, parent;

    if (statx(AT_FDCWD, buf_text(&m->path), 0, STATX_TYPE, &dir) < 0 || statx(AT_FDCWD, buf_text(&m->parent), 0, STATX_TYPE, &parent) < 0)
        return false;
    return dir.stx_attributes & STATX_ATTR_MOUNT_ROOT || dir.stx_dev_major != parent.stx_dev_major ||
           dir.stx_dev_minor != parent.stx_dev_minor || faccessat(AT_FDCWD, buf_text(&m->parent), W_OK, AT_EACCESS) < 0;
}

/* Prefers a state directory that exists, so that --in-place can be added or dropped later. Returns whether it does. */
static bool choose_state_path(struct mirror *m)
{
    bool is_in_place = m->options.is_in_place && m->layout != LAYOUT_FILE;

    if ((is_in_place && set_state_path(m, STATE_INSIDE_BY_PATH)) || set_state_path(m, STATE_BESIDE_BY_PATH))
        return true;
    if (!is_in_place)
        return set_state_path(m, STATE_BESIDE);
    if (needs_state_inside(m))
        return set_state_path(m, STATE_INSIDE_BY_PATH);
    return (set_state_path(m, STATE_BESIDE) && has_same_prefix(m)) || set_state_path(m, STATE_BESIDE_BY_PATH);
}

/* ---- scanning ---- */

enum status mirror_compare(struct mirror *m, struct scan *s, struct error *ret_error)
{
    struct error ignored;
    bool has_parent = locate(m, &ignored) == ST_OK;
    bool is_ok, is_shared = mirror_is_shared(m);

    for (size_t i = 0; i < m->current.count; i++) /* --in-place may have been added or dropped */
        m->current.entries[i].is_shared = is_shared && (!i || m->current.entries[i].is_shared);
    s->owner = &m->options.owner;
    is_ok = walk_scan(AT_FDCWD, has_parent ? mirror_dir(m) : "", &m->current, &m->pulse, s);
    m->is_empty = s->found_count <= 1;
    m->is_intact = is_ok && m->current.count && s->intact_count == m->current.count && (is_shared || !s->foreign_count);
    if (is_ok)
        return ST_OK;
    if (errno == ENOTDIR || errno == ELOOP)
        return error_set(ret_error, ST_IO, "%s is a file or a symbolic link; remove it, or name a directory", mirror_dir(m));
    return error_set(ret_error, ST_IO, "cannot list %s: %s", mirror_dir(m), strerror(errno));
}

enum status mirror_scan(struct mirror *m, struct error *ret_error)
{
    struct scan s = {0};
    enum status st = mirror_compare(m, &s, ret_error);

    if (st == ST_OK && s.foreign_count && m->layout == LAYOUT_EXCHANGE && !m->options.is_forced)
        st = error_set(ret_error, ST_BAD_ARGUMENT,
                       "%s/%.300s was not created by raftctl sync; move it away, pass --in-place to leave it there, or pass --force to "
                       "replace the contents of the directory",
                       buf_text(&m->path), buf_text(&s.first_foreign));
    buf_fini(&s.first_foreign);
    return st;
}

static bool is_own_state(const struct mirror *m, int dir_fd, const char *name)
{
    struct stat own, s;

    return fstat(m->state_fd, &own) == 0 && fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == own.st_ino &&
           s.st_dev == own.st_dev;
}

struct claim_search {
    struct mirror *mirror;
    const struct manifest *plan;
    struct buf begin; /* of the names of the state directories that list DIR */
    bool is_in_dir;   /* the search is in DIR, where the syncs of single files have theirs too */
    struct buf *path, *prefix;
};

static bool search_claim(void *arg, int dir_fd, const char *name)
{
    struct claim_search *c = arg;
    bool lists_dir = slice_has_prefix(slice_of_text(name), buf_slice(&c->begin));
    struct manifest other;
    int fd;

    if (!(lists_dir || (c->is_in_dir && mirror_is_state_name(name))) || is_own_state(c->mirror, dir_fd, name))
        return true;
    manifest_init(&other);
    fd = walk_open_dir(dir_fd, name);
    if (fd >= 0 && read_manifest(fd, MIRROR_MANIFEST, &other) && (other.layout == LAYOUT_FILE ? c->is_in_dir : lists_dir))
        for (size_t i = 1; i < other.count && !buf_len(c->path); i++) {
            const struct manifest_entry *theirs = &other.entries[i], *ours = manifest_find(c->plan, theirs->path);
            if (ours && !(S_ISDIR(ours->mode) && S_ISDIR(theirs->mode)) && !manifest_find(&c->mirror->current, ours->path)) {
                buf_append_text(c->path, ours->path);
                buf_append(c->prefix, other.prefix.data, other.prefix.len - (other.prefix.len > 1));
            }
        }
    walk_close(fd);
    manifest_fini(&other);
    return true;
}

bool mirror_find_claim(struct mirror *m, const struct manifest *plan, struct buf *ret_path, struct buf *ret_prefix)
{
    struct claim_search c = {.mirror = m, .plan = plan, .is_in_dir = true, .path = ret_path, .prefix = ret_prefix};
    int fd = walk_open_dir(AT_FDCWD, mirror_dir(m));

    buf_append_text(&c.begin, STATE_SUFFIX "-");
    walk_each(fd, ".", search_claim, &c);
    buf_clear(&c.begin);
    buf_printf(&c.begin, ".%s" STATE_SUFFIX, strrchr(mirror_dir(m), '/') + 1);
    c.is_in_dir = false;
    walk_each(fd, "..", search_claim, &c);
    walk_close(fd);
    buf_fini(&c.begin);
    return buf_len(ret_path) > 0;
}

/* ---- taking over from release 0.3.0 ---- */

static size_t count_differences(struct mirror *m, struct manifest *manifest)
{
    struct scan s = {0};

    walk_scan(AT_FDCWD, buf_text(&m->path), manifest, &m->pulse, &s);
    buf_fini(&s.first_foreign);
    return manifest->count - s.intact_count + s.foreign_count;
}

/* After a crash around an exchange, the manifest that matches DIR better is the valid one. */
static enum status recover_old_switch(struct mirror *m, struct error *ret_error)
{
    enum status st = mirror_load(m, NEXT_OF_0_3, &m->next, ret_error);
    size_t differences = count_differences(m, &m->next);

    if (st != ST_OK)
        return st;
    if (differences && differences >= count_differences(m, &m->current))
        return mirror_discard(m, NEXT_OF_0_3, ret_error);
    manifest_swap(&m->current, &m->next);
    return renameat(m->state_fd, NEXT_OF_0_3, m->state_fd, MIRROR_MANIFEST) < 0 ? mirror_fail(m, "rename", NEXT_OF_0_3, ret_error) : ST_OK;
}

static bool build_has_links_into_dir(struct mirror *m)
{
    int fd = walk_open_dir(m->state_fd, MIRROR_BUILD);
    bool has_links = false;
    struct stat s;

    for (size_t i = 1; fd >= 0 && i < m->current.count && !has_links; i++) {
        const struct manifest_entry *e = &m->current.entries[i];
        has_links = fstatat(fd, e->path, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == e->identity.inode;
    }
    walk_close(fd);
    return has_links;
}

/* Drops the old versions, which have hard links into DIR. After a crash in the first reload, build/ holds the original files instead. */
static enum status take_over(struct mirror *m, struct error *ret_error)
{
    bool may_be_original = walk_exists(m->state_fd, MIRROR_BUILD) && !walk_exists(m->state_fd, MIRROR_PREVIOUS) &&
                           !walk_exists(m->state_fd, MIRROR_ORIGINAL) && !build_has_links_into_dir(m);
    enum status st =
        may_be_original ? mirror_keep(m, MIRROR_BUILD, MIRROR_ORIGINAL, ret_error) : mirror_discard(m, MIRROR_BUILD, ret_error);
    struct error ignored;

    if (st == ST_OK)
        st = mirror_discard(m, MIRROR_PREVIOUS, ret_error);
    (void)!mirror_tidy(m, &ignored); /* the next call reports it */
    m->current.layout = LAYOUT_EXCHANGE;
    return st == ST_OK ? mirror_save(m, MIRROR_MANIFEST, &m->current, ret_error) : st;
}

/* ---- opening ---- */

static enum status lock_state(struct mirror *m, struct error *ret_error)
{
    const char *path = buf_text(&m->state_path);
    struct stat s;

    if (mkdir(path, S_IRWXU) < 0 && errno != EEXIST)
        return error_set(ret_error, ST_IO, "cannot create %s: %s; sync needs write access to the parent of DIR, or --in-place", path,
                         strerror(errno));
    m->state_fd = walk_open_dir(AT_FDCWD, path);
    if (m->state_fd < 0 || fstat(m->state_fd, &s) < 0)
        return error_set(ret_error, ST_IO, "cannot open the state directory %s: %s", path, strerror(errno));
    if (s.st_uid != geteuid() || s.st_mode & S_IWOTH)
        return error_set(ret_error, ST_IO, "%s belongs to another user, or others may write to it; run sync as its owner, or remove it",
                         path);
    /* Kubernetes opens everything in a volume to the pod's fsGroup whenever the pod starts. */
    if (s.st_mode & S_IWGRP && fchmod(m->state_fd, s.st_mode & (S_ISGID | S_IRWXU)) < 0)
        return mirror_fail(m, "protect", "", ret_error);
    if (flock(m->state_fd, LOCK_EX | LOCK_NB) == 0)
        return ST_OK;
    if (errno == EWOULDBLOCK)
        return error_set(ret_error, ST_BUSY, "another raftctl sync is running for %s; stop it first", buf_text(&m->path));
    return error_set(ret_error, ST_IO, "cannot lock %s: %s", path, strerror(errno));
}

static enum status load_machine(struct mirror *m, struct error *ret_error)
{
    enum install_phase phase = PHASE_COMMITTING;
    enum status st;

    while (phase != PHASE_IDLE && !walk_exists(m->state_fd, phase_files[phase]))
        phase--;
    st = phase == PHASE_IDLE ? ST_OK : mirror_load(m, phase_files[phase], &m->next, ret_error);
    if (st == ST_OK && phase != PHASE_IDLE && (!m->next.count || m->next.layout == LAYOUT_UNKNOWN))
        st = error_set(ret_error, ST_IO, "%s/%s is corrupt; move the state directory away, and run sync with --force",
                       buf_text(&m->state_path), phase_files[phase]);
    m->stored = (struct machine){.phase = phase, .needs_reload = walk_exists(m->state_fd, RELOAD), .was_empty = m->next.was_empty};
    m->machine = machine_recover(m->stored);
    return st;
}

/* If the manifest is missing or corrupt, the one in memory takes its place. Without one, all of DIR is foreign, and nothing is lost. */
static enum status open_state(struct mirror *m, struct error *ret_error)
{
    enum status st = lock_state(m, ret_error);

    if (st == ST_OK)
        st = mirror_load(m, MIRROR_MANIFEST, &m->next, ret_error);
    if (st == ST_OK && m->next.count)
        manifest_swap(&m->current, &m->next);
    else if (st == ST_OK && m->current.count)
        st = mirror_save(m, MIRROR_MANIFEST, &m->current, ret_error);
    if (st == ST_OK && walk_exists(m->state_fd, NEXT_OF_0_3))
        st = recover_old_switch(m, ret_error);
    if (st == ST_OK && m->current.count && m->current.layout == LAYOUT_UNKNOWN)
        st = take_over(m, ret_error);
    if (st == ST_OK)
        st = load_machine(m, ret_error);
    if (st != ST_OK) {
        walk_close(m->state_fd);
        m->state_fd = -1;
    }
    return st;
}

enum status mirror_reopen(struct mirror *m, struct error *ret_error)
{
    enum status st = locate(m, ret_error);

    if (st != ST_OK || (choose_state_path(m) && is_own_state(m, AT_FDCWD, buf_text(&m->state_path))))
        return st;
    walk_close(m->state_fd);
    m->state_fd = -1;
    return open_state(m, ret_error);
}

/* Decides the layout as far as the local files allow. */
static void find_layout(struct mirror *m)
{
    const struct manifest *known = m->machine.phase == PHASE_IDLE ? &m->current : &m->next;
    enum layout of_dir = m->options.is_in_place ? LAYOUT_IN_PLACE : LAYOUT_EXCHANGE;
    struct stat s;

    if (lstat(buf_text(&m->path), &s) == 0)
        m->layout = S_ISDIR(s.st_mode) || (known->count && known->layout != LAYOUT_FILE) ? of_dir : LAYOUT_FILE;
    else if (known->count)
        m->layout = known->layout == LAYOUT_FILE ? LAYOUT_FILE : of_dir;
}

static enum status refuse_foreign(struct mirror *m, struct error *ret_error)
{
    if (m->layout == LAYOUT_FILE && !m->options.is_forced)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s is a file or a symbolic link that was not created by raftctl sync; name a directory or, if PATH is one file, "
                         "pass --force to replace it",
                         buf_text(&m->path));
    return m->layout == LAYOUT_EXCHANGE ? mirror_scan(m, ret_error) : ST_OK;
}

enum status mirror_open(struct mirror *m, const struct mirror_options *options, struct error *ret_error)
{
    char cwd[PATH_MAX];
    enum status st;

    *m = (struct mirror){.options = *options, .state_fd = -1};
    manifest_init(&m->current);
    manifest_init(&m->next);
    if (*options->target != '/' && !getcwd(cwd, sizeof cwd))
        return error_set(ret_error, ST_IO, "cannot find the working directory: %s; give DIR as an absolute path", strerror(errno));
    if (*options->target != '/')
        buf_printf(&m->given, "%s/", cwd);
    buf_append_text(&m->given, options->target);
    while (buf_len(&m->given) > 1 && m->given.data[m->given.end - 1] == '/')
        m->given.end--;
    st = locate(m, ret_error);
    if (st != ST_OK)
        return st;
    find_layout(m);
    if (!choose_state_path(m))
        st = refuse_foreign(m, ret_error); /* leaves no state directory beside a target that is refused */
    if (st == ST_OK)
        st = open_state(m, ret_error);
    if (st != ST_OK)
        return st;
    find_layout(m);
    return m->current.count || machine_step(m->machine) != STEP_NONE ? ST_OK : refuse_foreign(m, ret_error);
}

void mirror_close(struct mirror *m)
{
    walk_close(m->state_fd);
    manifest_fini(&m->current);
    manifest_fini(&m->next);
    buf_fini(&m->given);
    buf_fini(&m->path);
    buf_fini(&m->state_path);
    buf_fini(&m->parent);
    buf_fini(&m->name);
}
