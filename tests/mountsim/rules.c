/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/rules.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "fsd/fs.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/offline/offline_tree.h"
#include "tests/mountsim/device.h"
#include "tests/mountsim/errors.h"
#include "tests/mountsim/exceptions.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/store.h"
#include "tests/mountsim/times.h"

#define SHOWN_VERSIONS 8u

static struct {
    int64_t shown_revs[PATH_COUNT][QUESTION_COUNT], written_revs[PATH_COUNT];
    int64_t settled_revs[PATH_COUNT][QUESTION_COUNT]; /* like shown_revs, of the answers that is_settled() accepts */
    int64_t chmod_revs[PATH_COUNT];                   /* like written_revs, of chmod alone */
    int64_t late_revs[PATH_COUNT];                    /* the last local write went on to another client's file of this revision or later */
    int64_t changed_revs[PATH_COUNT];                 /* when the last local change ended, even one that left the facts as they were */
    int64_t renamed_revs[PATH_COUNT];                 /* when the last rename ended, with any result */
    int kept_open[PATH_COUNT];
    uint64_t listings_begun[PATH_COUNT], listings_ended[PATH_COUNT];
    bool expects_convergence;
} all;

static const char *const question_names[] = {"stat", "read", "listing"};

void rules_on_mount(void)
{
    memset(all.shown_revs, 0, sizeof all.shown_revs);
    memset(all.written_revs, 0, sizeof all.written_revs);
    memset(all.settled_revs, 0, sizeof all.settled_revs);
    memset(all.chmod_revs, 0, sizeof all.chmod_revs);
    journal_on_mount();
    times_on_mount();
}

void rules_expect_convergence(bool expects)
{
    all.expects_convergence = expects;
    errors_forbid(expects);
}

/* ---- versions ---- */

