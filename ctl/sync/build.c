/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/build.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/file.h"
#include "common/mem.h"
#include "ctl/rollout/candidate.h"
#include "ctl/sync/changes.h"
#include "ctl/sync/reuse.h"

#define BATCH_KEYS 64
#define BATCH_BYTES (4u << 20) /* a batch ends with the file that exceeds this; etcd does not report sizes */
#define COPY_BYTES 65536

struct builder {
    struct build *build;
    struct mirror *mirror;
    int fd;                          /* of build/ */
    struct manifest_entry **missing; /* the files to fetch */
    size_t missing_count;
    size_t unflushed_count; /* of files and directories; above WALK_FSYNCS_MAX, they are flushed together */
    bool has_reuse_failed;
    struct error *error;
};

/* The contents of a new file: a value, or a file to copy. */
struct contents {
    struct slice value;
    int fd; /* -1: use the value */
};

static enum status fail(struct builder *w, const char *what, const struct manifest_entry *e)
{
    char name[PATH_MAX];
    int error = errno;

    snprintf(name, sizeof name, MIRROR_BUILD "/%s", e->path);
    errno = error;
    return mirror_fail(w->mirror, what, name, w->error);
}

/* Returns the old entry with the same path and mode, unless it was changed locally. */
static const struct manifest_entry *find_old(const struct build *b, const struct manifest_entry *e)
{
    const struct manifest_entry *old = manifest_find(b->old, e->path);

    return old && old->is_intact && old->is_shared == e->is_shared && (e->is_shared || old->mode == e->mode) ? old : NULL;
}

/* A restore reuses revisions. Commit times distinguish them, but a key that etcd wrote has none. */
static const struct manifest_entry *find_same_revision(const struct build *b, const struct manifest_entry *e)
{
    const struct manifest_entry *old = find_old(b, e);

    if (!old || S_ISDIR(e->mode))
        return old;
    if (!slice_equal(b->plan->prefix, b->old->prefix) || old->mod_rev != e->mod_rev || old->mod_time_ns != e->mod_time_ns)
        return NULL;
    return e->mod_time_ns || b->is_continuous ? old : NULL;
}

static const struct manifest_entry *find_same_value(const struct build *b, const struct manifest_entry *e)
{
    const struct manifest_entry *old = find_old(b, e);

    return old && memcmp(old->sha256, e->sha256, sizeof e->sha256) == 0 ? old : NULL;
}

/* Rendered files have digests from the start, and fetched ones have revisions. */
static const struct manifest_entry *find_unchanged(const struct build *b, const struct manifest_entry *e)
{
    return b->rendered_fd < 0 ? find_same_revision(b, e) : find_same_value(b, e);
}

/* Returns whether find_fn finds all of the plan in the old version, which has nothing else. If so, the plan adopts its files. */
static bool adopt_all(const struct build *b, const struct manifest_entry *(*find_fn)(const struct build *, const struct manifest_entry *))
{
    struct manifest *plan = b->plan;

    if (!b->is_old_intact || plan->count != b->old->count)
        return false;
    for (size_t i = 0; i < plan->count; i++)
        if (!find_fn(b, &plan->entries[i]))
            return false;
    for (size_t i = 0; i < plan->count; i++)
        manifest_adopt(&plan->entries[i], find_fn(b, &plan->entries[i]));
    return true;
}

/* ---- creating entries ---- */

/* Without --owner, an entry keeps the owner and group of the one that it replaces, as far as this process may set them. */
static bool set_owner(const struct builder *w, const struct manifest_entry *e)
{
    struct owner wanted = w->build->is_source ? (struct owner){NO_UID, NO_GID} : w->mirror->options.owner;
    bool inherits = (e->found.mode & S_IFMT) == (e->mode & S_IFMT);

    if (inherits && fchownat(w->fd, e->path, e->found.uid, e->found.gid, AT_SYMLINK_NOFOLLOW) < 0 &&
        ((errno != EPERM && errno != EINVAL) ||
         (fchownat(w->fd, e->path, NO_UID, e->found.gid, AT_SYMLINK_NOFOLLOW) < 0 && errno != EPERM && errno != EINVAL)))
        return false;
    return (wanted.uid == NO_UID && wanted.gid == NO_GID) || fchownat(w->fd, e->path, wanted.uid, wanted.gid, AT_SYMLINK_NOFOLLOW) == 0;
}

static enum status create_link(struct builder *w, const struct manifest_entry *e, struct slice target)
{
    char text[PATH_MAX];

