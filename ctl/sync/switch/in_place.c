/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the change with the index N displaces is saved/N. The presence of saved/N and build/PATH shows how far a change has come, so a revert
 * needs no record of its own. It needs free space only if the state directory is on another file system, where each move is a copy.
 */
#include "ctl/sync/switch/switch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/sync/prepare/changes.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/state/rewind.h"
#include "ctl/sync/switch/retime.h"

#define SAVED "saved"
#define SAVING SAVED "/rights"

struct site {
    const struct local_change *change;
    const struct loop_yield *yield;
    int state_fd;
    int dir_fd; /* the parent of the change's path in DIR */
    const char *name;
    struct buf saved, built; /* relative to the state directory; for CHANGE_RESTORE, `built` is the original */
};

static void name_saved(size_t index, struct buf *out)
{
    buf_clear(out);
    buf_printf(out, SAVED "/%zu", index);
}

/* Builds the name of a displaced entry below original/, without its number. A file that is in the way of a directory diverts it. */
static void name_original(struct mirror *m, const char *path, struct buf *out)
{
    buf_clear(out);
    buf_append_text(out, MIRROR_ORIGINAL);
    for (struct slice rest = slice_of_text(path); rest.len;) {
        struct stat s;
        while (fstatat(m->state_fd, buf_text(out), &s, AT_SYMLINK_NOFOLLOW) == 0 && !S_ISDIR(s.st_mode))
            buf_append_text(out, ".d");
        buf_append_byte(out, '/');
        buf_append_slice(out, slice_cut_at(&rest, '/'));
    }
}

static void name_kept(struct mirror *m, const struct local_change *c, struct buf *out)
{
    CLEANUP(buf_fini) struct buf name = {0};

    name_original(m, c->path, &name);
    mirror_number_name(buf_text(&name), c->original, out);
}

/* ---- one change ---- */

static bool move_over(const struct site *s, const char *from)
{
    return walk_move((struct place){s->state_fd, from}, (struct place){s->dir_fd, s->name}, s->yield);
}

static bool move_in(const struct site *s, const char *from)
{
    if (renameat2(s->state_fd, from, s->dir_fd, s->name, RENAME_NOREPLACE) == 0)
        return true;
    if (errno != EINVAL && errno != EXDEV) /* NFS lacks the flag */
        return false;
    if (!walk_exists(s->dir_fd, s->name))
        return move_over(s, from);
    errno = EEXIST;
    return false;
}

static bool move_out(const struct site *s, const char *to)
{
    return walk_move((struct place){s->dir_fd, s->name}, (struct place){s->state_fd, to}, s->yield) || errno == ENOENT;
}

/* Where the file can be neither linked nor copied, it is absent until its successor arrives. */
static bool save_file(const struct site *s, const char *to)
{
    if (linkat(s->dir_fd, s->name, s->state_fd, to, 0) == 0)
        return true;
    if (errno == EXDEV)
        return walk_copy_file((struct place){s->dir_fd, s->name}, (struct place){s->state_fd, to}, s->yield);
    return errno != ENOSPC && errno != EDQUOT && move_out(s, to);
}

/* A move that copies can be interrupted before it removes its source. */
static bool has_arrived(const struct site *s, const char *from)
{
    struct stat source, copy;

    return fstatat(s->state_fd, from, &source, AT_SYMLINK_NOFOLLOW) < 0 ||
           (fstatat(s->dir_fd, s->name, &copy, AT_SYMLINK_NOFOLLOW) == 0 && copy.st_mode == source.st_mode &&
            copy.st_size == source.st_size && file_identity_of(&copy).mtime_ns == file_identity_of(&source).mtime_ns);
}

