/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/switch/retime.h"

#include <errno.h>
#include <fcntl.h>
#include <time.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "ctl/sync/prepare/changes.h"

#define TICK_MAX_NS (2 * NS_PER_S) /* of the clock for file times, on the coarsest file system */
#define WAITS_MAX 4                /* for one file; a coarse clock can need several */

/* An entry and its status. The mode is 0 if it does not exist. */
struct found {
    struct place place;
    struct stat stat;
};

struct level {
    struct retime *retime;
    int live_fd; /* the directory in DIR, or -1 */
};

static struct found find(struct place p)
{
    struct found f = {.place = p};

    if (p.dir_fd == -1 || fstatat(p.dir_fd, p.name, &f.stat, AT_SYMLINK_NOFOLLOW) < 0)
        f.stat = (struct stat){0};
    return f;
}

static int64_t get_time_ns(const struct found *f)
{
    return file_identity_of(&f->stat).mtime_ns;
}

static bool set_time(struct found *f, int64_t time_ns)
{
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = time_ns / NS_PER_S, .tv_nsec = time_ns % NS_PER_S}};

    return utimensat(f->place.dir_fd, f->place.name, times, AT_SYMLINK_NOFOLLOW) == 0 &&
           fstatat(f->place.dir_fd, f->place.name, &f->stat, AT_SYMLINK_NOFOLLOW) == 0;
}

/* This uses the file system's own clock. Unlike set_time, it also works for a writable file of another user. */
static bool set_current_time(struct found *f)
{
    return utimensat(f->place.dir_fd, f->place.name, NULL, AT_SYMLINK_NOFOLLOW) == 0 &&
           fstatat(f->place.dir_fd, f->place.name, &f->stat, AT_SYMLINK_NOFOLLOW) == 0;
}

/*
 * Two changes can fall into one tick of the clock. The second then gets the next time that the file system can store. A live time that is
 * further ahead is wrong, and every later version would inherit it.
 */
static void break_tie(struct found *incoming, int64_t live_ns)
{
    static const int64_t steps_ns[] = {1, NS_PER_MS, NS_PER_S, TICK_MAX_NS};

    if (live_ns > get_time_ns(incoming) + TICK_MAX_NS)
        return;
    for (size_t i = 0; i < COUNT_OF(steps_ns) && get_time_ns(incoming) <= live_ns; i++)
        if (!set_time(incoming, live_ns + steps_ns[i]))
            return;
}

static int64_t next_second_ns(int64_t time_ns)
{
    return (time_ns / NS_PER_S + 1) * NS_PER_S;
}

/* Returns whether the file at `path` replaces a local change with the contents that it had before. */
static bool is_repaired(const struct mirror *m, const char *path)
{
    const struct manifest_entry *old = manifest_find(&m->current, path), *e = manifest_find(&m->next, path);

    return old && e && !old->is_intact && memcmp(old->sha256, e->sha256, sizeof e->sha256) == 0;
}

/*
 * Returns the earliest time for a changed file that has the time own_ns. If it replaces nothing, live_ns is 0. A file that returns can then
 * follow one that an earlier version has deleted, and that one was older than the manifest.
 */
static int64_t find_earliest_ns(const struct retime *r, bool needs_later, int64_t own_ns, int64_t live_ns)
{
    int64_t replaced_ns;

    if (!needs_later)
        return r->earliest_ns;
    replaced_ns = live_ns ? live_ns : mirror_get_time_ns(r->mirror, MIRROR_MANIFEST);
    if (replaced_ns < r->earliest_ns || replaced_ns > own_ns + TICK_MAX_NS)
        return r->earliest_ns;
    return next_second_ns(replaced_ns);
}

/*
 * Sleeps until the file gets that time from its file system, whose clock can differ from this machine's. Setting a time in the future instead
 * would make the file newer than what a service derives from it. A time that is far ahead is wrong.
 */