static int64_t later_of(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static bool fits(const struct reading *r, int error, struct facts answer, struct facts f)
{
    if (error == ENOENT || !f.exists)
        return error == ENOENT && !f.exists;
    if (error == EACCES)
        return r->question != QUESTION_STAT && !(f.mode & S_IROTH);
    if (r->question == QUESTION_LIST)
        return f.children == answer.children;
    if (r->question == QUESTION_STAT)
        return f.mode == answer.mode && f.size == answer.size;
    return f.size == answer.size && f.checksum == answer.checksum;
}

/* Returns the oldest version that fits the answer and was current at the floor or later, or NULL. */
static const struct version *find_version(const struct reading *r, enum path p, int64_t floor_rev, int error, struct facts answer)
{
    const struct version *end;

    for (const struct version *v = history_since(p, floor_rev, &end); v < end; v++)
        if (fits(r, error, answer, v->facts))
            return v;
    return NULL;
}

/* The mount learns of a write without a response as of another client's. */
static bool may_be_of_failed_call(enum path p, const struct version *v)
{
    for (const struct writing *w = NULL; (w = journal_next(w, 0));)
        if (w->paths & path_bit(p) && w->begun.rev < v->rev && (w->error == ETIMEDOUT || w->ended_rev >= v->rev))
            return w->error == ETIMEDOUT;
    return false;
}

/* Returns the first change of the path after `from_rev` and up to `to_rev` that the mount learns of by its event, or NULL. */
static const struct version *find_foreign_change(enum path p, int64_t from_rev, int64_t to_rev)
{
    const struct version *end;

    for (const struct version *v = history_since(p, from_rev, &end) + 1; v < end && v->rev <= to_rev; v++)
        if (!v->is_by_mount || may_be_of_failed_call(p, v))
            return v;
    return NULL;
}

static bool was_public(const struct reading *r, struct facts answer)
{
    for (enum path p = 0; p <= PATH_LOCK; p++) {
        size_t count;
        const struct version *versions = history_versions(p, &count);

        for (size_t at = count; at-- > 0;)
            if (versions[at].facts.mode & S_IROTH && fits(r, 0, answer, versions[at].facts))
                return true;
    }
    return false;
}

_Noreturn static void object(const char *rule, const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    CLEANUP(buf_fini) struct buf text = {0};
    size_t count;
    const struct version *versions = history_versions(r->path, &count);

    for (size_t at = count > SHOWN_VERSIONS ? count - SHOWN_VERSIONS : 0; at < count; at++)
        buf_printf(&text, "    revision %d: mode %o, size %u, names %x\n", (int)versions[at].rev, versions[at].facts.mode,
                   versions[at].facts.size, versions[at].facts.children);
    world_alarm("the last versions of /%s:\n%s%s: the %s of /%s gave %s (mode %o, size %u, names %x), with revision %d as its floor",
                path_rows[r->path].path, buf_text(&text), rule, question_names[r->question], path_rows[r->path].path,
                error ? strerrorname_np(error) : "an answer", answer.mode, answer.size, answer.children, (int)floor_rev);
}

/* ---- exceptions ---- */

/* Returns whether a call on the path can meet the file of `w`. A local rename takes an open file along. */
static bool meets(const struct reading *r, enum path p, const struct writing *w)
{
    return journal_follow_renames(w->path, w->begun.ns < r->begun.ns ? w->begun.ns : r->begun.ns) & path_bit(p);
}

static bool meets_open_file(const struct reading *r, enum path p, const struct writing *w)
{
    return writing_opens(w) && meets(r, p, w);
}

static const struct writing *find_creator(const struct reading *r, enum path p)
{
    for (const struct writing *w = NULL; (w = journal_next(w, r->begun.ns));)
        if (meets_open_file(r, p, w) && writing_may_create(w))
            return w;
    return NULL;
}

/* Returns whether the file of `w` has had that size during the call. */
static bool had_size(const struct writing *w, uint32_t size)
{
    const struct version *end;

    for (const struct version *v = history_since(w->path, w->begun.arrived_rev, &end); v < end; v++)
        if (v->facts.exists && v->facts.size == size)
            return true;
    return false;
}

/* An uncommitted file has the mode that a local program has chosen, or that of the file which its open has found. */
static bool has_writer_mode(const struct reading *r, const struct writing *writer, mode_t mode)
{
    const struct version *end;

    for (const struct writing *w = NULL; (w = journal_next(w, writer->begun.ns));) {
        bool chooses_mode = w->kind == WRITING_CHMOD || writing_may_create(w);

        if (chooses_mode && w->mode == mode && meets(r, r->path, w))
            return true;
    }
    for (const struct version *v = history_since(writer->path, writer->begun.arrived_rev, &end); v < end; v++)
        if (v->facts.mode == mode && (!writer->has_created || !v->is_by_mount))
            return true;
    return false;
}

/* A new file is empty until its commit. An existing one keeps its content, but stat(2) can have the size of a write in progress. */
static bool shows_write(const struct reading *r, const struct writing *w, int error, struct facts answer)
{
    if (error)
        return error == EACCES && r->question == QUESTION_READ && writing_may_create(w) && !(w->mode & S_IROTH);
    if (r->question == QUESTION_STAT && !has_writer_mode(r, w, answer.mode))
        return false;
    if (!answer.size)
        return writing_may_create(w);
    if (r->question != QUESTION_STAT)
        return false;
    if (w->kind == WRITING_APPEND)
        return had_size(w, answer.size - w->size);
    return answer.size == w->size || (w->has_created && answer.mode == w->mode && had_size(w, answer.size)); /* another client came first */
}

/* Returns the local writer whose uncommitted file has that answer, or NULL. */
static const struct writing *find_uncommitted(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    uint32_t created = 0;

    if (!path_rows[r->path].is_dir) {
        for (const struct writing *w = NULL; (w = journal_next(w, r->begun.ns));)
            if (meets_open_file(r, r->path, w) && shows_write(r, w, error, answer))
                return w;
        return NULL;
    }
    for (enum path p = 0; p < PATH_COUNT; p++)
        if (answer.children & path_bit(p) && find_creator(r, p))
            created |= path_bit(p);
    for (uint32_t lacking = created; lacking; lacking = (lacking - 1) & created)
        if (find_version(r, r->path, floor_rev, error, (struct facts){.children = answer.children & ~lacking}))
            return find_creator(r, (enum path)__builtin_ctz(lacking));
    return NULL;
}

static bool is_uncommitted(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    const struct writing *w = find_uncommitted(r, error, answer, floor_rev);

    return w &&
           exception_accept(EXCEPTION_UNCOMMITTED, r->path, "%d has /%s open, to write %u bytes", w->pid, path_rows[w->path].path, w->size);
}

/* As on a disk, a directory that is removed after its open lists nothing. */
static bool is_of_removed_directory(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    int64_t rev;

    if (r->question != QUESTION_LIST || error || answer.children || !history_count_replacements(r->path, floor_rev, &rev))
        return false;
    return exception_accept(EXCEPTION_REMOVED_DIRECTORY, r->path, "revision %d has removed it", (int)rev);
}

/* Returns the local creation of the name that is ahead of the watch, or NULL. */
static const struct writing *find_early_creation(const struct reading *r, enum path p)
{
    for (const struct writing *w = NULL; (w = journal_next(w, 0));)
        if (w->path == p && w->has_created && w->ended_rev > r->begun.arrived_rev)
            return w;
    return NULL;
}

/* A listing that was on its way during a local creation gets that name, and lacks the changes of other clients in between. */
static bool has_own_name(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    for (enum path p = 0; p < PATH_COUNT; p++) {
        const struct writing *w = answer.children & path_bit(p) ? find_early_creation(r, p) : NULL;

        if (w && find_version(r, r->path, floor_rev, error, (struct facts){.children = answer.children & ~path_bit(p)}))
            return exception_accept(EXCEPTION_OWN_NAME, r->path, "%d has created /%s, whose event has not arrived", w->pid,
                                    path_rows[p].path);
    }
    return false;
}

/* The deletion of a directory's attributes may be half of its removal, so the mount waits for the store before it widens the mode. */
static bool keeps_private_mode(const struct reading *r, enum path dir)
{
    int64_t rev;

    if (!history_had_access(dir, S_IXOTH, false, 0) || !history_count_replacements(dir, r->begun.arrived_rev, &rev))
        return false;
    return exception_accept(EXCEPTION_REMOVED_DIRECTORY, dir, "it was private once, and revision %d has removed it", (int)rev);
}

static bool has_mode_of_removed_directory(const struct reading *r, int error, struct facts answer)
{
    enum path dir = path_rows[r->path].is_dir ? r->path : path_rows[r->path].parent;

    if (dir == r->path && r->question == QUESTION_STAT)
        return !error && !(answer.mode & S_IXOTH) && keeps_private_mode(r, dir);
    return error == EACCES && keeps_private_mode(r, dir);
}

static bool may_be_offline(const struct reading *r)
{
    return world.plan.has_keep && link_has_failed_since(r->begun.ns - RECONNECT_NS);
}

/* The offline cache's listing also has the names that the mount has shown or written since. Each name must be true by itself. */
static bool is_offline_listing(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    if (error || r->question != QUESTION_LIST || !may_be_offline(r))
        return false;
    for (enum path p = 0; p < PATH_COUNT; p++) {
        bool is_listed = answer.children & path_bit(p);

        if (path_rows[p].parent == r->path && !history_had_existence(p, is_listed, floor_rev) && !(is_listed && find_creator(r, p)))
            return false;
    }
    return exception_accept(EXCEPTION_OFFLINE_LISTING, r->path, "the link has failed, and each name was true at revision %d or later",
                            (int)floor_rev);
}

/* In an outage, a directory has the mode of the offline cache, even if the mount has shown a newer one (design/races.md). */
static bool has_offline_mode(const struct reading *r, int error, struct facts answer)
{
    const struct version *v;

    if (error || r->question != QUESTION_STAT || !path_rows[r->path].is_dir || !may_be_offline(r))
        return false;
    v = find_version(r, r->path, later_of(later_of(r->held_rev, r->written_rev), r->begun.arrived_rev), error, answer);
    v = v ? find_foreign_change(r->path, v->rev, r->shown_rev) : NULL;
    return v && exception_accept(EXCEPTION_OFFLINE_MODE, r->path, "the link has failed before revision %d reached the offline cache",
                                 (int)v->rev);
}

static bool had_mode_since(enum path p, int64_t rev, mode_t mode)
{
    size_t count;
    const struct version *versions = history_versions(p, &count);

    while (count-- > 0 && versions[count].rev >= rev)
        if (versions[count].facts.mode == mode)
            return true;
    return false;
}

/* A local chmod or rename gives an outdated inode the current mode. The rule about secrets judges what that inode lets a stranger read. */
static const struct version *find_outdated_version(const struct reading *r, enum path p, int64_t floor_rev, int error, struct facts answer)
{
    const struct version *v = find_version(r, p, floor_rev, error, answer);

    if (v || error || r->question != QUESTION_STAT || !had_mode_since(r->path, r->written_rev, answer.mode))
        return v;
    answer.mode ^= 0644 ^ 0600;
    return find_version(r, p, floor_rev, 0, answer);
}

static bool has_late_notice(const struct reading *r)
{
    return r->notices_done < device_mount()->teller.last;
}

static uint32_t move_children(uint32_t children, enum path from, enum path to)
{
    uint32_t moved = 0;

    for (enum path p = 0; p < PATH_COUNT; p++)
        moved |= (children >> p & 1) << path_counterpart(p, from, to);
    return moved;
}

static struct facts move_answer(struct facts answer, enum path from, enum path to)
{
    if (answer.children && from != to)
        answer.children = move_children(answer.children, from, to);
    return answer;
}

/* As on a disk, a call goes on with the inode that it has found, wherever a rename takes it. */
static bool follows_local_rename(const struct reading *r, int error, struct facts answer)
{
    const struct writing *w = journal_find_rename(r->path, r->begun.ns);
    uint32_t paths = journal_follow_renames(r->path, r->begun.ns);

    for (enum path p = 0; w && p < PATH_COUNT; p++)
        if (paths & path_bit(p) && find_version(r, p, r->begun.arrived_rev, error, move_answer(answer, r->path, p)))
            return exception_accept(EXCEPTION_LOCAL_RENAME, r->path, "%d renames it, and /%s had that answer", w->pid, path_rows[p].path);
    return false;
}

static const struct writing *find_ended_rename(enum path p)
{
    for (const struct writing *w = NULL; (w = journal_next(w, 0));)
        if (w->kind == WRITING_RENAME && w->paths & path_bit(p) && w->ended_rev)
            return w;
    return NULL;
}

/* A rename takes the kernel's cache along, which may lack changes that another client had made at the source. */
static bool is_from_source(const struct reading *r, int error, struct facts answer)
{
    const struct writing *last = find_ended_rename(r->path);
    enum path p = r->path;

    if (!last || later_of(r->held_rev, r->written_rev) > last->ended_rev)
        return false;
    for (const struct writing *w = NULL; (w = journal_next(w, 0));) {
        const struct version *v, *change;

        if (w->kind != WRITING_RENAME || w->error || !(w->paths & path_bit(p)) || w->ended_rev <= r->begun.arrived_rev)
            continue;
        p = path_counterpart(p, w->source, w->path);
        v = find_outdated_version(r, p, r->begun.arrived_rev, error, move_answer(answer, r->path, p));
        change = v ? find_foreign_change(p, v->rev, w->ended_rev) : NULL;
        if (change)
            return exception_accept(EXCEPTION_MOVED_CACHE, r->path, "%d renamed /%s before revision %d had arrived", w->pid,
                                    path_rows[p].path, (int)change->rev);
    }
    return false;
}

/*
 * The mount has changed a file that another client had created, replaced or removed. The kernel has the old one until its name is
 * invalidated, and a chmod applies to both.
 */
static bool is_of_replaced_file(const struct reading *r, int error, struct facts answer)
{
    const struct version *v = find_outdated_version(r, r->path, later_of(r->held_rev, r->begun.arrived_rev), error, answer), *change = v;
    int64_t late_rev = all.late_revs[r->path];

    if (!v || !has_late_notice(r) || v->rev >= all.changed_revs[r->path])
        return false;
    if (v->is_by_mount || !late_rev || v->rev < late_rev)
        change = find_foreign_change(r->path, v->rev, all.changed_revs[r->path]);
    return change && exception_accept(EXCEPTION_REPLACED_FILE, r->path, "a local change followed revision %d, whose invalidation is late",
                                      (int)change->rev);
}

/* The winner of a name holds its directory's lock, so the invalidation of names ends only after its call (posix-differences.md). */
static bool is_in_gap_of_claim(const struct reading *r, int error, struct facts answer)
{
    const struct version *v;

    if (!r->holds_claim || !has_late_notice(r) || (!error && r->question != QUESTION_STAT))
        return false;
    v = find_version(r, r->path, later_of(r->shown_rev, r->begun.arrived_rev), error, answer);
    return v && v->rev < r->held_rev &&
           exception_accept(EXCEPTION_GAP_OF_CLAIM, r->path, "the invalidation of revision %d is late", (int)v[1].rev);
}

/* Returns whether the answer has the size of one revision and the mode of another, neither of which precedes the arrived one. */
static bool mixes_revisions(const struct reading *r, struct facts answer)
{
    const struct version *end;
    bool has_size = false, has_mode = false;

    for (const struct version *v = history_since(r->path, r->begun.arrived_rev, &end); v < end; v++) {
        has_size |= v->facts.exists && v->facts.size == answer.size;
        has_mode |= v->facts.mode == answer.mode;
    }
    return has_size && has_mode && !find_version(r, r->path, r->begun.arrived_rev, 0, answer);
}

static bool has_descriptor(const struct reading *r)
{
    for (const struct writing *w = NULL; (w = journal_next(w, r->begun.ns));)
        if (meets_open_file(r, r->path, w))
            return true;
    return all.kept_open[r->path];
}

/* A file that loses its name between the two events of a revision is not read again while it is open, or after a restore. */
static bool is_of_torn_file(const struct reading *r, int error, struct facts answer)
{
    int64_t floor_rev = later_of(r->held_rev, r->begun.arrived_rev), rev;
    const struct version *v;

    if (error || r->question != QUESTION_STAT)
        return false;
    if (mixes_revisions(r, answer) && history_restore_rev() > r->begun.arrived_rev && has_late_notice(r))
        return exception_accept(EXCEPTION_TORN_FILE, r->path, "revision %d is a restore", (int)history_restore_rev());
    if (mixes_revisions(r, answer) && has_descriptor(r) && history_count_replacements(r->path, r->begun.arrived_rev, &rev))
        return exception_accept(EXCEPTION_TORN_FILE, r->path, "it is open, and revision %d has removed it", (int)rev);
    v = find_version(r, r->path, floor_rev, 0, answer); /* it gets the mode of its content's revision */
    return v && all.kept_open[r->path] && history_count_replacements(r->path, v->rev, &rev) &&
           exception_accept(EXCEPTION_TORN_FILE, r->path, "a program has revision %d open, which revision %d has removed", (int)v->rev,
                            (int)rev);
}

/* An answer from a response can be ahead of the kernel's cache, or of a listing that is still on its way, until its event has arrived. */
static bool is_settled(const struct reading *r, const struct version *v)
{
    enum path dir = r->question == QUESTION_LIST || r->path == PATH_TOP ? r->path : path_rows[r->path].parent;

    if (all.listings_begun[dir] != all.listings_ended[dir] || has_late_notice(r))
        return false;
    if (r->question == QUESTION_LIST)
        return r->listings_begun == all.listings_begun[dir];
    return r->path != PATH_LOCK || r->left_rev != INT64_MAX || v->rev <= r->held_rev; /* or it was written during the grant */
}

static bool is_overtaken(const struct reading *r, int error, struct facts answer)
{
    int64_t floor_rev = later_of(later_of(r->held_rev, r->written_rev), r->begun.arrived_rev);

    if (r->settled_rev > floor_rev && (link_get_state() != LINK_UP || !has_late_notice(r))) /* the kernel ignores overlapping replies */
        floor_rev = r->settled_rev;
    return find_version(r, r->path, floor_rev, error, answer) &&
           exception_accept(EXCEPTION_OVERTAKEN, r->path, "revision %d was shown beside a listing or an invalidation, and has not arrived",
                            (int)r->shown_rev);
}

static bool is_excepted(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    if (all.expects_convergence)
        return false;
    return is_uncommitted(r, error, answer, floor_rev) || is_of_removed_directory(r, error, answer, floor_rev) ||
           follows_local_rename(r, error, answer) || is_offline_listing(r, error, answer, floor_rev) ||
           is_in_gap_of_claim(r, error, answer) || is_of_torn_file(r, error, answer) || is_overtaken(r, error, answer) ||
           is_from_source(r, error, answer) || is_of_replaced_file(r, error, answer) || has_offline_mode(r, error, answer) ||
           has_own_name(r, error, answer, floor_rev) || has_mode_of_removed_directory(r, error, answer);
}

/* ---- access ---- */

/* As on a disk, a descriptor stays readable after a chmod, and gets what is written later. The chmod may even overtake its open. */
static bool is_newer_than_open(const struct reading *r, struct facts answer)
{
    const struct version *v = find_version(r, r->path, 0, 0, answer);

    if (!v || v->rev <= r->begun.rev)
        return false;
    if (!(v[-1].facts.mode & S_IROTH))
        return exception_accept(EXCEPTION_OPEN_BEFORE_CHMOD, r->path,
                                "the file was private before revision %d, which followed the call's start", (int)v->rev);
    return v->rev > r->opened_rev && r->is_direct &&
           exception_accept(EXCEPTION_OPEN_BEFORE_CHMOD, r->path, "revision %d followed an open beside a writer", (int)v->rev);
}

/* Like history_had_access(), but also of the paths that a local rename has linked with it, before the changes of other clients there arrived. */
static bool may_have_access(const struct reading *r, enum path p, mode_t access, bool is_given, int64_t floor_rev)
{
    if (history_had_access(p, access, is_given, floor_rev))
        return true;
    for (const struct writing *w = NULL; (w = journal_next(w, 0));) {
        enum path other = path_counterpart(p, w->source, w->path);
        bool overlaps = w->ended_ns >= r->begun.ns;

        if (w->kind != WRITING_RENAME || !(w->paths & path_bit(p)))
            continue;
        if (!overlaps && !find_foreign_change(other, r->begun.arrived_rev, w->ended_rev))
            continue;
        if (history_had_access(other, access, is_given, r->begun.arrived_rev) ||
            history_had_access(p, access, is_given, r->begun.arrived_rev))
            return exception_accept(overlaps ? EXCEPTION_LOCAL_RENAME : EXCEPTION_MOVED_CACHE, p, "%d has renamed /%s, whose mode fits",
                                    w->pid, path_rows[other].path);
    }
    return false;
}

static int64_t find_mode_floor_rev(const struct reading *r, int64_t chmod_rev)
{
    return all.expects_convergence ? r->begun.rev : later_of(later_of(r->begun.arrived_rev, r->held_rev), chmod_rev);
}

/* The mode of a directory is no part of its listing, so it has a floor of its own. */
static bool is_refused_by_directory(const struct reading *r)
{
    enum path dir = path_rows[r->path].parent;

    if (r->question == QUESTION_LIST)
        return may_have_access(r, r->path, S_IROTH, false, find_mode_floor_rev(r, r->chmod_rev));
    return dir < PATH_TOP && may_have_access(r, dir, S_IXOTH, false, find_mode_floor_rev(r, r->directory_chmod_rev));
}

/* A second user needs the search permission of the directory for any answer, and the read permission for content or names. */
static void judge_access(const struct reading *r, int error, struct facts answer)
{
    enum path dir = path_rows[r->path].parent;
    int64_t floor_rev = find_mode_floor_rev(r, r->directory_chmod_rev);

    if (error == EACCES || (error == ENOENT && dir < PATH_TOP && history_had_existence(dir, false, r->begun.arrived_rev)))
        return;
    if (dir < PATH_TOP && !may_have_access(r, dir, S_IXOTH, true, floor_rev))
        object("access", r, error, answer, floor_rev);
    if (error || r->question == QUESTION_STAT)
        return;
    if (r->question == QUESTION_READ && answer.size && !was_public(r, answer) && !is_newer_than_open(r, answer))
        object("secret", r, error, answer, 0);
    floor_rev = find_mode_floor_rev(r, r->chmod_rev);
    if (!may_have_access(r, r->path, S_IROTH, true, floor_rev) && !is_uncommitted(r, error, answer, floor_rev))
        object("access", r, error, answer, floor_rev);
}

/* ---- reads ---- */

void rules_begin_reading(struct reading *r)
{
    r->begun = journal_now();
    r->shown_rev = all.shown_revs[r->path][r->question];
    r->settled_rev = all.settled_revs[r->path][r->question];
    all.listings_begun[r->path] += r->question == QUESTION_LIST;
    r->listings_begun = all.listings_begun[r->path];
    r->written_rev = all.written_revs[r->path];
    r->chmod_rev = all.chmod_revs[r->path];
    if (r->question == QUESTION_STAT)
        r->written_rev = later_of(r->written_rev, r->chmod_rev);
    r->directory_chmod_rev = r->path == PATH_TOP ? 0 : all.chmod_revs[path_rows[r->path].parent];
    r->notices_done = notifier_is_done(device_mount()->teller.notifier, device_mount()->teller.last) ? device_mount()->teller.last : 0;
}

static int64_t find_floor_rev(const struct reading *r)
{
    if (all.expects_convergence)
        return r->begun.rev;
    return later_of(later_of(r->shown_rev, r->written_rev), later_of(r->held_rev, r->begun.arrived_rev));
}

static const char *name_broken_rule(const struct reading *r, int error, struct facts answer)
{
    if (!find_version(r, r->path, 0, error, answer))
        return "never true";
    if (!find_version(r, r->path, r->held_rev, error, answer))
        return "holder";
    if (!find_version(r, r->path, r->written_rev, error, answer))
        return "own write";
    if (!find_version(r, r->path, r->shown_rev, error, answer))
        return "going back";
    return all.expects_convergence ? "convergence" : "arrival";
}

static bool has_lasting_child(enum path dir, int64_t rev)
{
    for (enum path p = 0; p < PATH_COUNT; p++)
        if (path_rows[p].parent == dir && !history_had_existence(p, false, rev))
            return true;
    return false;
}

/* Returns whether a file, all names of a directory, or the existence of the parent have changed after that revision. */
static bool has_changed_after(enum path p, int64_t rev)
{
    size_t count;
    const struct version *versions = history_versions(p, &count);
    enum path parent = path_rows[p].parent;

    if (versions[count - 1].rev > rev && !has_lasting_child(p, rev))
        return true;
    return p != PATH_TOP && history_had_existence(parent, true, rev) && history_had_existence(parent, false, rev);
}

/* The offline cache must serve each name that is as it was at the cache's revision, unless a lock promises the caller a later one. */
static void judge_outage(const struct reading *r, int error)
{
    const struct offline_tree *t = offline_cache_tree(device_mount());
    int64_t rev = t ? history_rev_of(t->whole_rev) : 0;

    if (!t || !t->whole_rev || error == ESTALE || !link_is_down_since(r->begun.ns))
        return;
    if (history_restore_rev() > r->begun.arrived_rev)
        exception_accept(EXCEPTION_UNREADABLE, r->path, "revision %d is a restore", (int)history_restore_rev());
    else if (r->left_rev > rev)
        exception_accept(EXCEPTION_UNREADABLE, r->path, "the caller has held a lock after the cache's revision %d", (int)rev);
    else if (all.renamed_revs[r->path] > rev || has_changed_after(r->path, rev))
        exception_accept(EXCEPTION_UNREADABLE, r->path, "it has changed after the cache's revision %d", (int)rev);
    else
        object("outage", r, error, (struct facts){0}, rev);
}

static void note_shown(const struct reading *r, const struct version *v)
{
    int64_t *shown_rev = &all.shown_revs[r->path][r->question], *settled_rev = &all.settled_revs[r->path][r->question];

    *shown_rev = later_of(*shown_rev, v->rev);
    if (is_settled(r, v))
        *settled_rev = later_of(*settled_rev, v->rev);
}

void rules_judge(const struct reading *r, int error, struct facts answer)
{
    int64_t floor_rev = find_floor_rev(r);
    const struct version *v, *end;

    all.listings_ended[r->path] += r->question == QUESTION_LIST;
    if (error && error != ENOENT && !(error == EACCES && r->is_by_stranger)) {
        errors_judge(question_names[r->question], r->path, r->begun, error);
        judge_outage(r, error);
        return;
    }
    world.totals.judged++;
    world.totals.held_reads += r->held_rev > 0;
    world.totals.offline_reads += link_get_state() != LINK_UP;
    if (r->is_by_stranger)
        judge_access(r, error, answer);
    if (error == EACCES && is_refused_by_directory(r))
        return;
    v = find_version(r, r->path, floor_rev, error, answer);
    if (!v && !is_excepted(r, error, answer, floor_rev))
        object(name_broken_rule(r, error, answer), r, error, answer, floor_rev);
    /* An answer that an exception would accept may fit a newer version by chance. */
    if (!v || journal_find_rename(r->path, r->begun.ns) || find_uncommitted(r, error, answer, floor_rev))
        return;
    note_shown(r, v);
    if (error || r->question != QUESTION_STAT)
        return;
    if (path_rows[r->path].is_dir) /* its mode can be ahead of its names */
        v = history_since(r->path, find_mode_floor_rev(r, 0), &end);
    times_judge(r->path, r->begun, v, r->mtime_ns);
}

/* A local rename can take the file to any other path. */
bool rules_was_content(const struct reading *r, struct slice content)
{
    struct facts answer = facts_of_content(content);

    for (enum path p = 0; p <= PATH_LOG; p++)
        if (find_version(r, p, 0, 0, answer))
            return true;
    return false;
}

/* The process has got the size of a newer revision from the kernel, and gets the content that fits it (doc/design/mount.md). */
static bool is_restarted_reader(const struct reading *r)
{
    return r->is_direct && r->has_used_name &&
           exception_accept(EXCEPTION_RESTARTED_READER, r->path, "it has direct I/O, and its process has used the name");
}

void rules_judge_open_file(const struct reading *r, int error, struct slice before, struct slice content)
{
    struct facts answer = facts_of_content(content);

    if (error) {
        errors_judge("read of a descriptor", r->path, r->begun, error);
        return;
    }
    world.totals.judged++;
    if (slice_equal(content, before))
        return;
    if (!rules_was_content(r, content) || (!slice_has_prefix(content, before) && !is_restarted_reader(r)))
        object("open file", r, error, answer, 0);
}

/* ---- writes ---- */

static bool changes_mode(const struct version *v, mode_t mode)
{
    return v->facts.mode == mode && v[-1].facts.mode != mode;
}

/* The write is that version or a later one. */
static void raise_written_rev(const struct writing *w, enum path p)
{
    size_t count;
    const struct version *versions = history_versions(p, &count);
    int64_t rev = 0;

    for (size_t at = count; at-- > 0 && versions[at].rev > w->begun.rev;)
        if (versions[at].is_by_mount && (w->kind != WRITING_CHMOD || changes_mode(&versions[at], w->mode)))
            rev = versions[at].rev;
    if (w->kind == WRITING_CHMOD)
        all.chmod_revs[p] = later_of(all.chmod_revs[p], rev);
    if (w->kind != WRITING_CHMOD || !path_rows[p].is_dir) /* the mode of a directory says nothing about its names */
        all.written_revs[p] = later_of(all.written_revs[p], rev);
}

void rules_end_writing(const struct writing *w, int error)
{
    world.totals.judged += !error;
    for (enum path p = 0; p < PATH_COUNT; p++) {
        if (!(w->paths & path_bit(p)))
            continue;
        if (!error) {
            raise_written_rev(w, p);
            all.changed_revs[p] = w->ended_rev;
        }
        if (w->kind == WRITING_RENAME)
            all.renamed_revs[p] = w->ended_rev;
        if (writing_opens(w))
            all.late_revs[p] = w->has_created ? 1 : w->begun.rev + 1;
    }
}

void rules_note_kept_open(enum path p, bool is_open)
{
    all.kept_open[p] += is_open ? 1 : -1;
}
