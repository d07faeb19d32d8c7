/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/prepare/build.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "common/mem.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/sign/signed_tree.h"
#include "ctl/sync/prepare/changes.h"
#include "ctl/sync/prepare/private_modes.h"
#include "ctl/sync/state/rewind.h"
#include "ctl/sync/state/kept_tree.h"

#define BATCH_KEYS 64
#define BATCH_BYTES (4u << 20) /* a batch ends with the file that exceeds this; etcd does not report sizes */
#define STAND_IN "trash.parent"

struct builder {
    struct build *build;
    struct mirror *mirror;
    const char *name; /* of the tree in the state directory */
    int fd;
    struct manifest_entry **missing; /* the files to fetch */
    size_t missing_count;
    size_t unflushed_count; /* of files and directories; above WALK_FSYNCS_MAX, they are flushed together */
    bool has_reuse_failed, has_warned;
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

    snprintf(name, sizeof name, "%s/%s", w->name, e->path);
    errno = error;
    return mirror_fail(w->mirror, what, name, w->error);
}

/* Returns the old entry with the same path and mode, unless it was changed locally. */
static const struct manifest_entry *find_old(const struct build *b, const struct manifest_entry *e)
{
    const struct manifest_entry *old = manifest_find(b->old, e->path);

    return old && old->is_intact && old->is_shared == e->is_shared && (e->is_shared || changes_have_same_mode(old, e)) ? old : NULL;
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

/* Rendered and signed files have digests from the start. The others have only revisions, for which the store must be trusted. */
static const struct manifest_entry *find_unchanged(const struct build *b, const struct manifest_entry *e)
{
    return b->rendered_fd < 0 && !b->plan->signer.len ? find_same_revision(b, e) : find_same_value(b, e);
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

/* Returns false unless errno says that the attribute cannot be set at all. That must not stop updates, but it can lock the service out. */
static bool warn_if_refused(struct builder *w, const char *what, const struct manifest_entry *e)
{
    if (!rights_are_refused())
        return false;
    if (!w->has_warned && !w->build->is_source)
        log_warning("sync.access_lost", "cannot keep the %s; check that the service can read its files dir=\"%s\" path=\"%s\" why=\"%s\"",
                    what, mirror_dir(w->mirror), e->path, strerror(errno));
    w->has_warned = true;
    return true;
}

static bool replaces(const struct manifest_entry *e)
{
    return (e->found.mode & S_IFMT) == (e->mode & S_IFMT);
}

static struct owner find_wanted_owner(const struct builder *w, const struct manifest_entry *e)
{
    return w->build->is_source || e->is_shared ? (struct owner){NO_UID, NO_GID} : w->mirror->options.owner;
}

/* A copy that is only the source of a later build must show that build the published mode. */
static mode_t find_initial_mode(const struct builder *w, const struct manifest_entry *e)
{
    return (w->build->is_source ? e->mode : e->mode & ~e->denied) & ALLPERMS;
}

/* Gives the new entry the owner, the rights and the set-group-ID bit of the one at `from`, which it replaces or stands in for. */
static bool inherit(struct builder *w, struct manifest_entry *e, struct place from, struct place to)
{
    const struct manifest_entry *old = manifest_find(w->build->old, e->path);
    mode_t set_gid = S_ISDIR(e->mode) ? e->found.mode & S_ISGID : 0;
    mode_t mode = e->is_shared ? e->found.mode | S_IRWXU : e->mode | set_gid;
    struct owner wanted = find_wanted_owner(w, e);
    /* A stand-in is not installed, so the group that it passes on matters more than its own permissions. */
    bool keeps_access = e->is_shared && mode & S_ISGID && !rights_keep_set_gid(e->found.gid);
    bool has_rights;
    struct stat s;

    if (!rights_chown(to, wanted.uid == NO_UID ? e->found.uid : NO_UID, wanted.gid == NO_GID ? e->found.gid : NO_GID) && !e->is_shared &&
        !warn_if_refused(w, "owner", e))
        return false;
    has_rights = keeps_access ? rights_copy_inherited(from, to) : rights_copy(from, to);
    if ((!has_rights && !warn_if_refused(w, "ACL or security label", e)) || fstatat(to.dir_fd, to.name, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    if (!w->build->is_source && (s.st_gid != e->found.gid || (!has_rights && rights_digest(from) & RIGHTS_HAS_ACL)))
        private_modes_close_group(w->mirror, e);
    e->withheld = e->denied | (old && !e->is_shared ? old->withheld & ~old->denied : 0);
    e->revoked = old && !e->is_shared ? old->revoked : 0;
    mode &= ~e->withheld;
    if (has_rights && old && changes_have_same_mode(old, e) && old->rights & RIGHTS_HAS_ACL) /* the mask is part of the ACL */
        mode = (mode & ~(mode_t)S_IRWXG) | (e->found.mode & S_IRWXG);
    if ((s.st_mode != mode || (e->revoked && !changes_have_same_mode(old, e))) && !S_ISLNK(mode) && !keeps_access &&
        (!rights_chmod(to, mode, &e->revoked) || fstatat(to.dir_fd, to.name, &s, AT_SYMLINK_NOFOLLOW) < 0))
        return false;
    errno = EPERM;
    return !(mode & S_ISGID) || (s.st_mode & S_ISGID && (!e->is_shared || s.st_gid == e->found.gid)) ||
           warn_if_refused(w, "group of the directory", e);
}

static bool set_access(struct builder *w, struct manifest_entry *e, const char *path)
{
    struct stat s;

    if (replaces(e)) {
        const char *name;
        CLEANUP(close_cleanup) int dir_fd = walk_open_parent(w->build->old_fd, e->path, &name);
        return inherit(w, e, (struct place){dir_fd, name}, (struct place){w->fd, path});
    }
    if (fstatat(w->fd, path, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    if (e->mode & S_ISGID & ~s.st_mode && fchmodat(w->fd, path, (s.st_mode & ALLPERMS) | S_ISGID, 0) < 0)
        return false;
    e->withheld = e->denied | (e->mode & ~s.st_mode & ACCESSPERMS);
    e->revoked = 0;
    if (s.st_mode & S_ISGID && w->build->plan->entries[0].is_shared && !rights_keep_set_gid(s.st_gid)) {
        errno = EPERM; /* a switch in place sets the mode of a new directory */
        warn_if_refused(w, "group of the directory", e);
    }
    return true;
}

/* The entry has just been created with its mode. This sets the rest, and records the result. */
static enum status finish_entry(struct builder *w, struct manifest_entry *e, const char *path)
{
    struct owner wanted = find_wanted_owner(w, e);
    struct stat s;

    if (!set_access(w, e, path))
        return fail(w, "set the access rights of", e);
    if ((wanted.uid != NO_UID || wanted.gid != NO_GID) && fchownat(w->fd, path, wanted.uid, wanted.gid, AT_SYMLINK_NOFOLLOW) < 0)
        return fail(w, "set the owner of", e);
    if (fstatat(w->fd, path, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return fail(w, "stat", e);
    e->identity = S_ISDIR(e->mode) ? (struct file_identity){.inode = s.st_ino} : file_identity_of(&s);
    e->rights = rights_digest((struct place){w->fd, path});
    return ST_OK;
}

/* A file or link that has not changed keeps its modification time. */
static bool keep_time(const struct builder *w, const struct manifest_entry *e, int fd, const char *link_path)
{
    const struct manifest_entry *same = find_same_value(w->build, e);
    int64_t mtime_ns = same ? same->identity.mtime_ns : 0;
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = mtime_ns / NS_PER_S, .tv_nsec = mtime_ns % NS_PER_S}};

    if (mtime_ns <= 0)
        return true;
    return (link_path ? utimensat(fd, link_path, times, AT_SYMLINK_NOFOLLOW) : futimens(fd, times)) == 0;
}

static enum status create_link(struct builder *w, struct manifest_entry *e, const char *path, struct slice target)
{
    char text[PATH_MAX];

    if (!target.len || target.len >= sizeof text || memchr(target.data, 0, target.len))
        return error_set(w->error, ST_BAD_ARGUMENT, "%.300s: the target of the symbolic link is empty, too long or has a NUL; replace it",
                         e->path);
    memcpy(text, target.data, target.len);
    text[target.len] = 0;
    if (symlinkat(text, w->fd, path) < 0 || !keep_time(w, e, w->fd, path))
        return fail(w, "create", e);
    return finish_entry(w, e, path);
}

/* In place, a file that has not changed is not installed, so it needs no flush. */
static enum status create_file(struct builder *w, struct manifest_entry *e, const char *path, struct contents c)
{
    const struct manifest_entry *same = find_same_value(w->build, e);
    bool needs_flush = !(same && w->build->plan->entries[0].is_shared), is_written;
    CLEANUP(close_cleanup) int fd = openat(w->fd, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, find_initial_mode(w, e));

    if (fd < 0)
        return fail(w, "create", e);
    is_written = c.fd < 0 ? file_write_all(fd, c.value.data, c.value.len) : walk_copy_bytes(c.fd, fd, &w->mirror->yield);
    if (!is_written || !keep_time(w, e, fd, NULL))
        return fail(w, "write", e);
    RETURN_IF_ERROR(finish_entry(w, e, path));
    w->unflushed_count += needs_flush;
    if (needs_flush && w->unflushed_count <= WALK_FSYNCS_MAX && fsync(fd) < 0)
        return fail(w, "flush", e);
    return close(fd_take(&fd)) < 0 ? fail(w, "write", e) : ST_OK;
}

static bool is_left_out(const struct builder *w, const struct manifest_entry *e)
{
    return w->build->is_sparse && changes_find_kept(w->build->old, e);
}

/* The entry has its digest. */
static enum status create_entry(struct builder *w, struct manifest_entry *e, struct contents c)
{
    char hidden[PATH_MAX];
    const char *path;

    e->is_hidden = w->build->copy_name && mirror_hides(w->mirror) && walk_can_hide(e->path);
    path = walk_stored_name(e->path, e->is_hidden, hidden);
    return S_ISLNK(e->mode) ? create_link(w, e, path, c.value) : create_file(w, e, path, c);
}

/* Creates `e` from the file that it describes below root_fd. Returns ST_STALE, and creates nothing, if that has changed or is unreadable. */
static enum status copy_entry(struct builder *w, struct manifest_entry *e, int root_fd)
{
    const struct file_identity source = e->identity;
    char target[PATH_MAX], hidden[PATH_MAX];
    const char *name;
    CLEANUP(close_cleanup) int dir_fd = walk_open_parent(root_fd, walk_stored_name(e->path, e->is_hidden, hidden), &name);
    CLEANUP(close_cleanup) int fd = S_ISLNK(e->mode) ? -1 : walk_open_file(dir_fd, name);
    ssize_t len = S_ISLNK(e->mode) ? readlinkat(dir_fd, name, target, sizeof target) : 0;
    struct stat s;

    if (len <= 0 && (fd < 0 || fstat(fd, &s) < 0 || !file_identity_matches(&source, &s)))
        return ST_STALE;
    RETURN_IF_ERROR(create_entry(w, e, (struct contents){slice_of(target, (size_t)len), fd}));
    if ((fd < 0 ? fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) : fstat(fd, &s)) == 0 && file_identity_matches(&source, &s))
        return ST_OK;
    return unlinkat(w->fd, walk_stored_name(e->path, e->is_hidden, hidden), 0) == 0 ? ST_STALE : fail(w, "remove", e);
}

/* A DIR that does not exist yet is created under its own name in a stand-in for its parent. */
static bool create_root(struct builder *w)
{
    struct mirror *m = w->mirror;
    const struct manifest_entry *root = w->build->plan->entries;
    struct manifest_entry parent = {.path = "..", .mode = S_IFDIR, .is_shared = true};
    const char *name = buf_text(&m->name);
    struct stat s;
    CLEANUP(close_cleanup) int fd = -1;

    if (w->build->is_source || replaces(root))
        return mkdirat(m->state_fd, w->name, find_initial_mode(w, root)) == 0;
    if (stat(buf_text(&m->parent), &s) < 0)
        return false;
    parent.found = (struct file_access){s.st_mode, s.st_uid, s.st_gid};
    if (!walk_remove(m->state_fd, STAND_IN, &m->yield) || mkdirat(m->state_fd, STAND_IN, (s.st_mode & ALLPERMS) | S_IRWXU) < 0)
        return false;
    if (!inherit(w, &parent, (struct place){AT_FDCWD, buf_text(&m->parent)}, (struct place){m->state_fd, STAND_IN}))
        return false;
    fd = walk_open_dir(m->state_fd, STAND_IN);
    return fd >= 0 && mkdirat(fd, name, find_initial_mode(w, root)) == 0 && renameat(fd, name, m->state_fd, w->name) == 0;
}

static enum status create_dir(struct builder *w, struct manifest_entry *e)
{
    loop_yield_if_due(&w->mirror->yield);
    if (e != w->build->plan->entries && mkdirat(w->fd, e->path, find_initial_mode(w, e)) < 0)
        return fail(w, "create", e);
    return finish_entry(w, e, e->path);
}

static enum status store_value(struct builder *w, struct manifest_entry *e, struct slice value)
{
    uint8_t sha256[DIGEST_SHA256_BYTES];

    digest_sha256(value, sha256);
    if (w->build->plan->signer.len && memcmp(sha256, e->sha256, sizeof sha256) != 0)
        return signed_tree_fail_altered(key_of(e->kv), "the store sent other contents than it listed; check the member", w->error);
    memcpy(e->sha256, sha256, sizeof sha256);
    return is_left_out(w, e) ? ST_OK : create_entry(w, e, (struct contents){value, -1});
}

static enum status copy_or_queue(struct builder *w, struct manifest_entry *e)
{
    const struct build *b = w->build;
    const struct manifest_entry *old = b->rendered_fd < 0 ? find_unchanged(b, e) : NULL;
    enum status st = ST_STALE;

    loop_yield_if_due(&w->mirror->yield);
    if (old)
        manifest_adopt(e, old);
    if (old || b->rendered_fd >= 0)
        st = copy_entry(w, e, old ? b->old_fd : b->rendered_fd);
    if (st != ST_STALE)
        return st;
    if (b->rendered_fd >= 0)
        return error_set(w->error, ST_IO, "%.300s changed while sync was copying it%s", e->path,
                         b->copy_name ? "" : "; make the render command wait for its processes");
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

    for (size_t i = 0; i < plan->count; i++)
        if (S_ISDIR(plan->entries[i].mode) && !plan->entries[i].is_reused)
            RETURN_IF_ERROR(create_dir(w, &plan->entries[i]));
    for (size_t i = 0; i < plan->count; i++)
        if (!S_ISDIR(plan->entries[i].mode) && !plan->entries[i].is_reused)
            RETURN_IF_ERROR(copy_or_queue(w, &plan->entries[i]));
    return ST_OK;
}

/* ---- fetching ---- */

/* After a compaction, the current values will do as long as they are the listed ones. So a large build survives frequent compactions. */
static enum status read_batch(struct builder *w, struct manifest_entry *const *batch, size_t count, struct key_set *values)
{
    struct slice keys[BATCH_KEYS];
    enum status st;

    for (size_t i = 0; i < count; i++)
        keys[i] = key_of(batch[i]->kv);
    loop_yield_if_due(&w->mirror->yield);
    values->rev = w->build->read_rev;
    st = key_set_read_each(values, w->build->client, keys, count, w->error);
    if (st == ST_COMPACTED) {
        values->rev = w->build->read_rev = 0;
        values->count = 0;
        st = key_set_read_each(values, w->build->client, keys, count, w->error);
    }
    RETURN_IF_ERROR(st);
    for (size_t i = 0; i < count; i++) {
        const Mvccpb__KeyValue *kv = key_set_find(values, key_of(batch[i]->kv));
        if (!kv || kv->mod_revision != batch[i]->mod_rev || kv->mod_time != batch[i]->mod_time_ns)
            return error_set(w->error, ST_COMPACTED, "the revision was compacted while sync was reading it; run it again");
    }
    return ST_OK;
}

static enum status fetch_batch(struct builder *w, struct manifest_entry *const *batch, size_t count)
{
    CLEANUP(key_set_fini) struct key_set values = {0};

    key_set_init(&values);
    RETURN_IF_ERROR(build_note_store_status(w->build, read_batch(w, batch, count, &values)));
    for (size_t i = 0; i < count; i++) {
        loop_yield_if_due(&w->mirror->yield);
        RETURN_IF_ERROR(store_value(w, batch[i], value_of(key_set_find(&values, key_of(batch[i]->kv)))));
    }
    return ST_OK;
}

static enum status fetch_files(struct builder *w)
{
    for (size_t next = 0; next < w->missing_count;) {
        struct manifest_entry *const *batch = w->missing + next;
        size_t count = 0;
        for (uint64_t bytes = 0; next < w->missing_count && count < BATCH_KEYS && bytes < BATCH_BYTES; next++)
            bytes += batch[count++]->kv->value_size;
        w->build->fetched_count += count;
        RETURN_IF_ERROR(fetch_batch(w, batch, count));
    }
    return ST_OK;
}

/* ---- the whole tree ---- */

/*
 * Returns the directory to flush for an entry, or NULL. In place, the directories of the build are not installed. But a revert takes a link that
 * the build lacks for installed, and only its directory can flush a link.
 */
static const struct manifest_entry *find_dir_to_flush(const struct build *b, const struct manifest_entry *e)
{
    if (e->is_reused)
        return NULL;
    if (!b->plan->entries[0].is_shared)
        return S_ISDIR(e->mode) ? e : NULL;
    return S_ISLNK(e->mode) && !find_same_value(b, e) ? manifest_find_parent(b->plan, e->path) : NULL;
}

static enum status flush(struct builder *w)
{
    const struct manifest *plan = w->build->plan;

    for (size_t i = 0; i < plan->count; i++) {
        const struct manifest_entry *e = find_dir_to_flush(w->build, &plan->entries[i]);
        if (!e || ++w->unflushed_count > WALK_FSYNCS_MAX)
            continue;
        if (!walk_flush_dir(w->fd, e->path))
            return fail(w, "flush", e);
        loop_yield_if_due(&w->mirror->yield);
    }
    if (w->unflushed_count > WALK_FSYNCS_MAX && !walk_syncfs(w->fd, &w->mirror->yield))
        return fail(w, "flush", plan->entries);
    return ST_OK;
}

static void unmark_parents(struct manifest *plan, const struct manifest_entry *e)
{
    for (struct manifest_entry *up = manifest_find_parent(plan, e->path); up && up->is_reused; up = manifest_find_parent(plan, up->path))
        up->is_reused = false;
}

/* Decides which entries need not be created, and returns the number of the others. A new entry needs its directories in build/. */
static size_t mark_reused(const struct build *b)
{
    struct manifest *plan = b->plan;
    size_t count = 0;

    for (struct manifest_entry *e = plan->entries + 1; e < plan->entries + plan->count; e++) {
        const struct manifest_entry *old = b->is_sparse || b->kept ? find_unchanged(b, e) : NULL;
        e->is_reused = old != NULL;
        if (old && b->is_sparse)
            manifest_adopt(e, old);
        if (!old)
            unmark_parents(plan, e);
    }
    if (b->kept)
        kept_tree_plan(b->mirror, b->kept, b->old, plan);
    for (size_t i = 0; i < plan->count; i++)
        count += !plan->entries[i].is_reused;
    return count;
}

static enum status build_tree(struct builder *w)
{
    struct mirror *m = w->mirror;
    struct build *b = w->build;
    size_t new_count = mark_reused(b);

    w->fd = create_root(w) ? walk_open_dir(m->state_fd, w->name) : -1;
    if (w->fd < 0)
        return mirror_fail(m, "create", w->name, w->error);
    if (!b->plan->entries[0].is_shared && new_count > WALK_FSYNCS_MAX)
        w->unflushed_count = WALK_FSYNCS_MAX;
    RETURN_IF_ERROR(create_from_local(w));
    RETURN_IF_ERROR(fetch_files(w));
    b->is_changed = !adopt_all(b, find_same_value);
    if (!b->is_changed)
        return ST_OK;
    w->has_reuse_failed = b->kept && !kept_tree_take(m, b->kept, b->plan, w->fd);
    return w->has_reuse_failed ? ST_STALE : flush(w);
}

static enum status try_build(struct build *b, bool *ret_has_reuse_failed, struct error *ret_error)
{
    struct builder w = {.build = b, .mirror = b->mirror, .name = b->copy_name ? b->copy_name : MIRROR_BUILD, .fd = -1, .error = ret_error};
    enum status st;
    mode_t old_umask;

    if (!walk_remove(w.mirror->state_fd, w.name, &w.mirror->yield))
        RETURN_IF_ERROR(mirror_discard(w.mirror, w.name, ret_error));
    if (adopt_all(b, find_unchanged))
        return ST_OK;
    w.missing = mem_alloc(b->plan->count * sizeof(struct manifest_entry *));
    old_umask = umask(0); /* only a default ACL may limit a mode */
    st = build_tree(&w);
    umask(old_umask);
    *ret_has_reuse_failed = w.has_reuse_failed;
    free(w.missing);
    walk_close(w.fd);
    if (st != ST_OK || !b->is_changed) /* frees a full disk */
        walk_remove(w.mirror->state_fd, w.name, &w.mirror->yield);
    return st;
}

/* The state of a kept tree must never stop an update. kept_tree_plan overwrites the identities that a copy of rendered files needs. */
enum status build_run(struct build *b, struct error *ret_error)
{
    size_t bytes = b->plan->count * sizeof *b->plan->entries;
    CLEANUP(free_cleanup) struct manifest_entry *planned = NULL;
    bool has_reuse_failed = false;
    enum status st;

    for (size_t i = 0; i < b->plan->count; i++)
        if (walk_is_hidden(b->plan->entries[i].path))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%.300s: sync reserves names that end with " WALK_HIDDEN_SUFFIX "; rename it",
                             b->plan->entries[i].path);
    planned = b->kept ? memcpy(mem_alloc(bytes), b->plan->entries, bytes) : NULL;
    st = try_build(b, &has_reuse_failed, ret_error);
    if (!planned || !has_reuse_failed)
        return st;
    memcpy(b->plan->entries, planned, bytes);
    b->kept = NULL;
    b->fetched_count = 0;
    return try_build(b, &has_reuse_failed, ret_error);
}

/* ---- copies of DIR ---- */

/* Includes the files that were changed locally, since the service has been running on them. They get no digest. */
static void list_present(struct mirror *m, int dir_fd, bool is_spare, struct manifest *ret_list)
{
    for (size_t i = 0; i < m->current.count; i++, loop_yield_if_due(&m->yield)) {
        const struct manifest_entry *e = &m->current.entries[i];
        const char *name;
        int parent_fd = replaces(e) ? walk_open_parent(dir_fd, e->path, &name) : -1;
        struct stat s;
        if (parent_fd >= 0 && fstatat(parent_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0) {
            struct manifest_entry *copy = manifest_add(ret_list, e->path, e->mode);
            if (e->is_intact && file_identity_matches(&e->identity, &s))
                manifest_adopt(copy, e);
            copy->identity = file_identity_of(&s);
            copy->denied = e->denied;
            if (is_spare)
                copy->found = e->found;
        }
        walk_close(parent_fd);
    }
}

enum status build_copy(struct mirror *m, const char *name, bool is_spare, bool *ret_has_copy, struct error *ret_error)
{
    CLEANUP(scan_fini) struct scan s = {0};
    CLEANUP(manifest_fini) struct manifest list = {0};
    CLEANUP(close_cleanup) int dir_fd = -1;
    struct build b = {.mirror = m, .plan = &list, .old = &m->current, .is_source = true, .copy_name = name};

    RETURN_IF_ERROR(mirror_compare(m, &s, ret_error));
    manifest_init(&list);
    dir_fd = walk_open_dir(AT_FDCWD, mirror_dir(m));
    if (dir_fd >= 0)
        list_present(m, dir_fd, is_spare, &list);
    *ret_has_copy = list.count > 0;
    if (!list.count)
        return ST_OK;
    b.old_fd = b.rendered_fd = dir_fd;
    RETURN_IF_ERROR(build_run(&b, ret_error));
    return is_spare ? kept_tree_save(m, name, &list, ret_error) : ST_OK;
}

void build_spare(struct mirror *m)
{
    struct error ignored;
    bool has_copy;

    if (m->layout == LAYOUT_EXCHANGE && m->stored.phase == PHASE_IDLE && !kept_tree_has_manifest(m, MIRROR_PREVIOUS) &&
        !rewind_needs(m, MIRROR_PREVIOUS))
        (void)!build_copy(m, MIRROR_PREVIOUS, true, &has_copy, &ignored);
}
