/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "ctl/sync/state/mirror_internal.h"

#define PARTIAL "next.tmp"
#define RELOAD "reload"
#define TRASH "trash"
#define NEXT_OF_0_3 "next"
#define READ_BYTES 65536u

/* The name of the next version's manifest is the phase, so a later phase needs no free space. An interrupted switch is reverted. */
static const char *const phase_files[] = {[PHASE_REWINDING] = "rewinding",
                                          [PHASE_SWITCHING] = "switching",
                                          [PHASE_RELOADING] = "reloading",
                                          [PHASE_COMMITTING] = MIRROR_COMMITTING,
                                          [PHASE_REVERTING] = "switching"};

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
    return *name == '.' && (fnmatch(".*" STATE_SUFFIX, name, 0) == 0 || fnmatch("*" STATE_SUFFIX "-????????", name, 0) == 0);
}

static bool is_below(struct buf *path, struct buf *dir)
{
    return slice_has_prefix(buf_slice(path), buf_slice(dir)) && strchr("/", buf_text(path)[buf_len(dir)]);
}

bool mirror_has_state_inside(struct mirror *m)
{
    return is_below(&m->state_path, &m->path);
}

bool mirror_hides(const struct mirror *m)
{
    return !buf_len(&m->state_parent);
}

/* ---- files of the state directory ---- */

static bool write_file(const struct mirror *m, const char *name, struct slice bytes, bool flushes)
{
    int fd = openat(m->state_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
    bool is_ok = fd >= 0 && file_write_all(fd, bytes.data, bytes.len) && (!flushes || fsync(fd) == 0);

    return fd >= 0 && close(fd) == 0 && is_ok;
}

bool mirror_read_manifest(int dir_fd, const char *name, struct manifest *ret_manifest)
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
    return mirror_read_manifest(m->state_fd, name, ret_manifest) ? ST_OK : mirror_fail(m, "read", name, ret_error);
}

static enum status save(struct mirror *m, const char *name, const struct manifest *manifest, bool flushes, struct error *ret_error)
{
    struct buf bytes = {0};
    enum status st = ST_OK;

    manifest_encode(manifest, &bytes);
    if (!write_file(m, PARTIAL, buf_slice(&bytes), flushes) || renameat(m->state_fd, PARTIAL, m->state_fd, name) < 0)
        st = mirror_fail(m, "write", name, ret_error);
    buf_fini(&bytes);
    return st;
}

enum status mirror_save(struct mirror *m, const char *name, const struct manifest *manifest, struct error *ret_error)
{
    return save(m, name, manifest, true, ret_error);
}

void mirror_cache(struct mirror *m, const char *name, const struct manifest *manifest)
{
    struct error ignored;

    (void)save(m, name, manifest, false, &ignored);
}

static enum status store_phase(struct mirror *m, struct error *ret_error)
{
    const char *from = phase_files[m->stored.phase], *to = phase_files[m->machine.phase];
    bool is_committed = m->stored.phase == PHASE_COMMITTING;

    if (!from && m->machine.phase == PHASE_REWINDING)
        from = MIRROR_REWIND;
    if (!from)
        return m->machine.phase == PHASE_SWITCHING ? mirror_save(m, to, &m->next, ret_error) : ST_OK;
    if (!to && is_committed && m->next.is_none && unlinkat(m->state_fd, MIRROR_MANIFEST, 0) < 0 && errno != ENOENT)
        return mirror_fail(m, "remove", MIRROR_MANIFEST, ret_error);
    if (!to && is_committed && !m->next.is_none)
        to = MIRROR_MANIFEST;
    if ((to ? renameat(m->state_fd, from, m->state_fd, to) : unlinkat(m->state_fd, from, 0)) < 0)
        return mirror_fail(m, "update", from, ret_error);
    if (is_committed)
        manifest_swap(&m->current, &m->next);
    if (m->current.is_none)
        manifest_clear(&m->current);
    return ST_OK;
}

enum status mirror_store(struct mirror *m, struct error *ret_error)
{
    bool is_new_phase = m->machine.phase != m->stored.phase;
    enum status st = is_new_phase ? store_phase(m, ret_error) : ST_OK;

