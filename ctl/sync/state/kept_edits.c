/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/kept_edits.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"

#define KEEP_DAYS 30
#define KEEP_NS (KEEP_DAYS * NS_PER_S * 86400)
#define PARTIAL WALK_HIDDEN_SUFFIX /* beside the copy; after a crash, it expires like one */
#define LARGE_BYTES (64 << 10)     /* a smaller copy would free too little for an update */
#define RESERVE_BYTES (1 << 20)    /* that a copy leaves free for the switch and the reload */
#define LINES_MAX 10
#define BEFORE_RESTORE "before-restore" WALK_HIDDEN_SUFFIX "/" /* so that such a copy displaces none of an edit */

struct edit {
    const char *path;   /* relative to DIR */
    struct place place; /* where it is now */
    struct stat stat;
    bool is_from_lost_history; /* sync has written it, but before a restore */
};

/* ---- keeping one file ---- */

/* No directory of DIR has the suffix, so a path can have been both a file and a directory. */
static void name_copy(const struct edit *e, struct buf *out)
{
    const char *path = e->path, *slash = strrchr(path, '/');
    bool has_room = strlen(slash ? slash + 1 : path) + strlen(WALK_HIDDEN_SUFFIX) <= NAME_MAX;

    buf_printf(out, MIRROR_EDITS "/%s%s%s", e->is_from_lost_history ? BEFORE_RESTORE : "", path, has_room ? WALK_HIDDEN_SUFFIX : "");
}

static bool flush(const struct edit_keeper *k, int fd)
{
    return k->kept_count >= WALK_FSYNCS_MAX || fsync(fd) == 0;
}

/* Works as walk_open_parent below the state directory, but creates the missing directories. */
static int create_parent(const struct edit_keeper *k, const char *path, const char **ret_name)
{
    int fd = fcntl(k->mirror->state_fd, F_DUPFD_CLOEXEC, 0);

    for (const char *slash = strchr(path, '/'); fd >= 0 && slash; slash = strchr(path, '/')) {
        CLEANUP(close_cleanup) int parent_fd = fd;
        char name[NAME_MAX + 1];
        snprintf(name, sizeof name, "%.*s", (int)(slash - path), path);
        if (mkdirat(parent_fd, name, S_IRWXU) == 0 ? !flush(k, parent_fd) : errno != EEXIST)
            return -1;
        fd = walk_open_dir(parent_fd, name);
        path = slash + 1;
    }
    *ret_name = path;
    return fd;
}

/* A file system without a limit may report no blocks at all. */
static bool has_room_for(int dir_fd, off_t size)
{
    struct statvfs s;

    return fstatvfs(dir_fd, &s) < 0 || !s.f_blocks || (uint64_t)s.f_bavail * s.f_frsize >= (uint64_t)size + RESERVE_BYTES;
}

static bool create_copy(const struct edit_keeper *k, const struct edit *e, int dir_fd)
{
    char target[PATH_MAX] = "";
    CLEANUP(close_cleanup) int from_fd = -1, fd = -1;

    if (S_ISLNK(e->stat.st_mode))
        return readlinkat(e->place.dir_fd, e->place.name, target, sizeof target - 1) > 0 && symlinkat(target, dir_fd, PARTIAL) == 0;
    from_fd = walk_open_file(e->place.dir_fd, e->place.name);
    if (from_fd < 0)
        return false;
    fd = file_create_fresh(dir_fd, PARTIAL);
    return fd >= 0 && walk_copy_bytes(from_fd, fd, &k->mirror->yield) && flush(k, fd);
}

