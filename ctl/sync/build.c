/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/build.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/file.h"
#include "common/mem.h"

#define BATCH_KEYS 64
#define BATCH_BYTES (4u << 20) /* a batch ends with the file that exceeds this; etcd does not report sizes */
#define FSYNCS_MAX 64          /* with more new files and directories, one syncfs is faster */

struct builder {
    struct build *build;
    struct mirror *mirror;
    int old_fd, new_fd;              /* DIR, or -1; build/ */
    struct manifest_entry **created; /* the directories, then the files to fetch */
    size_t dir_count, created_count;
    struct error *error;
};

static enum status fail(struct builder *w, const char *what, const struct manifest_entry *e)
{
    char name[PATH_MAX];
    int error = errno;

    snprintf(name, sizeof name, MIRROR_BUILD "/%s", e->path);
    errno = error;
    return mirror_fail(w->mirror, what, name, w->error);
}

/* Returns the entry of DIR with the same path and mode, unless it was changed locally. */
static const struct manifest_entry *find_old(const struct build *b, const struct manifest_entry *e)
{
    const struct manifest_entry *old = manifest_find(&b->mirror->current, e->path);

    return old && old->is_intact && old->mode == e->mode ? old : NULL;
}

/* A restore reuses revisions. Commit times distinguish them, but a key that etcd wrote has none. */
static const struct manifest_entry *find_same_revision(const struct build *b, const struct manifest_entry *e)
{
    const struct manifest_entry *old = find_old(b, e);

    if (!old || S_ISDIR(e->mode))
        return old;
    if (!slice_equal(b->plan->prefix, b->mirror->current.prefix) || old->mod_rev != e->mod_rev || old->mod_time_ns != e->mod_time_ns)
        return NULL;
    return e->mod_time_ns || b->is_continuous ? old : NULL;
}

static const struct manifest_entry *find_same_value(const struct build *b, const struct manifest_entry *e)
{
    const struct manifest_entry *old = find_old(b, e);

    return old && memcmp(old->sha256, e->sha256, sizeof e->sha256) == 0 ? old : NULL;
}

static void adopt(struct manifest_entry *e, const struct manifest_entry *old)
{
    memcpy(e->sha256, old->sha256, sizeof e->sha256);
    e->identity = old->identity;
}

/* Returns whether find_fn finds all of the plan in DIR, and DIR has nothing else. If so, the plan adopts the files of DIR. */
static bool adopt_all(const struct build *b, const struct manifest_entry *(*find_fn)(const struct build *, const struct manifest_entry *))
{
    struct manifest *plan = b->plan;

    if (!b->mirror->is_intact || plan->count != b->mirror->current.count)
        return false;
    for (size_t i = 0; i < plan->count; i++)
        if (!find_fn(b, &plan->entries[i]))
            return false;
    for (size_t i = 0; i < plan->count; i++)
        adopt(&plan->entries[i], find_fn(b, &plan->entries[i]));
    return true;
}

/* ---- creating entries ---- */

/* Returns false if the file has to be written instead: `old` is NULL, it has just been changed, or the file system has no hard links. */
static bool link_old(struct builder *w, struct manifest_entry *e, const struct manifest_entry *old)
{
    struct stat s;

    if (!old || linkat(w->old_fd, e->path, w->new_fd, e->path, 0) < 0)
        return false;
    if (fstatat(w->new_fd, e->path, &s, AT_SYMLINK_NOFOLLOW) < 0 || !manifest_entry_matches(old, &s)) {
        unlinkat(w->new_fd, e->path, 0);
        return false;
    }
    adopt(e, old);
    return true;
}

static enum status create_link(struct builder *w, const struct manifest_entry *e, struct slice target)
{
    char text[PATH_MAX];

    if (!target.len || target.len >= sizeof text || memchr(target.data, 0, target.len))
        return error_set(w->error, ST_BAD_ARGUMENT, "%.300s: the target of the symbolic link is empty, too long or has a NUL; replace it",
                         e->path);
    memcpy(text, target.data, target.len);
    text[target.len] = 0;
    return symlinkat(text, w->new_fd, e->path) < 0 ? fail(w, "create", e) : ST_OK;
}

static enum status create_file(struct builder *w, const struct manifest_entry *e, struct slice value)
{
    int fd = openat(w->new_fd, e->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    enum status st = ST_OK;

    if (fd < 0)
        return fail(w, "create", e);
    if (!file_write_all(fd, value.data, value.len) || fchmod(fd, e->mode & ALLPERMS) < 0 ||
        (w->created_count <= FSYNCS_MAX && fsync(fd) < 0))
        st = fail(w, "write", e);
    if (close(fd) < 0 && st == ST_OK)
        st = fail(w, "write", e);
    return st;
}

static enum status store_value(struct builder *w, struct manifest_entry *e, struct slice value)
{
    struct stat s;
    enum status st;