    if (!target.len || target.len >= sizeof text || memchr(target.data, 0, target.len))
        return error_set(w->error, ST_BAD_ARGUMENT, "%.300s: the target of the symbolic link is empty, too long or has a NUL; replace it",
                         e->path);
    memcpy(text, target.data, target.len);
    text[target.len] = 0;
    if (symlinkat(text, w->fd, e->path) < 0)
        return fail(w, "create", e);
    return set_owner(w, e) ? ST_OK : fail(w, "set the owner of", e);
}

static bool write_contents(struct builder *w, int fd, struct contents c)
{
    uint8_t bytes[COPY_BYTES];
    ssize_t n;

    if (c.fd < 0)
        return file_write_all(fd, c.value.data, c.value.len);
    while ((n = read(c.fd, bytes, sizeof bytes)) > 0 && file_write_all(fd, bytes, (size_t)n))
        pulse_beat(&w->mirror->pulse);
    return n == 0;
}

/* A file that has not changed keeps its modification time. In place it is not installed, so it needs no flush. */
static enum status create_file(struct builder *w, const struct manifest_entry *e, struct contents c)
{
    const struct manifest_entry *same = find_same_value(w->build, e);
    int64_t mtime_ns = same && same->identity.mtime_ns > 0 ? same->identity.mtime_ns : 0;
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = mtime_ns / NS_PER_S, .tv_nsec = mtime_ns % NS_PER_S}};
    bool needs_fsync = !(same && w->build->plan->entries[0].is_shared) && ++w->unflushed_count <= WALK_FSYNCS_MAX;
    int fd = openat(w->fd, e->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    enum status st = ST_OK;

    if (fd < 0)
        return fail(w, "create", e);
    if (!write_contents(w, fd, c) || fchmod(fd, e->mode & ALLPERMS) < 0 || (mtime_ns && futimens(fd, times) < 0))
        st = fail(w, "write", e);
    else if (!set_owner(w, e))
        st = fail(w, "set the owner of", e);
    else if (needs_fsync && fsync(fd) < 0)
        st = fail(w, "flush", e);
    if (close(fd) < 0 && st == ST_OK)
        st = fail(w, "write", e);
    return st;
}

static bool is_left_out(const struct builder *w, const struct manifest_entry *e)
{
    return w->build->is_sparse && changes_find_kept(w->build->old, e);
}

/* The entry has its digest. */
static enum status create_entry(struct builder *w, struct manifest_entry *e, struct contents c)
{
    enum status st = S_ISLNK(e->mode) ? create_link(w, e, c.value) : create_file(w, e, c);
    struct stat s;

    if (st != ST_OK)
        return st;
    if (fstatat(w->fd, e->path, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return fail(w, "stat", e);
    e->identity = file_identity_of(&s);
    return ST_OK;
}

/* Creates `e` from the file that `source` lists below root_fd. Returns ST_STALE, and creates nothing, if that has changed or is unreadable. */
static enum status copy_entry(struct builder *w, struct manifest_entry *e, int root_fd, struct file_identity source)
{
    char target[PATH_MAX];
    const char *name;
    int dir_fd = walk_open_parent(root_fd, e->path, &name), fd = S_ISLNK(e->mode) ? -1 : walk_open_file(dir_fd, name);
    ssize_t len = S_ISLNK(e->mode) ? readlinkat(dir_fd, name, target, sizeof target) : 0;
    enum status st = ST_STALE;
    struct stat s;

    if (len > 0 || (fd >= 0 && fstat(fd, &s) == 0 && file_identity_matches(&source, &s)))
        st = create_entry(w, e, (struct contents){slice_of(target, (size_t)len), fd});
    if (st == ST_OK &&
        ((fd < 0 ? fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) : fstat(fd, &s)) < 0 || !file_identity_matches(&source, &s)))
        st = unlinkat(w->fd, e->path, 0) == 0 ? ST_STALE : fail(w, "remove", e);
    walk_close(fd);
    walk_close(dir_fd);
    return st;
}

/* A directory keeps a set-group-ID bit that the one it replaces has, or that it inherits, so that new files get the volume's group. */
static enum status create_dir(struct builder *w, struct manifest_entry *e)
{
    struct stat s;