/* A hard link is only the second choice: the edit can return to DIR, and programs such as cron distrust a file with two names. */
static bool store(const struct edit_keeper *k, const struct edit *e, const char *path, bool is_link)
{
    int64_t now_ns = clock_wall_ns();
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = now_ns / NS_PER_S, .tv_nsec = now_ns % NS_PER_S}};
    const char *name;
    CLEANUP(close_cleanup) int dir_fd = create_parent(k, path, &name);
    bool is_stored;
    int error;

    if (dir_fd < 0)
        return false;
    unlinkat(dir_fd, PARTIAL, 0);
    is_stored = is_link ? linkat(e->place.dir_fd, e->place.name, dir_fd, PARTIAL, 0) == 0 : create_copy(k, e, dir_fd);
    if (is_stored)
        utimensat(dir_fd, PARTIAL, times, AT_SYMLINK_NOFOLLOW);
    is_stored = is_stored && renameat(dir_fd, PARTIAL, dir_fd, name) == 0 && flush(k, dir_fd);
    error = errno;
    unlinkat(dir_fd, PARTIAL, 0);
    errno = error;
    return is_stored;
}

/* A link fails between mounts, so a copy that may fit after all is the last resort. */
static bool copy_or_link(const struct edit_keeper *k, const struct edit *e, const char *path)
{
    bool prefers_link = !has_room_for(k->mirror->state_fd, e->stat.st_size);

    return store(k, e, path, prefers_link) || store(k, e, path, !prefers_link);
}

static void keep(struct edit_keeper *k, const struct edit *e)
{
    struct mirror *m = k->mirror;
    const char *what = e->is_from_lost_history ? "from before the store's restore" : "that was edited on this host";
    CLEANUP(buf_fini) struct buf copy = {0};

    name_copy(e, &copy);
    m->edits_due_ns = 0;
    if (copy_or_link(k, e, buf_text(&copy))) {
        if (k->kept_count++ < LINES_MAX)
            log_warning("sync.edit_kept", "replacing a file %s; keeping it for %d days path=\"%s\" copy=\"%s/%s\"", what, KEEP_DAYS,
                        e->path, buf_text(&m->state_path), buf_text(&copy));
    } else if (k->failed_count++ < LINES_MAX) {
        const char *reason = strerror(errno);
        log_warning("sync.edit_not_kept",
                    "cannot keep a file %s; look for it in the state directory before the next change "
                    "path=\"%s\" state=\"%s\" why=\"%s\"",
                    what, e->path, buf_text(&m->state_path), reason);
    }
}

void kept_edits_end(struct edit_keeper *k)
{
    struct mirror *m = k->mirror;

    if (k->kept_count > WALK_FSYNCS_MAX)
        walk_syncfs(m->state_fd, &m->yield);
    if (k->kept_count > LINES_MAX)
        log_warning("sync.edit_kept", "replacing more such files; keeping them for %d days count=%zu copy=\"%s/" MIRROR_EDITS "\"",
                    KEEP_DAYS, k->kept_count - LINES_MAX, buf_text(&m->state_path));
}

/* ---- finding edits ---- */

/* A scrub takes the change time from a corrupt file. That is no edit, and must not displace the copy of one. */
static bool is_unwritten(const struct manifest_entry *known, const struct stat *s)
{
    struct file_identity identity;

    if (!known)
        return false;
    identity = known->identity;
    if (!identity.ctime_ns)
        identity.ctime_ns = file_identity_of(s).ctime_ns;
    return file_identity_matches(&identity, s);
}

/* The host may have the only copy of the publications that a restore has lost. */
static bool replaces_lost_history(const struct mirror *m)
{
    return m->machine.phase == PHASE_SWITCHING && !m->current.rev;
}

static bool may_be_edit(const struct mirror *m, const struct manifest *other, const char *path, const struct stat *s)
{
    if (!S_ISREG(s->st_mode) && !S_ISLNK(s->st_mode))
        return false;
    if (is_unwritten(manifest_find(other, path), s))
        return false;
    return replaces_lost_history(m) || !is_unwritten(manifest_find(&m->current, path), s);
}

static bool has_contents(const struct manifest *version, const struct edit *e, const uint8_t *sha256)
{
    const struct manifest_entry *known = manifest_find(version, e->path);

    if (!known || (known->mode & S_IFMT) != (e->stat.st_mode & S_IFMT))
        return false;
    if (!sha256) /* its mode denies sync itself */
        return known->identity.inode == e->stat.st_ino && known->identity.mtime_ns == file_identity_of(&e->stat).mtime_ns;
    return memcmp(known->sha256, sha256, sizeof known->sha256) == 0;
}