    digest_sha256(value, e->sha256);
    if (link_old(w, e, find_same_value(w->build, e)))
        return ST_OK;
    st = S_ISLNK(e->mode) ? create_link(w, e, value) : create_file(w, e, value);
    if (st != ST_OK)
        return st;
    if (fstatat(w->new_fd, e->path, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return fail(w, "stat", e);
    e->identity = file_identity_of(&s);
    return ST_OK;
}

/* Creates all directories before any other entry. Where names differ only in case, a link thus cannot take the place of a directory. */
static enum status create_dirs(struct builder *w)
{
    const struct manifest *plan = w->build->plan;

    for (size_t i = 0; i < plan->count; i++) {
        struct manifest_entry *e = &plan->entries[i];
        if (!S_ISDIR(e->mode))
            continue;
        pulse_beat(&w->mirror->pulse);
        if ((i && mkdirat(w->new_fd, e->path, S_IRWXU) < 0) || fchmodat(w->new_fd, e->path, e->mode & ALLPERMS, 0) < 0)
            return fail(w, "create", e);
        w->created[w->created_count++] = e;
    }
    w->dir_count = w->created_count;
    return ST_OK;
}

static void link_unchanged(struct builder *w)
{
    const struct manifest *plan = w->build->plan;

    for (size_t i = 0; i < plan->count; i++) {
        struct manifest_entry *e = &plan->entries[i];
        pulse_beat(&w->mirror->pulse);
        if (!S_ISDIR(e->mode) && !link_old(w, e, find_same_revision(w->build, e)))
            w->created[w->created_count++] = e;
    }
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

    for (size_t next = w->dir_count; st == ST_OK && next < w->created_count;) {
        struct manifest_entry *const *batch = w->created + next;
        struct key_set values;
        size_t count = 0;
        for (uint64_t bytes = 0; next < w->created_count && count < BATCH_KEYS && bytes < BATCH_BYTES; next++)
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

/* ---- flushing ---- */

struct flush {
    int fd, error;
};

static void *run_syncfs(void *arg)
{
    struct flush *f = arg;

    f->error = syncfs(f->fd) < 0 ? errno : 0;
    return NULL;
}

/* syncfs can take longer than the lease lasts, so it runs on a thread. */
static enum status flush_file_system(struct builder *w)
{
    struct flush f = {.fd = w->new_fd};
    pthread_t thread;

    if (pthread_create(&thread, NULL, run_syncfs, &f) != 0)
        run_syncfs(&f);
    else
        for (; pthread_tryjoin_np(thread, NULL) == EBUSY; pulse_beat(&w->mirror->pulse))
            nanosleep(&(struct timespec){.tv_nsec = PULSE_NS}, NULL);
    errno = f.error;
    return f.error ? mirror_fail(w->mirror, "flush", MIRROR_BUILD, w->error) : ST_OK;
}

static enum status flush_dirs(struct builder *w)
{
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < w->dir_count; i++) {
        int fd = walk_open_dir(w->new_fd, w->created[i]->path);
        if (fd < 0 || fsync(fd) < 0)
            st = fail(w, "flush", w->created[i]);
        if (fd >= 0)
            close(fd);
        pulse_beat(&w->mirror->pulse);
    }
    return st;
}

static enum status build_tree(struct builder *w)
{
    struct mirror *m = w->mirror;
    enum status st;

    if (mkdirat(m->state_fd, MIRROR_BUILD, S_IRWXU) == 0)
        w->new_fd = walk_open_dir(m->state_fd, MIRROR_BUILD);
    if (w->new_fd < 0)
        return mirror_fail(m, "create", MIRROR_BUILD, w->error);
    w->old_fd = walk_open_dir(m->parent_fd, buf_text(&m->name));
    st = create_dirs(w);
    if (st != ST_OK)
        return st;
    link_unchanged(w);
    st = fetch_files(w);
    w->build->is_changed = st == ST_OK && !adopt_all(w->build, find_same_value);
    if (!w->build->is_changed)
        return st;
    return w->created_count <= FSYNCS_MAX ? flush_dirs(w) : flush_file_system(w);
}

enum status build_run(struct build *b, struct error *ret_error)
{
    struct builder w = {.build = b, .mirror = b->mirror, .old_fd = -1, .new_fd = -1, .error = ret_error};
    enum status st;

    if (!walk_remove(w.mirror->state_fd, MIRROR_BUILD, &w.mirror->pulse))
        return mirror_fail(w.mirror, "remove", MIRROR_BUILD, ret_error);
    if (adopt_all(b, find_same_revision))
        return ST_OK;
    w.created = mem_alloc(b->plan->count * sizeof(struct manifest_entry *));
    st = build_tree(&w);
    free(w.created);
    if (w.old_fd >= 0)
        close(w.old_fd);
    if (w.new_fd >= 0)
        close(w.new_fd);
    if (st != ST_OK || !b->is_changed) /* frees a full disk; the next build reports a failure to remove it */
        walk_remove(w.mirror->state_fd, MIRROR_BUILD, &w.mirror->pulse);
    return st;
}