/* The owner comes from a directory that this process has found, so a refusal means that it has no need to change. */
static void restore_access(struct site *s)
{
    CLEANUP(close_cleanup) int fd = walk_open_dir(s->dir_fd, s->name);

    if (fd < 0)
        return;
    rights_copy((struct place){s->state_fd, buf_text(&s->saved)}, (struct place){fd, ""});
    if (fchown(fd, s->change->old.uid, s->change->old.gid) == 0 || errno == EPERM)
        fchmod(fd, s->change->old.mode & ALLPERMS);
}

/* A change of the mode can change the ACL too. An empty directory keeps that for a revert. */
static bool save_rights(const struct site *s, const char *to)
{
    return mkdirat(s->state_fd, SAVING, S_IRWXU) == 0 &&
           (rights_copy((struct place){s->dir_fd, s->name}, (struct place){s->state_fd, SAVING}) || rights_are_refused()) &&
           renameat(s->state_fd, SAVING, s->state_fd, to) == 0;
}

static bool copy_access(struct site *s, int dir_fd, const char *name)
{
    CLEANUP(close_cleanup) int fd = walk_open_dir(dir_fd, name);

    return fd >= 0 && rights_clone((struct place){s->state_fd, buf_text(&s->built)}, (struct place){fd, "."});
}

static bool stop_at_entry(void *arg, int dir_fd, const char *name)
{
    (void)arg;
    (void)dir_fd;
    (void)name;
    return false;
}

static bool apply(struct site *s)
{
    const char *saved = buf_text(&s->saved), *built = buf_text(&s->built);

    switch (s->change->kind) {
    case CHANGE_ADD:
        return move_in(s, built);
    case CHANGE_RESTORE: /* It stays in original/ if a directory with foreign entries has its name. */
        return move_in(s, built) || errno == EEXIST;
    case CHANGE_REPLACE:
        return save_file(s, saved) && move_over(s, built);
    case CHANGE_RMDIR: /* It stays if it has foreign entries. */
        return !walk_each(s->dir_fd, s->name, stop_at_entry, NULL) || move_out(s, saved);
    case CHANGE_REMOVE:
        return move_out(s, saved);
    case CHANGE_MKDIR:
        return mkdirat(s->state_fd, saved, S_IRWXU) == 0 && copy_access(s, s->state_fd, saved) && move_in(s, saved);
    default:
        return save_rights(s, saved) && copy_access(s, s->dir_fd, s->name);
    }
}

static bool undo(struct site *s)
{
    const char *saved = buf_text(&s->saved), *built = buf_text(&s->built);
    struct stat found;

    unlinkat(s->dir_fd, WALK_HIDDEN_SUFFIX, 0); /* of an interrupted copy */
    switch (s->change->kind) {
    case CHANGE_ADD:
        return !has_arrived(s, built) || move_out(s, built);
    case CHANGE_RESTORE:
        if (!walk_exists(s->state_fd, built))
            return move_out(s, built);
        return walk_unlink_duplicate((struct place){s->dir_fd, s->name}, (struct place){s->state_fd, built});
    case CHANGE_MKDIR: /* It stays if it has foreign entries. */
        unlinkat(s->dir_fd, s->name, AT_REMOVEDIR);
        return true;
    case CHANGE_CHMOD:
        restore_access(s); /* fails if the change did */
        return true;
    default:
        if (fstatat(s->state_fd, saved, &found, AT_SYMLINK_NOFOLLOW) < 0)
            return errno == ENOENT;
        return move_over(s, saved);
    }
}

/* ---- all changes ---- */

static enum status fail_change(struct mirror *m, const struct local_change *c, struct error *ret_error)
{
    const char *advice = "";

    if (errno == EBUSY)
        advice =
            "; it is a mount point, so mount the directory that contains it instead, or sync to another file and copy that in --reload";
    else if (errno == EEXIST)
        advice = "; something that sync did not create is in the way, so move that away";
    return error_set(ret_error, ST_IO, "cannot replace %s/%.300s: %s%s", mirror_dir(m), c->path, strerror(errno), advice);
}