    if ((e != w->build->plan->entries && mkdirat(w->fd, e->path, S_IRWXU) < 0) || fstatat(w->fd, e->path, &s, 0) < 0)
        return fail(w, "create", e);
    if (!set_owner(w, e))
        return fail(w, "set the owner of", e);
    if (fchmodat(w->fd, e->path, (e->mode & ALLPERMS) | ((S_ISDIR(e->found.mode) ? e->found.mode : s.st_mode) & S_ISGID), 0) < 0)
        return fail(w, "create", e);
    e->identity = (struct file_identity){.inode = s.st_ino};
    return ST_OK;
}

static enum status store_value(struct builder *w, struct manifest_entry *e, struct slice value)
{
    digest_sha256(value, e->sha256);
    return is_left_out(w, e) ? ST_OK : create_entry(w, e, (struct contents){value, -1});
}

static enum status copy_or_queue(struct builder *w, struct manifest_entry *e)
{
    const struct build *b = w->build;
    const struct manifest_entry *old = b->rendered_fd < 0 ? find_same_revision(b, e) : NULL;
    enum status st = ST_STALE;

    if (old)
        manifest_adopt(e, old);
    if (old || b->rendered_fd >= 0)
        st = copy_entry(w, e, old ? b->old_fd : b->rendered_fd, e->identity);
    if (st != ST_STALE)
        return st;
    if (b->rendered_fd >= 0)
        return error_set(w->error, ST_IO, "%.300s changed after the render command had ended; make the command wait for its processes",
                         e->path);
    if (key_is_candidate(e->kv)) {
        w->build->fetched_count++;
        return store_value(w, e, value_of(e->kv));
    }
    w->missing[w->missing_count++] = e;
    return ST_OK;
}

/* Creates all directories before any other entry. Where names differ only in case, a link thus cannot take the place of a directory. */
static enum status create_from_local(struct builder *w)
{
    const struct manifest *plan = w->build->plan;
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < plan->count; i++, pulse_beat(&w->mirror->pulse))
        if (S_ISDIR(plan->entries[i].mode) && !plan->entries[i].is_reused)
            st = create_dir(w, &plan->entries[i]);
    for (size_t i = 0; st == ST_OK && i < plan->count; i++, pulse_beat(&w->mirror->pulse))
        if (!S_ISDIR(plan->entries[i].mode) && !plan->entries[i].is_reused)
            st = copy_or_queue(w, &plan->entries[i]);
    return st;
}

/* ---- fetching ---- */

/* After a compaction, the current values will do as long as they are the listed ones. So a large build survives frequent compactions. */
static enum status read_batch(struct builder *w, struct manifest_entry *const *batch, size_t count, struct key_set *values)
{
    struct slice keys[BATCH_KEYS];
    enum status st;

    for (size_t i = 0; i < count; i++)
        keys[i] = key_of(batch[i]->kv);
    pulse_beat(&w->mirror->pulse);
    values->rev = w->build->read_rev;
    st = key_set_read_each(values, w->build->client, keys, count, w->error);
    if (st == ST_COMPACTED) {
        values->rev = w->build->read_rev = 0;
        values->count = 0;
        st = key_set_read_each(values, w->build->client, keys, count, w->error);
    }
    for (size_t i = 0; st == ST_OK && i < count; i++) {
        const Mvccpb__KeyValue *kv = key_set_find(values, key_of(batch[i]->kv));
        if (!kv || kv->mod_revision != batch[i]->mod_rev || kv->mod_time != batch[i]->mod_time_ns)
            st = error_set(w->error, ST_COMPACTED, "the revision was compacted while sync was reading it; run it again");
    }
    w->build->is_store_error = st != ST_OK;
    return st;
}

static enum status fetch_files(struct builder *w)
{
    enum status st = ST_OK;

    for (size_t next = 0; st == ST_OK && next < w->missing_count;) {
        struct manifest_entry *const *batch = w->missing + next;
        struct key_set values;
        size_t count = 0;
        for (uint64_t bytes = 0; next < w->missing_count && count < BATCH_KEYS && bytes < BATCH_BYTES; next++)
            bytes += batch[count++]->kv->value_size;
        key_set_init(&values);
        st = read_batch(w, batch, count, &values);
        for (size_t i = 0; st == ST_OK && i < count; i++) {
            pulse_beat(&w->mirror->pulse);
            st = store_value(w, batch[i], value_of(key_set_find(&values, key_of(batch[i]->kv))));
        }
        key_set_fini(&values);
        w->build->fetched_count += count;
    }
    return st;
}

/* ---- the whole tree ---- */

