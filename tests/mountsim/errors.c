/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/errors.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/mountsim/exceptions.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/others.h"

#define FIRST_WRITE_NS NS_PER_S
#define SLOW_LINK_NS NS_PER_S /* half of the shortest timeout, and of a lock's wait */

static bool is_forbidden;

void errors_forbid(bool forbids)
{
    is_forbidden = forbids;
}

/* ---- outages and waits ---- */

static bool has_link_trouble(int64_t since_ns)
{
    return link_has_failed_since(since_ns - RECONNECT_NS) || link_delay_since_ns(since_ns) >= SLOW_LINK_NS;
}

static bool accept_if_link_failed(enum exception e, enum path p, int64_t since_ns)
{
    return has_link_trouble(since_ns) && exception_accept(e, p, "the link has been down or slow, or has led to a lagging replica");
}

static bool was_locked_at_backup(void)
{
    for (const struct writing *w = NULL; (w = journal_next(w, 0));)
        if (w->kind == WRITING_LOCK && w->begun.rev <= history_backup_rev() && w->ended_rev >= history_backup_rev())
            return true;
    return false;
}

static bool has_waited_for_holder(const struct writing *lock)
{
    if (history_restore_rev() && was_locked_at_backup())
        return exception_accept(EXCEPTION_LOCK_WAIT, lock->path, "the restore has brought back the key of a lock");
    if (others_have_locked_since(lock->begun.ns))
        return exception_accept(EXCEPTION_LOCK_WAIT, lock->path, "another machine has held a lock");
    for (const struct writing *w = NULL; (w = journal_next(w, lock->begun.ns));) {
        if (w != lock && w->kind == WRITING_LOCK)
            return exception_accept(EXCEPTION_LOCK_WAIT, lock->path, "%d has held or requested a lock", w->pid);
        if (w != lock && w->ended_ns == INT64_MAX && w->begun.ns < world.now_ns - SLOW_LINK_NS) /* known-faults.md */
            return exception_accept(EXCEPTION_LOCK_WAIT, lock->path, "a slow call of %d delays the invalidations", w->pid);
    }
    return accept_if_link_failed(EXCEPTION_LOCK_WAIT, lock->path, lock->begun.ns);
}

/* An exchange needs two stored files. */
static bool has_uncommitted_target(const struct writing *rename)
{
    for (const struct writing *w = NULL; rename->exchanges && (w = journal_next(w, rename->begun.ns));)
        if (w->path == rename->path && writing_may_create(w))
            return exception_accept(EXCEPTION_BUSY_RENAME, rename->path, "%d has yet to commit its creation", w->pid);
    return false;
}

static bool has_waited_for_writer(const struct writing *rename)
{
    if (rename->kind != WRITING_RENAME || !path_rows[rename->path].is_dir || !has_link_trouble(rename->begun.ns))
        return false;
    for (const struct writing *w = NULL; (w = journal_next(w, rename->begun.ns));)
        if (w != rename && w->paths & rename->paths)
            return exception_accept(EXCEPTION_BUSY_RENAME, rename->path, "%d has been changing /%s over a failing link", w->pid,
                                    path_rows[w->path].path);
    return false;
}

/* ---- ESTALE ---- */

static bool has_stale_directory(enum path p, struct moment begun)
{
    enum path dir = path_rows[p].is_dir ? p : path_rows[p].parent;
    const struct writing *rename = journal_find_rename(dir, begun.ns);
    int64_t rev;

    if (history_count_replacements(dir, begun.arrived_rev, &rev))
        return exception_accept(EXCEPTION_STALE_DIRECTORY, dir, "revision %d has removed or replaced it", (int)rev);
    return rename && rename->path != p && rename->ended_rev > begun.rev &&
           exception_accept(EXCEPTION_STALE_DIRECTORY, dir, "%d has renamed it", rename->pid);
}

/* The writers of a new file share the mode that the first one has chosen. */
static bool has_private_creator(const struct writing *writer)
{
    for (const struct writing *w = NULL; (w = journal_next(w, writer->begun.ns));)
        if (w->path == writer->path && w->has_created && !(w->mode & S_IROTH))
            return true;
    return false;
}

/* Returns the version that more users can read than the file that `w` may have opened, if another file has taken the name. */
static const struct version *find_wider_file(const struct writing *w, enum path p)
{
    const struct version *end;
    bool was_private = has_private_creator(w);
    int64_t rev;

    if (!was_private && !history_count_replacements(p, w->begun.arrived_rev, &rev))
        return NULL;
    for (const struct version *v = history_since(p, w->begun.arrived_rev, &end); v < end; v++) {
        if (was_private && v->facts.mode & S_IROTH)
            return v;
        was_private |= v->facts.exists && !(v->facts.mode & S_IROTH);
    }
    return NULL;
}