static void site_fini(struct site *s)
{
    walk_close(s->dir_fd);
    buf_fini(&s->saved);
    buf_fini(&s->built);
}

static enum status run_change(struct mirror *m, int root_fd, size_t index, bool is_revert, struct error *ret_error)
{
    CLEANUP(site_fini) struct site s = {.change = &m->next.changes[index], .yield = &m->yield, .state_fd = m->state_fd, .dir_fd = -1};

    name_saved(index, &s.saved);
    if (s.change->kind == CHANGE_RESTORE)
        name_kept(m, s.change, &s.built);
    else
        buf_printf(&s.built, MIRROR_BUILD "/%s", s.change->path);
    if (root_fd >= 0)
        s.dir_fd = walk_open_parent(root_fd, s.change->path, &s.name);
    if (s.dir_fd < 0 && is_revert && (root_fd < 0 || errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == EACCES))
        return ST_OK; /* the switch did not get as far as this directory */
    if (s.dir_fd < 0 || !(is_revert ? undo(&s) : apply(&s)) || (m->next.change_count <= WALK_FSYNCS_MAX && fsync(s.dir_fd) < 0))
        return fail_change(m, s.change, ret_error);
    return ST_OK;
}

static int open_root(struct mirror *m)
{
    return walk_open_dir(AT_FDCWD, buf_text(m->next.layout == LAYOUT_FILE ? &m->parent : &m->path));
}

/* A revert goes on after a failure, to restore as much as it can. */
static enum status run_changes(struct mirror *m, bool is_revert, struct error *ret_error)
{
    size_t count = m->next.change_count;
    CLEANUP(close_cleanup) int root_fd = open_root(m);
    bool has_failed = false;

    for (size_t n = 0; n < count; n++, loop_yield_if_due(&m->yield)) {
        if (is_revert)
            has_failed |= run_change(m, root_fd, count - 1 - n, true, ret_error) != ST_OK;
        else
            RETURN_IF_ERROR(run_change(m, root_fd, n, false, ret_error));
    }
    if (has_failed)
        return ST_IO;
    if (count > WALK_FSYNCS_MAX && root_fd >= 0 && !walk_syncfs(root_fd, &m->yield))
        return mirror_fail(m, "flush", "", ret_error);
    return ST_OK;
}