static void wait_for_time(struct retime *r, struct found *f, int64_t earliest_ns)
{
    if (earliest_ns > next_second_ns(get_time_ns(f) + TICK_MAX_NS))
        return;
    for (int i = 0; i < WAITS_MAX && get_time_ns(f) < earliest_ns; i++) {
        for (int64_t left_ns = earliest_ns - get_time_ns(f); left_ns > 0; left_ns -= LOOP_YIELD_NS) {
            nanosleep(&(struct timespec){.tv_nsec = LOOP_YIELD_NS}, NULL);
            loop_yield_if_due(&r->mirror->yield);
        }
        if (!set_current_time(f))
            return;
    }
}

/* Reads the file only if no manifest has its digest, because it has local changes or is foreign. The bad version is live meanwhile. */
static bool find_digest(struct retime *r, const struct found *f, uint8_t ret_sha256[DIGEST_SHA256_BYTES])
{
    const struct manifest *manifests[] = {&r->mirror->current, &r->mirror->next};

    for (size_t i = 0; i < COUNT_OF(manifests); i++) {
        const struct manifest_entry *e = manifest_find(manifests[i], buf_text(&r->path));
        if (e && file_identity_matches(&e->identity, &f->stat)) {
            memcpy(ret_sha256, e->sha256, sizeof e->sha256);
            return true;
        }
    }
    return walk_hash(f->place, f->stat.st_mode, &r->mirror->yield, ret_sha256);
}

static bool has_same_contents(struct retime *r, const struct found *incoming, const struct found *live)
{
    uint8_t incoming_sha256[DIGEST_SHA256_BYTES], live_sha256[DIGEST_SHA256_BYTES];

    if (incoming->stat.st_size != live->stat.st_size)
        return false;
    if (!find_digest(r, incoming, incoming_sha256) || !find_digest(r, live, live_sha256))
        return get_time_ns(incoming) == get_time_ns(live); /* the mode may deny sync itself */
    return memcmp(incoming_sha256, live_sha256, sizeof live_sha256) == 0;
}

static bool is_unchanged(struct retime *r, const struct found *incoming, const struct found *live)
{
    const struct stat *a = &incoming->stat, *b = &live->stat;

    return a->st_mode == b->st_mode && a->st_uid == b->st_uid && a->st_gid == b->st_gid && has_same_contents(r, incoming, live);
}

/* Returns whether a program that compares sizes and whole seconds would take the incoming file for the live one. */
static bool looks_unchanged(struct file_identity incoming, struct file_identity live)
{
    return incoming.size == live.size && incoming.mtime_ns < next_second_ns(live.mtime_ns);
}

static bool needs_later_second(struct retime *r, const struct found *incoming, const struct found *live)
{
    if (r->is_return || (live->stat.st_mode && is_repaired(r->mirror, buf_text(&r->path))))
        return true;
    if (!S_ISREG(incoming->stat.st_mode) || !S_ISREG(live->stat.st_mode))
        return false;
    return looks_unchanged(file_identity_of(&incoming->stat), file_identity_of(&live->stat)) && !has_same_contents(r, incoming, live);
}

/* A scan checks only the time of a file that it may not read. The change time stays outdated, so the next scan reads any other file. */
static void record_time(struct retime *r, const struct found *f, int64_t old_ns)
{
    struct manifest_entry *e = manifest_find(r->manifest, buf_text(&r->path));

    if (e && e->identity.inode == f->stat.st_ino && e->identity.mtime_ns == old_ns)
        e->identity.mtime_ns = get_time_ns(f);
}

static void flush_time(struct retime *r, const struct found *f)
{
    CLEANUP(close_cleanup) int fd = -1;

    if (!r->needs_syncfs && r->fsync_count++ < WALK_FSYNCS_MAX)
        fd = walk_open_file(f->place.dir_fd, f->place.name); /* fails for a link */
    if (fd < 0 || fsync(fd) < 0)
        r->needs_syncfs = true;
}

static void warn_of_old_time(struct retime *r)
{
    const char *reason = strerror(errno);

    if (!r->has_warned)
        log_warning("sync.time_not_set",
                    "cannot set the time of a changed file; touch it, and reload the service dir=\"%s\" path=\"%s\" why=\"%s\"",
                    mirror_dir(r->mirror), buf_text(&r->path), reason);
    r->has_warned = true;
}