/* A first write goes on to the file that has replaced its own, unless that has a wider mode or the write is late (raftfs(8), WRITING). */
static bool has_lost_open_file(const struct writing *w, enum path p)
{
    const struct version *wider = find_wider_file(w, p);
    int64_t rev;

    if (wider)
        return exception_accept(EXCEPTION_STALE_FILE, p, "another file has its name, and a wider mode in revision %d", (int)wider->rev);
    return world.now_ns - w->begun.ns > FIRST_WRITE_NS && history_count_replacements(p, w->begun.arrived_rev, &rev) &&
           exception_accept(EXCEPTION_STALE_FILE, p, "revision %d has replaced it, and the write took over a second", (int)rev);
}

/*
 * The cause is a change that had not arrived when the call began. The kernel repeats a call on a path once, so that needs two replacements
 * of its file. writer: the call, if it has failed through a descriptor; otherwise NULL.
 */
static bool is_stale(enum path p, struct moment begun, const struct writing *writer)
{
    uint32_t paths = journal_follow_renames(p, begun.ns);
    unsigned count = 0;
    int64_t rev = 0;

    if (history_restore_rev() > begun.arrived_rev)
        return exception_accept(EXCEPTION_STALE_STORE, p, "revision %d is a restore", (int)history_restore_rev());
    for (enum path q = 0; q < PATH_COUNT; q++) {
        if (!(paths & path_bit(q)))
            continue;
        if (has_stale_directory(q, begun) || (writer && has_lost_open_file(writer, q)))
            return true;
        count += history_count_replacements(q, begun.arrived_rev, &rev);
    }
    return !writer && count >= 2 &&
           exception_accept(EXCEPTION_STALE_FILE, p, "it was replaced %u times, as by revision %d", count, (int)rev);
}

/* ---- errors that are answers ---- */

static bool is_being_created(uint32_t paths, const struct writing *call)
{
    for (const struct writing *w = NULL; (w = journal_next(w, call->begun.ns));)
        if (w != call && writing_opens(w) && journal_follow_renames(w->path, w->begun.ns) & paths)
            return exception_accept(EXCEPTION_UNCOMMITTED, w->path, "%d is writing it", w->pid);
    return false;
}

static bool has_lacked(enum path p, struct moment begun)
{
    uint32_t paths = journal_follow_renames(p, begun.ns);

    for (enum path q = 0; q < PATH_COUNT; q++)
        if (paths & path_bit(q) && history_had_existence(q, false, begun.arrived_rev))
            return true;
    return false;
}

static bool has_lacked_a_name(const struct writing *w)
{
    if (w->kind == WRITING_RENAME)
        return has_lacked(w->source, w->begun) || has_lacked(w->exchanges ? w->path : path_rows[w->path].parent, w->begun);
    if (w->kind == WRITING_CHMOD || w->kind == WRITING_REMOVE)
        return has_lacked(w->path, w->begun);
    return has_lacked(path_rows[w->path].parent, w->begun);
}

static bool has_had_one_of(uint32_t paths, const struct writing *w)
{
    for (enum path p = 0; p < PATH_COUNT; p++)
        if (paths & path_bit(p) && history_had_existence(p, true, w->begun.arrived_rev))
            return true;
    return is_being_created(paths, w);
}

/* ---- calls ---- */

static bool has_cause(enum path p, struct moment begun, const struct writing *writer, int error)
{
    if (error == ETIMEDOUT || error == EHOSTUNREACH)
        return accept_if_link_failed(EXCEPTION_OUTAGE, p, begun.ns);
    return error == ESTALE && is_stale(p, begun, writer);
}

void errors_judge(const char *call, enum path p, struct moment begun, int error)
{
    world.totals.failed_calls++;
    if (is_forbidden || !has_cause(p, begun, NULL, error))
        world_alarm("error: the %s of /%s failed with %s without a cause", call, path_rows[p].path, strerrorname_np(error));
}

static bool has_writing_cause(const struct writing *w, const struct writing *lock, int error)
{
    switch (error) {
    case ENOENT:
        return has_lacked_a_name(w);
    case EEXIST:
        return (w->kind == WRITING_CREATE || w->kind == WRITING_MAKE) && has_had_one_of(w->paths, w);
    case ENOTEMPTY:
        return has_had_one_of(path_children(w->path), w);
    case EINTR:
        return w->kind == WRITING_LOCK && has_waited_for_holder(w);
    case EBUSY:
        return has_waited_for_writer(w) || has_uncommitted_target(w);
    case ENOLCK:
        return lock && accept_if_link_failed(EXCEPTION_LOST_LOCK, w->path, lock->begun.ns);
    default:
        world.totals.failed_calls++;
        if (has_cause(w->path, w->begun, w->is_open ? w : NULL, error))
            return true;
        return w->kind == WRITING_RENAME && has_cause(w->source, w->begun, NULL, error);
    }
}

void errors_judge_writing(const struct writing *w, const struct writing *lock, int error)
{
    static const char *const names[] = {"overwrite", "append", "creation", "creation", "chmod", "removal", "rename", "lock"};

    if (error && !has_writing_cause(w, lock, error))
        world_alarm("error: the %s of /%s failed with %s without a cause", names[w->kind], path_rows[w->path].path, strerrorname_np(error));
}