static enum status create_parents(struct mirror *m, const char *name, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf dir = {0};

    for (const char *slash = strchr(name + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
        buf_clear(&dir);
        buf_append(&dir, name, (size_t)(slash - name));
        if (mkdirat(m->state_fd, buf_text(&dir), S_IRWXU) < 0 && errno != EEXIST)
            return mirror_fail(m, "create", buf_text(&dir), ret_error);
    }
    return ST_OK;
}

/* Moves a file that was displaced to its path below original/. */
static enum status keep_original(struct mirror *m, const char *saved, const struct local_change *c, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf to = {0};

    name_kept(m, c, &to);
    RETURN_IF_ERROR(create_parents(m, buf_text(&to), ret_error));
    return mirror_keep(m, saved, buf_text(&to), ret_error);
}

/* The next phase relies on the moves to and from original/. btrfs can save a later rename without them. */
static enum status flush_originals(struct mirror *m, struct error *ret_error)
{
    for (size_t i = 0; i < m->next.change_count; i++)
        if (m->next.changes[i].is_foreign)
            return walk_syncfs(m->state_fd, &m->yield) ? ST_OK : mirror_fail(m, "flush", MIRROR_ORIGINAL, ret_error);
    return ST_OK;
}

static enum status keep_originals(struct mirror *m, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf saved = {0};

    for (size_t i = 0; i < m->next.change_count; i++) {
        name_saved(i, &saved);
        if (m->next.changes[i].is_foreign && walk_exists(m->state_fd, buf_text(&saved)))
            RETURN_IF_ERROR(keep_original(m, buf_text(&saved), &m->next.changes[i], ret_error));
    }
    return flush_originals(m, ret_error);
}

enum status in_place_commit(struct mirror *m, struct error *ret_error)
{
    enum status st = keep_originals(m, ret_error);

    rewind_note_tree(m, MIRROR_DISPLACED);
    RETURN_IF_ERROR(st);
    if (walk_exists(m->state_fd, SAVED))
        RETURN_IF_ERROR(rewind_exists(m) ? mirror_discard(m, SAVED, ret_error) : mirror_replace(m, SAVED, MIRROR_DISPLACED, ret_error));
    return mirror_discard(m, MIRROR_BUILD, ret_error);
}

/* The revert looks for the originals in saved/, and moves the added files to build/. */
enum status in_place_uncommit(struct mirror *m, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf saved = {0}, name = {0};

    RETURN_IF_ERROR(rewind_uncommit(m, SAVED, ret_error));
    for (size_t i = 0; i < m->next.change_count; i++, loop_yield_if_due(&m->yield)) {
        const struct local_change *c = &m->next.changes[i];
        name_saved(i, &saved);
        buf_clear(&name);
        buf_printf(&name, MIRROR_BUILD "/%s", c->path);
        if (c->kind == CHANGE_ADD)
            RETURN_IF_ERROR(create_parents(m, buf_text(&name), ret_error));
        if (!c->is_foreign)
            continue;
        name_kept(m, c, &name);
        if (renameat(m->state_fd, buf_text(&name), m->state_fd, buf_text(&saved)) < 0 && errno != ENOENT)
            return mirror_fail(m, "rename", buf_text(&name), ret_error);
    }
    return flush_originals(m, ret_error);
}

static void retime_originals(struct mirror *m)
{
    CLEANUP(buf_fini) struct buf name = {0};
    struct retime r;

    retime_begin(&r, m, &m->next);
    for (const struct local_change *c = m->next.changes; c < m->next.changes + m->next.change_count; c++) {
        if (c->kind != CHANGE_RESTORE)
            continue;
        name_kept(m, c, &name);
        retime_entry(&r, buf_text(&name), c->path);
    }
    retime_end(&r);
}

static void retime_saved(struct mirror *m)
{
    CLEANUP(buf_fini) struct buf name = {0};
    struct retime r;

    retime_begin(&r, m, &m->current);
    for (size_t i = 0; i < m->next.change_count; i++) {
        name_saved(i, &name);
        retime_entry(&r, buf_text(&name), m->next.changes[i].path);
    }
    retime_end(&r);
}

/* Returns whether the next step takes a file of sync out of DIR at the path of this change. */
static bool displaces_own_file(struct mirror *m, size_t index)
{
    const struct local_change *c = &m->next.changes[index];
    CLEANUP(buf_fini) struct buf saved = {0}, built = {0};

    if (m->machine.phase == PHASE_SWITCHING)
        return !c->is_foreign && (c->kind == CHANGE_REPLACE || c->kind == CHANGE_REMOVE);
    if (c->kind != CHANGE_ADD && c->kind != CHANGE_REPLACE)
        return false;
    if (m->machine.phase == PHASE_REWINDING)
        return true;
    name_saved(index, &saved);
    buf_printf(&built, MIRROR_BUILD "/%s", c->path);
    return !walk_exists(m->state_fd, buf_text(&built)) && (c->kind == CHANGE_ADD || walk_exists(m->state_fd, buf_text(&saved)));
}

void in_place_keep_edits(struct mirror *m)
{
    CLEANUP(close_cleanup) int root_fd = open_root(m);
    struct edit_keeper k = {.mirror = m};

    for (size_t i = 0; i < m->next.change_count; i++)
        if (displaces_own_file(m, i))
            kept_edits_add(&k, root_fd, m->next.changes[i].path);
    kept_edits_end(&k);
}

enum status in_place_switch(struct mirror *m, struct error *ret_error)
{
    retime_originals(m);
    in_place_keep_edits(m);
    RETURN_IF_ERROR(run_changes(m, false, ret_error));
    mirror_hide_leftovers(m, true); /* what remains in build/ was copied for the check */
    return ST_OK;
}

enum status in_place_revert(struct mirror *m, struct error *ret_error)
{
    retime_saved(m);
    if (!m->is_rewinding)
        in_place_keep_edits(m);
    RETURN_IF_ERROR(run_changes(m, true, ret_error));
    return keep_originals(m, ret_error); /* those whose directory has been removed meanwhile */
}

/* ---- preparing ---- */

/* A file in a state directory could make that sync rename files outside its DIR. */
static const char *find_state_name(const struct manifest *plan)
{
    for (size_t i = 1; plan->layout != LAYOUT_FILE && i < plan->count; i++) {
        const char *path = plan->entries[i].path, *slash = strrchr(path, '/');
        if (mirror_is_state_name(slash ? slash + 1 : path))
            return path;
    }
    return NULL;
}

static enum status refuse_conflicts(struct mirror *m, const struct manifest *plan, const struct local_change *foreign,
                                    struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0}, prefix = {0}, manifest = {0};
    const char *reserved = find_state_name(plan);

    if (reserved)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%.300s has the name of a state directory of raftctl sync; publish the tree without it", reserved);
    if (mirror_find_claim(m, plan, &path, &prefix, &manifest))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s/%.300s belongs to the raftctl sync of %.200s; rename it in one of the two. If that sync is retired, run "
                         "raftctl sync --uninstall NAME or, if it has no unit, delete %s; then pass --force",
                         mirror_dir(m), buf_text(&path), buf_text(&prefix), buf_text(&manifest));
    if (foreign && !m->options.is_forced)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "%s/%.300s was not created by raftctl sync; move it away, rename the published one, or pass --force to replace it",
                         mirror_dir(m), foreign->path);
    return ST_OK;
}