/* A file with several names may just have got the current time under another one. */
static bool needs_live_time(const struct found *unchanged, int64_t live_ns)
{
    if (unchanged->stat.st_nlink > 1)
        return get_time_ns(unchanged) < live_ns;
    return get_time_ns(unchanged) != live_ns;
}

static void retime_file(struct retime *r, struct found *incoming, const struct found *live)
{
    int64_t old_ns = get_time_ns(incoming), live_ns = get_time_ns(live);

    if (is_unchanged(r, incoming, live)) {
        if (!needs_live_time(incoming, live_ns) || !set_time(incoming, live_ns))
            return;
    } else if (set_current_time(incoming)) {
        wait_for_time(r, incoming, find_earliest_ns(r, needs_later_second(r, incoming, live), get_time_ns(incoming), live_ns));
        break_tie(incoming, live_ns);
    } else {
        warn_of_old_time(r);
        return;
    }
    record_time(r, incoming, old_ns);
    flush_time(r, incoming);
}

static bool visit_child(void *arg, int dir_fd, const char *name);

static void retime_dir(struct retime *r, struct found *incoming, const struct found *live)
{
    CLEANUP(close_cleanup) int live_fd = walk_open_dir(live->place.dir_fd, live->place.name);

    walk_each(incoming->place.dir_fd, incoming->place.name, visit_child, &(struct level){r, live_fd});
    set_current_time(incoming);
}

static void visit(struct retime *r, struct place incoming_place, struct place live_place)
{
    struct found incoming = find(incoming_place), live = find(live_place);
    mode_t mode = incoming.stat.st_mode;

    loop_yield_if_due(&r->mirror->yield);
    if (!mode || file_is_mount_point(incoming_place.dir_fd, incoming_place.name))
        return;
    if (S_ISDIR(mode))
        retime_dir(r, &incoming, &live);
    else if (S_ISREG(mode) || S_ISLNK(mode))
        retime_file(r, &incoming, &live);
}

static bool visit_child(void *arg, int dir_fd, const char *name)
{
    const struct level *l = arg;
    struct buf *path = &l->retime->path;
    size_t dir_len = buf_len(path);

    buf_printf(path, "%s%s", dir_len ? "/" : "", name);
    visit(l->retime, (struct place){dir_fd, name}, (struct place){l->live_fd, name});
    path->end = path->start + dir_len;
    return true;
}

static bool is_return(const struct mirror *m)
{
    return m->machine.phase == PHASE_REVERTING || m->next.is_return || m->is_undoing;
}

void retime_begin(struct retime *r, struct mirror *m, struct manifest *manifest)
{
    *r = (struct retime){
        .mirror = m, .manifest = manifest, .earliest_ns = mirror_get_time_ns(m, MIRROR_SCRUBBED), .is_return = is_return(m)};
}

void retime_entry(struct retime *r, const char *stored, const char *path)
{
    struct mirror *m = r->mirror;
    const char *stored_name, *live_name;
    CLEANUP(close_cleanup) int root_fd = walk_open_dir(AT_FDCWD, buf_text(m->next.layout == LAYOUT_FILE ? &m->parent : &m->path));
    CLEANUP(close_cleanup) int live_fd = walk_open_parent(root_fd, path, &live_name);
    CLEANUP(close_cleanup) int stored_fd = walk_open_parent(m->state_fd, stored, &stored_name);

    buf_clear(&r->path);
    if (strcmp(path, MANIFEST_ROOT) != 0)
        buf_append_text(&r->path, path);
    visit(r, (struct place){stored_fd, stored_name}, (struct place){live_fd, live_name});
}

void retime_end(struct retime *r)
{
    if (r->needs_syncfs)
        walk_syncfs(r->mirror->state_fd, &r->mirror->yield);
    buf_fini(&r->path);
}