/* Keeps the file unless `other` has its contents, or a current version that the store knows. */
static void keep_if_edited(struct edit_keeper *k, const struct manifest *other, struct edit *e)
{
    struct mirror *m = k->mirror;
    uint8_t bytes[DIGEST_SHA256_BYTES];
    const uint8_t *sha256;

    if (!may_be_edit(m, other, e->path, &e->stat))
        return;
    sha256 = walk_hash(e->place, e->stat.st_mode, &m->yield, bytes) ? bytes : NULL;
    if (has_contents(other, e, sha256))
        return;
    e->is_from_lost_history = has_contents(&m->current, e, sha256);
    if (!e->is_from_lost_history || replaces_lost_history(m))
        keep(k, e);
}

static bool read_status(struct edit *e)
{
    return fstatat(e->place.dir_fd, e->place.name, &e->stat, AT_SYMLINK_NOFOLLOW) == 0;
}

void kept_edits_add(struct edit_keeper *k, int root_fd, const char *path)
{
    struct edit e = {.path = path, .place = {root_fd, path}};
    CLEANUP(close_cleanup) int dir_fd = -1;

    loop_yield_if_due(&k->mirror->yield);
    if (!read_status(&e) || !may_be_edit(k->mirror, &k->mirror->next, path, &e.stat))
        return;
    dir_fd = walk_open_parent(root_fd, path, &e.place.name); /* follows no link, unlike the first look */
    e.place.dir_fd = dir_fd;
    if (read_status(&e))
        keep_if_edited(k, &k->mirror->next, &e);
}

struct searcher {
    struct edit_keeper keeper;
    struct buf path; /* of the current directory, with a '/' unless it is DIR */
    unsigned depth;
};

/* Any other foreign entry goes to original/, which never expires (exchange.c). */
static bool is_searched(const struct mirror *m, const char *path)
{
    if (m->options.is_forced && m->current.layout == LAYOUT_EXCHANGE)
        return true;
    return manifest_find(&m->current, path) || (m->machine.phase != PHASE_SWITCHING && manifest_find(&m->next, path));
}

static bool search_entry(void *arg, int dir_fd, const char *name)
{
    struct searcher *s = arg;
    struct mirror *m = s->keeper.mirror;
    size_t dir_len = buf_len(&s->path);
    struct edit e = {.place = {dir_fd, name}};

    loop_yield_if_due(&m->yield);
    buf_append_text(&s->path, name);
    e.path = buf_text(&s->path);
    if (is_searched(m, e.path) && read_status(&e))
        keep_if_edited(&s->keeper, &m->next, &e);
    if (S_ISDIR(e.stat.st_mode) && s->depth <= MANIFEST_DEPTH_MAX && !file_is_mount_point(dir_fd, name)) {
        buf_append_byte(&s->path, '/');
        s->depth++;
        walk_each(dir_fd, name, search_entry, s);
        s->depth--;
    }
    s->path.end = s->path.start + dir_len;
    return true;
}

void kept_edits_add_dir(struct mirror *m)
{
    struct searcher s = {.keeper.mirror = m};

    walk_each(AT_FDCWD, buf_text(&m->path), search_entry, &s);
    kept_edits_end(&s.keeper);
    buf_fini(&s.path);
}

/* An edit that the switch has noticed is older than its copy, even if that has expired, or a later edit has displaced it. */
static bool is_unnoticed(struct mirror *m, const struct manifest_entry *known, const struct edit *e)
{
    CLEANUP(buf_fini) struct buf copy = {0};
    int64_t edited_ns = file_identity_of(&e->stat).mtime_ns;

    if (edited_ns == known->identity.mtime_ns || edited_ns <= clock_wall_ns() - KEEP_NS)
        return false;
    name_copy(e, &copy);
    return edited_ns > mirror_get_time_ns(m, buf_text(&copy));
}