    if (st != ST_OK)
        return st;
    m->stored.phase = m->machine.phase;
    if (m->machine.needs_reload && !m->stored.needs_reload && !write_file(m, RELOAD, slice_of(NULL, 0), false))
        return mirror_fail(m, "write", RELOAD, ret_error);
    if (!m->machine.needs_reload && m->stored.needs_reload)
        unlinkat(m->state_fd, RELOAD, 0); /* a failure only costs one more reload after a restart */
    m->stored = m->machine;
    return (is_new_phase || m->machine.phase != PHASE_IDLE) && fsync(m->state_fd) < 0 ? mirror_fail(m, "flush", "", ret_error) : ST_OK;
}

void mirror_number_name(const char *name, uint32_t number, struct buf *ret_name)
{
    buf_clear(ret_name);
    buf_append_text(ret_name, name);
    if (number > 1)
        buf_printf(ret_name, ".%u", number);
}

uint32_t mirror_find_unused(struct mirror *m, const char *name, uint32_t number)
{
    struct buf numbered = {0};

    do
        mirror_number_name(name, number++, &numbered);
    while (walk_exists(m->state_fd, buf_text(&numbered)));
    buf_fini(&numbered);
    return number - 1;
}

enum status mirror_keep(struct mirror *m, const char *from, const char *to, struct error *ret_error)
{
    struct buf name = {0};
    enum status st = ST_OK;

    mirror_number_name(to, mirror_find_unused(m, to, 1), &name);
    if (!walk_move((struct place){m->state_fd, from}, (struct place){m->state_fd, buf_text(&name)}, &m->yield))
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

static bool is_trash(const char *name)
{
    return slice_has_prefix(slice_of_text(name), slice_of_text(TRASH));
}

static bool hide_leftover(void *arg, int dir_fd, const char *name)
{
    if (is_trash(name) || strcmp(name, MIRROR_RENDERED) == 0 || strcmp(name, MIRROR_CANDIDATE) == 0)
        walk_hide(dir_fd, name, arg);
    return true;
}

void mirror_hide_leftovers(struct mirror *m, bool includes_build)
{
    if (mirror_hides(m) && includes_build)
        walk_hide(m->state_fd, MIRROR_BUILD, &m->yield);
    if (mirror_hides(m))
        walk_each(m->state_fd, ".", hide_leftover, &m->yield);
}

struct tidier {
    struct mirror *mirror;
    struct error *error;
    enum status status;
};

static bool remove_trash(void *arg, int dir_fd, const char *name)
{
    struct tidier *t = arg;

    if (is_trash(name) && !walk_remove(dir_fd, name, &t->mirror->yield))
        t->status = mirror_fail(t->mirror, "remove", name, t->error);
    return true;
}

enum status mirror_tidy(struct mirror *m, struct error *ret_error)
{
    struct tidier t = {m, ret_error, ST_OK};

    if (!walk_each(m->state_fd, ".", remove_trash, &t))
        return mirror_fail(m, "list", "", ret_error);
    mirror_hide_leftovers(m, m->stored.phase == PHASE_IDLE);
    return t.status;
}

/* ---- finding the target and its state directory ---- */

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
    struct buf *parent = is_apart ? &m->state_parent : place == STATE_INSIDE_BY_PATH ? &m->path : &m->parent;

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
    struct buf path = {0};
    bool exists = name_state(m, STATE_BESIDE, is_apart, &path) || name_state(m, STATE_BESIDE_BY_PATH, is_apart, &path);

    buf_fini(&path);
    return exists;
}

/* Resolves the symbolic links above the target. */
static enum status set_target(struct mirror *m, const char *target, struct error *ret_error)
{
    const char *name = strrchr(target, '/') + 1;
    char parent[PATH_MAX];

    if (!*name || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "\"%s\": sync keeps its state beside DIR, so give its name, such as /etc/app",
                         m->options.target);
    buf_clear(&m->name);
    buf_append(&m->name, target, (size_t)(name - target));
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

    if (!m->options.is_in_place || stat(given, &s) < 0 || !S_ISDIR(s.st_mode) ||
        (st == ST_OK && (has_state_beside(m, false) || (buf_len(&m->state_parent) && has_state_beside(m, true)))))
        return st;
    return realpath(given, path) ? set_target(m, path, ret_error) : st;
}