void retime_tree(struct mirror *m, struct manifest *manifest, const char *stored)
{
    struct retime r;

    retime_begin(&r, m, manifest);
    retime_entry(&r, stored, MANIFEST_ROOT);
    retime_end(&r);
}

/* Returns whether `e` has new contents that its size and its second would hide. */
static bool is_hidden_change(const struct manifest_entry *old, const struct manifest_entry *e)
{
    if (!old || !S_ISREG(old->mode) || !S_ISREG(e->mode))
        return false;
    return looks_unchanged(e->identity, old->identity) && memcmp(old->sha256, e->sha256, sizeof e->sha256) != 0;
}

/* The live file may have been edited during the check, after the build has copied it with its time. */
static bool has_right_time(const struct retime *r, const struct manifest_entry *e)
{
    const struct manifest_entry *old = manifest_find(&r->mirror->current, e->path);
    int64_t own_ns = e->identity.mtime_ns;

    if (!old)
        return !e->found.mode && own_ns >= find_earliest_ns(r, r->is_return, own_ns, 0);
    if (!old->is_intact || is_hidden_change(old, e))
        return false;
    if (memcmp(old->sha256, e->sha256, sizeof e->sha256) == 0 && changes_have_same_mode(old, e))
        return true;
    return own_ns > old->identity.mtime_ns && own_ns >= find_earliest_ns(r, r->is_return, own_ns, old->identity.mtime_ns);
}

void retime_build(struct mirror *m)
{
    CLEANUP(buf_fini) struct buf stored = {0};
    struct retime r;

    retime_begin(&r, m, &m->next);
    for (const struct manifest_entry *e = m->next.entries; e && e < m->next.entries + m->next.count; e++) {
        if (S_ISDIR(e->mode) || has_right_time(&r, e))
            continue;
        buf_clear(&stored);
        buf_printf(&stored, MIRROR_BUILD "/%s", e->path);
        retime_entry(&r, buf_text(&stored), e->path);
    }
    retime_end(&r);
}

/* Gives a file of the plan in build/ the current time, but none before earliest_ns, if it is still as the build has left it. */
static void touch_built(struct retime *r, struct manifest_entry *e, int64_t earliest_ns)
{
    CLEANUP(buf_fini) struct buf stored = {0};
    struct found f;

    buf_printf(&stored, MIRROR_BUILD "/%s", e->path);
    f = find((struct place){r->mirror->state_fd, buf_text(&stored)});
    if (!f.stat.st_mode || !file_identity_matches(&e->identity, &f.stat) || !set_current_time(&f))
        return;
    wait_for_time(r, &f, earliest_ns);
    e->identity = file_identity_of(&f.stat);
    if (mirror_is_shared(r->mirror)) /* the recovery of a switch in place recognizes the file in DIR by this time */
        flush_time(r, &f);
}

void retime_for_check(struct mirror *m, struct manifest *plan)
{
    struct retime r = {.mirror = m, .manifest = plan};

    for (struct manifest_entry *e = plan->entries; e && e < plan->entries + plan->count; e++) {
        const struct manifest_entry *old = manifest_find(&m->current, e->path);
        if (is_hidden_change(old, e))
            touch_built(&r, e, next_second_ns(old->identity.mtime_ns));
    }
    retime_end(&r);
}

void retime_checked(struct mirror *m, struct manifest *plan)
{
    struct retime r = {.mirror = m, .manifest = plan};

    for (struct manifest_entry *e = plan->entries; e && e < plan->entries + plan->count; e++) {
        const struct manifest_entry *old = manifest_find(&m->current, e->path);
        if (!S_ISDIR(e->mode) && !(old && memcmp(old->sha256, e->sha256, sizeof e->sha256) == 0))
            touch_built(&r, e, 0);
    }
    retime_end(&r);
}

void retime_note_switch(struct mirror *m)
{
    struct found f = {.place = {m->state_fd, MIRROR_SCRUBBED}};

    if (is_return(m) && set_current_time(&f))
        set_time(&f, next_second_ns(get_time_ns(&f)));
}