/* In place, the directories of the build are not installed. */
static enum status flush(struct builder *w)
{
    const struct manifest *plan = w->build->plan;
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && !plan->entries[0].is_shared && i < plan->count; i++) {
        const struct manifest_entry *e = &plan->entries[i];
        int fd;
        if (!S_ISDIR(e->mode) || e->is_reused || ++w->unflushed_count > WALK_FSYNCS_MAX)
            continue;
        fd = walk_open_dir(w->fd, e->path);
        if (fd < 0 || fsync(fd) < 0)
            st = fail(w, "flush", e);
        walk_close(fd);
        pulse_beat(&w->mirror->pulse);
    }
    if (st == ST_OK && w->unflushed_count > WALK_FSYNCS_MAX && !walk_syncfs(w->fd, &w->mirror->pulse))
        st = fail(w, "flush", plan->entries);
    return st;
}

/* Decides which entries need not be created, and returns the number of the others. A new entry needs its directories in build/. */
static size_t mark_reused(const struct build *b)
{
    struct manifest *plan = b->plan;
    size_t count = 0;

    for (struct manifest_entry *e = plan->entries + 1; e < plan->entries + plan->count; e++) {
        const struct manifest_entry *old = b->is_sparse || b->uses_previous ? find_unchanged(b, e) : NULL;
        e->is_reused = old != NULL;
        if (old && b->is_sparse)
            manifest_adopt(e, old);
        for (struct manifest_entry *up = e; !old && (up = manifest_find_parent(plan, up->path)) && up->is_reused;)
            up->is_reused = false;
    }
    if (b->uses_previous)
        reuse_plan(b->mirror, plan);
    for (size_t i = 0; i < plan->count; i++)
        count += !plan->entries[i].is_reused;
    return count;
}

static enum status build_tree(struct builder *w)
{
    struct mirror *m = w->mirror;
    size_t new_count = mark_reused(w->build);
    enum status st;

    if (mkdirat(m->state_fd, MIRROR_BUILD, S_IRWXU) == 0)
        w->fd = walk_open_dir(m->state_fd, MIRROR_BUILD);
    if (w->fd < 0)
        return mirror_fail(m, "create", MIRROR_BUILD, w->error);
    if (!w->build->plan->entries[0].is_shared && new_count > WALK_FSYNCS_MAX)
        w->unflushed_count = WALK_FSYNCS_MAX;
    st = create_from_local(w);
    if (st == ST_OK)
        st = fetch_files(w);
    w->build->is_changed = st == ST_OK && !adopt_all(w->build, find_same_value);
    if (w->build->is_changed && w->build->uses_previous && !reuse_move(m, w->build->plan, w->fd)) {
        w->has_reuse_failed = true;
        return ST_STALE;
    }
    return w->build->is_changed ? flush(w) : st;
}

static enum status try_build(struct build *b, bool *ret_has_reuse_failed, struct error *ret_error)
{
    struct builder w = {.build = b, .mirror = b->mirror, .fd = -1, .error = ret_error};
    enum status st = ST_OK;

    if (!walk_remove(w.mirror->state_fd, MIRROR_BUILD, &w.mirror->pulse))
        st = mirror_discard(w.mirror, MIRROR_BUILD, ret_error);
    if (st != ST_OK || adopt_all(b, find_unchanged))
        return st;
    w.missing = mem_alloc(b->plan->count * sizeof(struct manifest_entry *));
    st = build_tree(&w);
    *ret_has_reuse_failed = w.has_reuse_failed;
    free(w.missing);
    walk_close(w.fd);
    if (st != ST_OK || !b->is_changed) /* frees a full disk */
        walk_remove(w.mirror->state_fd, MIRROR_BUILD, &w.mirror->pulse);
    return st;
}

/* The state of previous/ must never stop an update. reuse_plan overwrites the identities that a copy of rendered files needs. */
enum status build_run(struct build *b, struct error *ret_error)
{
    size_t bytes = b->plan->count * sizeof *b->plan->entries;
    struct manifest_entry *planned = b->uses_previous ? memcpy(mem_alloc(bytes), b->plan->entries, bytes) : NULL;
    bool has_reuse_failed = false;
    enum status st = try_build(b, &has_reuse_failed, ret_error);

    if (planned && has_reuse_failed) {
        memcpy(b->plan->entries, planned, bytes);
        b->uses_previous = false;
        b->fetched_count = 0;
        st = try_build(b, &has_reuse_failed, ret_error);
    }
    free(planned);
    return st;
}