static bool has_same_prefix(struct mirror *m)
{
    int fd = walk_open_dir(AT_FDCWD, buf_text(&m->state_path));
    struct manifest found;
    bool is_same;

    manifest_init(&found);
    is_same = fd >= 0 && mirror_read_manifest(fd, MIRROR_MANIFEST, &found) && slice_equal(found.prefix, m->options.prefix);
    manifest_fini(&found);
    walk_close(fd);
    return is_same;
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

/* ---- scanning ---- */

enum status mirror_compare(struct mirror *m, struct scan *s, struct error *ret_error)
{
    struct error ignored;
    bool has_parent = mirror_locate(m, &ignored) == ST_OK;
    bool is_ok, is_shared = mirror_is_shared(m);

    for (size_t i = 0; i < m->current.count; i++) {
        m->current.entries[i].is_shared =
            is_shared && (!i || m->current.entries[i].is_shared); /* --in-place may have been added or dropped */
        m->current.entries[i].is_hidden = false;
    }
    s->owner = &m->options.owner;
    is_ok = walk_scan(AT_FDCWD, has_parent ? mirror_dir(m) : "", &m->current, &m->yield, s);
    m->has_foreign = s->foreign_count > 0;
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

bool mirror_is_own_state(const struct mirror *m, int dir_fd, const char *name)
{
    struct stat own, s;

    return fstat(m->state_fd, &own) == 0 && fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == own.st_ino &&
           s.st_dev == own.st_dev;
}

struct claim_search {
    struct mirror *mirror;
    const struct manifest *plan;
    struct buf begin;  /* of the names of the state directories that list DIR */
    bool is_in_dir;    /* the search is in DIR, where the syncs of single files have theirs too */
    const char *place; /* the directory that is being searched */
    struct buf *path, *prefix, *manifest;
};

/* Returns whether `name` is the one that a sync of a single file in DIR has below --state-dir. */
static bool is_apart_state_of_file(struct mirror *m, const char *name)
{
    const char *dir = mirror_dir(m);
    size_t len = strlen(name), suffix_len = strlen(".12345678" STATE_SUFFIX);
    struct buf file = {0}, expected = {0};
    bool is_equal;

    buf_printf(&file, "%s/%.*s", dir[1] ? dir : "", (int)(len > suffix_len ? len - suffix_len : 0), name);
    mirror_append_state_name(buf_text(&file), true, &expected);
    is_equal = strcmp(buf_text(&expected), name) == 0;
    buf_fini(&file);
    buf_fini(&expected);
    return is_equal;
}

static bool search_claim(void *arg, int dir_fd, const char *name)
{
    struct claim_search *c = arg;
    bool lists_dir = slice_has_prefix(slice_of_text(name), buf_slice(&c->begin));
    bool lists_file = c->is_in_dir ? mirror_is_state_name(name) : is_apart_state_of_file(c->mirror, name);
    struct manifest other;
    int fd;

    if (!(lists_dir || lists_file) || mirror_is_own_state(c->mirror, dir_fd, name))
        return true;
    manifest_init(&other);
    fd = walk_open_dir(dir_fd, name);
    if (fd >= 0 && mirror_read_manifest(fd, MIRROR_MANIFEST, &other) && (other.layout == LAYOUT_FILE ? lists_file : lists_dir))
        for (size_t i = 1; i < other.count && !buf_len(c->path); i++) {
            const struct manifest_entry *theirs = &other.entries[i], *ours = manifest_find(c->plan, theirs->path);
            if (ours && !(S_ISDIR(ours->mode) && S_ISDIR(theirs->mode)) && !manifest_find(&c->mirror->current, ours->path)) {
                buf_append_text(c->path, ours->path);
                buf_append(c->prefix, other.prefix.data, other.prefix.len - (other.prefix.len > 1));
                buf_printf(c->manifest, "%s/%s/" MIRROR_MANIFEST, c->place, name);
            }
        }
    walk_close(fd);
    manifest_fini(&other);
    return true;
}

bool mirror_find_claim(struct mirror *m, const struct manifest *plan, struct buf *ret_path, struct buf *ret_prefix,
                       struct buf *ret_manifest)
{
    struct buf parent = {0};
    struct claim_search c = {
        .mirror = m, .plan = plan, .is_in_dir = true, .path = ret_path, .prefix = ret_prefix, .manifest = ret_manifest};
    int fd = walk_open_dir(AT_FDCWD, mirror_dir(m));

    buf_append_text(&c.begin, STATE_SUFFIX "-");
    c.place = mirror_dir(m);
    walk_each(fd, ".", search_claim, &c);
    buf_clear(&c.begin);
    mirror_append_state_name(mirror_dir(m), false, &c.begin);
    c.is_in_dir = false;
    buf_append(&parent, c.place, (size_t)(strrchr(c.place, '/') - c.place));
    c.place = buf_text(&parent);
    walk_each(fd, "..", search_claim, &c);
    buf_clear(&c.begin);
    mirror_append_state_name(mirror_dir(m), true, &c.begin);
    c.place = buf_text(&m->state_parent);
    walk_each(AT_FDCWD, c.place, search_claim, &c);
    walk_close(fd);
    buf_fini(&parent);
    buf_fini(&c.begin);
    return buf_len(ret_path) > 0;
}

/* ---- taking over from release 0.3.0 ---- */

static size_t count_differences(struct mirror *m, struct manifest *manifest)
{
    struct scan s = {0};

    walk_scan(AT_FDCWD, buf_text(&m->path), manifest, &m->yield, &s);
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

enum status mirror_upgrade(struct mirror *m, struct error *ret_error)
{
    if (walk_exists(m->state_fd, NEXT_OF_0_3))
        RETURN_IF_ERROR(recover_old_switch(m, ret_error));
    return m->current.count && m->current.layout == LAYOUT_UNKNOWN ? take_over(m, ret_error) : ST_OK;
}

/* ---- opening ---- */

/* Only in a volume that is shared as a whole: in a directory like /tmp, another user of the group could have planted it. */
static bool is_handed_over(int fd, const struct stat *s)
{
    struct stat parent;

    return rights_are_handed_over(s) && fstatat(fd, "..", &parent, 0) == 0 && parent.st_gid == s->st_gid &&
           (parent.st_mode & (S_ISGID | S_ISVTX | S_IWGRP)) == (S_ISGID | S_IWGRP);
}

static enum status lock_state(struct mirror *m, struct error *ret_error)
{
    const char *path = buf_text(&m->state_path);
    struct stat s;

    if (buf_len(&m->state_parent)) /* it may have been removed */
        mkdir(buf_text(&m->state_parent), S_IRWXU);
    if (mkdir(path, S_IRWXU) < 0 && errno != EEXIST)
        return error_set(ret_error, ST_IO, "cannot create %s: %s; sync needs write access there, or --state-dir", path, strerror(errno));
    m->state_fd = walk_open_dir(AT_FDCWD, path);
    if (m->state_fd < 0 || fstat(m->state_fd, &s) < 0)
        return error_set(ret_error, ST_IO, "cannot open the state directory %s: %s", path, strerror(errno));
    if ((s.st_uid != geteuid() && !is_handed_over(m->state_fd, &s)) || s.st_mode & S_IWOTH)
        return error_set(ret_error, ST_IO, "%s belongs to another user, or others may write to it; run sync as its owner, or remove it",
                         path);
    if (s.st_uid == geteuid() && s.st_mode & S_IWGRP && fchmod(m->state_fd, s.st_mode & (S_ISGID | S_IRWXU)) < 0)
        return mirror_fail(m, "protect", "", ret_error);
    rights_drop_default(m->state_fd); /* the trees in it must not inherit one */
    if (flock(m->state_fd, LOCK_EX | LOCK_NB) == 0)
        return ST_OK;
    if (errno == EWOULDBLOCK)
        return error_set(ret_error, ST_BUSY, "another raftctl sync is running for %s; stop it first", buf_text(&m->path));
    return error_set(ret_error, ST_IO, "cannot lock %s: %s", path, strerror(errno));
}

enum status mirror_load_machine(struct mirror *m, struct error *ret_error)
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
    if (st == ST_OK)
        st = mirror_upgrade(m, ret_error);
    if (st == ST_OK)
        st = mirror_load_machine(m, ret_error);
    if (st != ST_OK) {
        walk_close(m->state_fd);
        m->state_fd = -1;
    }
    return st;
}

enum status mirror_reopen(struct mirror *m, struct error *ret_error)
{
    enum status st = mirror_locate(m, ret_error);

    if (st != ST_OK ||
        (mirror_choose_state_path(m, buf_len(&m->state_parent) > 0) && mirror_is_own_state(m, AT_FDCWD, buf_text(&m->state_path))))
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

/* Nothing else can work where a container has a volume, or a read-only root. */
static void fall_back_to_in_place(struct mirror *m)
{
    bool is_mount_point = file_is_mount_point(AT_FDCWD, buf_text(&m->path));

    if (m->layout != LAYOUT_EXCHANGE || !(is_mount_point || mirror_has_read_only_parent(m)))
        return;
    m->options.is_in_place = true;
    m->layout = LAYOUT_IN_PLACE;
    log_warning("sync.in_place",
                "cannot exchange %s, so files are replaced one by one; pass --in-place, or sync to a directory below it dir=\"%s\"",
                is_mount_point ? "a mount point" : "a directory whose parent is read-only", buf_text(&m->path));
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
    st = mirror_locate(m, ret_error);
    if (st == ST_OK && is_below(&m->state_parent, &m->path))
        st =
            error_set(ret_error, ST_NOT_UNDERSTOOD, "--state-dir %s is inside %s; choose a directory outside it", path, buf_text(&m->path));
    if (st != ST_OK && is_new)
        rmdir(given);
    return st;
}

/* Another user who may write to --state-dir could have prepared the directory, to receive the files. */
static enum status claim_partial(const char *path, struct error *ret_error)
{
    struct stat s;

    if ((mkdir(path, S_IRWXU) < 0 && errno != EEXIST) || lstat(path, &s) < 0)
        return error_set(ret_error, ST_IO, "cannot create %s: %s", path, strerror(errno));
    return S_ISDIR(s.st_mode) && s.st_uid == geteuid()
               ? ST_OK
               : error_set(ret_error, ST_IO, "%s was not created by this sync; remove it, or choose another --state-dir", path);
}

/* When --state-dir is added, the state directory moves there. It gets its name last, so an interrupted move continues at the next start. */
static enum status move_state(struct mirror *m, struct error *ret_error)
{
    struct buf to = {0}, partial = {0};
    enum status st = ST_OK;

    buf_append_text(&to, buf_text(&m->state_path));
    buf_printf(&partial, "%s/.partial.%s", buf_text(&m->state_parent), strrchr(buf_text(&to), '/') + 1);
    if (mirror_choose_state_path(m, false) && (st = lock_state(m, ret_error)) == ST_OK &&
        (st = claim_partial(buf_text(&partial), ret_error)) == ST_OK &&
        !walk_move((struct place){AT_FDCWD, buf_text(&m->state_path)}, (struct place){AT_FDCWD, buf_text(&partial)}, &m->yield))
        st = error_set(ret_error, ST_IO, "cannot move %s to --state-dir: %s", buf_text(&m->state_path), strerror(errno));
    if (st == ST_OK && rename(buf_text(&partial), buf_text(&to)) < 0 && errno != ENOENT)
        st = error_set(ret_error, ST_IO, "cannot create %s: %s", buf_text(&to), strerror(errno));
    walk_close(m->state_fd);
    m->state_fd = -1;
    buf_fini(&to);
    buf_fini(&partial);
    return st;
}

enum status mirror_open(struct mirror *m, const struct mirror_options *options, struct error *ret_error)
{
    bool is_apart = *options->state_dir;
    char cwd[PATH_MAX];
    enum status st;

    *m = (struct mirror){.options = *options, .state_fd = -1};
    manifest_init(&m->current);
    manifest_init(&m->next);
    manifest_init(&m->previous);
    if (*options->target != '/' && !getcwd(cwd, sizeof cwd))
        return error_set(ret_error, ST_IO, "cannot find the working directory: %s; give DIR as an absolute path", strerror(errno));
    if (*options->target != '/')
        buf_printf(&m->given, "%s/", cwd);
    buf_append_text(&m->given, options->target);
    while (buf_len(&m->given) > 1 && m->given.data[m->given.end - 1] == '/')
        m->given.end--;
    st = is_apart ? mirror_locate_apart(m, ret_error) : mirror_locate(m, ret_error);
    if (st != ST_OK)
        return st;
    find_layout(m);
    fall_back_to_in_place(m);
    if (m->layout == LAYOUT_EXCHANGE)
        st = mirror_check_exchange(m, ret_error);
    if (st == ST_OK && is_apart && !mirror_choose_state_path(m, true))
        st = move_state(m, ret_error);
    if (st == ST_OK && !mirror_choose_state_path(m, is_apart))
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
    manifest_fini(&m->previous);
    buf_fini(&m->given);
    buf_fini(&m->path);
    buf_fini(&m->state_path);
    buf_fini(&m->state_parent);
    buf_fini(&m->parent);
    buf_fini(&m->name);
}