static void add_displaced(struct edit_keeper *k, const char *tree, const struct manifest *other, const struct manifest_entry *known)
{
    char hidden[PATH_MAX];
    struct edit e = {.path = known->path};
    CLEANUP(close_cleanup) int root_fd = walk_open_dir(k->mirror->state_fd, tree);
    CLEANUP(close_cleanup) int dir_fd = walk_open_parent(root_fd, walk_stored_name(known->path, known->is_hidden, hidden), &e.place.name);

    e.place.dir_fd = dir_fd;
    if (read_status(&e) && is_unnoticed(k->mirror, known, &e))
        keep_if_edited(k, other, &e);
}

void kept_edits_add_previous(struct mirror *m, const struct manifest *list)
{
    struct edit_keeper k = {.mirror = m};

    for (const struct manifest_entry *e = list->entries; e && e < list->entries + list->count; e++)
        if (!e->is_intact && e->found.mode && !S_ISDIR(e->found.mode))
            add_displaced(&k, MIRROR_PREVIOUS, list, e);
    kept_edits_end(&k);
}

/* Hiding has compared each file, and has taken the inode from a changed one. So an ordinary switch makes no system call here. */
void kept_edits_add_exchanged(struct mirror *m, bool is_discarded)
{
    struct edit_keeper k = {.mirror = m};

    for (const struct manifest_entry *e = m->current.entries; e && e < m->current.entries + m->current.count; e++) {
        bool may_have_changed = e->is_hidden ? !e->identity.inode : is_discarded;
        if (may_have_changed && !S_ISDIR(e->mode))
            add_displaced(&k, MIRROR_BUILD, &m->next, e);
        loop_yield_if_due(&m->yield);
    }
    kept_edits_end(&k);
}

/* ---- removing copies ---- */

struct sweeper {
    struct mirror *mirror;
    int64_t now_ns;
    bool removes_large;
    size_t large_count;
};

static bool sweep_entry(void *arg, int dir_fd, const char *name)
{
    struct sweeper *w = arg;
    struct mirror *m = w->mirror;
    int64_t kept_ns;
    struct stat s;

    loop_yield_if_due(&m->yield);
    if (fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return true;
    kept_ns = file_identity_of(&s).mtime_ns;
    if (S_ISDIR(s.st_mode)) {
        walk_each(dir_fd, name, sweep_entry, w);
        unlinkat(dir_fd, name, AT_REMOVEDIR);
    } else if (kept_ns <= w->now_ns - KEEP_NS) {
        unlinkat(dir_fd, name, 0);
    } else if (w->removes_large && s.st_size > LARGE_BYTES && s.st_nlink == 1) {
        w->large_count += unlinkat(dir_fd, name, 0) == 0;
    } else if (kept_ns < m->edits_due_ns - KEEP_NS) {
        m->edits_due_ns = kept_ns + KEEP_NS;
    }
    return true;
}

/* Returns the number of large copies that it has removed. */
static size_t sweep(struct mirror *m, bool removes_large)
{
    struct sweeper w = {.mirror = m, .now_ns = clock_wall_ns(), .removes_large = removes_large};

    m->edits_due_ns = INT64_MAX;
    sweep_entry(&w, m->state_fd, MIRROR_EDITS);
    return w.large_count;
}

void kept_edits_expire(struct mirror *m)
{
    if (m->state_fd >= 0 && clock_wall_ns() >= m->edits_due_ns)
        sweep(m, false);
}

bool kept_edits_make_room(struct mirror *m, enum status result)
{
    size_t count = result == ST_IO && m->was_disk_full ? sweep(m, true) : 0;

    m->was_disk_full = false;
    if (count)
        log_warning("sync.edits_dropped",
                    "the disk is full, so the kept edits of over %d KiB were removed; free space count=%zu state=\"%s\"", LARGE_BYTES >> 10,
                    count, buf_text(&m->state_path));
    return count > 0;
}