/* Chooses where each displaced entry will be kept, and drops the restoration of an original that the operator has removed. */
static void plan_originals(struct mirror *m, struct manifest *plan)
{
    CLEANUP(buf_fini) struct buf name = {0}, sibling = {0};
    size_t count = 0;

    for (size_t i = 0; i < plan->change_count; i++) {
        struct local_change *c = &plan->changes[i];
        struct manifest_entry *e = c->is_foreign ? manifest_find(plan, c->path) : NULL;
        if (e) {
            name_original(m, c->path, &name);
            do { /* that entry may displace one too */
                c->original = mirror_find_unused(m, buf_text(&name), c->original + 1);
                mirror_number_name(c->path, c->original, &sibling);
            } while (c->original > 1 && manifest_find(plan, buf_text(&sibling)));
        }
        if (e && !(S_ISDIR(c->old.mode) && manifest_find(&m->current, c->path))) /* not a directory of sync's with foreign entries */
            e->original = c->original;
        if (c->kind == CHANGE_RESTORE)
            name_kept(m, c, &name);
        if (c->kind != CHANGE_RESTORE || walk_exists(m->state_fd, buf_text(&name)))
            plan->changes[count++] = *c;
    }
    plan->change_count = count;
}

enum status in_place_prepare(struct mirror *m, struct manifest *plan, struct error *ret_error)
{
    const struct local_change *foreign = changes_plan(&m->current, plan, m->options.is_forced);

    RETURN_IF_ERROR(refuse_conflicts(m, plan, foreign, ret_error));
    plan_originals(m, plan);
    if (unlinkat(m->state_fd, SAVED, AT_REMOVEDIR) < 0)
        RETURN_IF_ERROR(mirror_discard(m, SAVED, ret_error));
    return mkdirat(m->state_fd, SAVED, S_IRWXU) < 0 ? mirror_fail(m, "create", SAVED, ret_error) : ST_OK;
}
