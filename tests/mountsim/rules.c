/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/rules.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fsd/fs.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/offline/offline_tree.h"
#include "tests/mountsim/device.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/store.h"
#include "tests/mountsim/world.h"

#define SHOWN_VERSIONS 8u
#define WRITTEN_SIZES 8u
#define RECONNECT_NS (2 * NS_PER_S)
#define FAILED_CLOSING_NS (10 * NS_PER_S) /* other calls on the file can wait for the store too */
#define CLOSING_NS (NS_PER_S / 2)         /* close(2) does not wait for the commit of an empty file */

struct append {
    unsigned number;
    int64_t ended_rev;
    bool is_acknowledged;
};

/* The last local rename to a path. */
struct move {
    enum path source, earlier_source; /* the second is that of the last rename to the first */
    int64_t ended_rev;
};

static struct {
    int64_t shown_revs[PATH_COUNT][QUESTION_COUNT], written_revs[PATH_COUNT];
    struct move moves[PATH_COUNT];
    unsigned openings[PATH_COUNT];
    int64_t late_revs[PATH_COUNT];    /* the last local write went on to another client's file of this revision or later */
    int64_t changed_revs[PATH_COUNT]; /* when the last local change ended, even one that left the facts as they were */
    int kept_open[PATH_COUNT];
    bool has_failed_write[PATH_COUNT]; /* the mount learns of it as of another client's */
    uint64_t listings_begun[PATH_COUNT], listings_ended[PATH_COUNT];
    int64_t settled_revs[PATH_COUNT][QUESTION_COUNT]; /* like shown_revs, of the answers that is_settled() accepts */
    int64_t opened_ns[PATH_COUNT];                    /* when the last one ended */
    uint64_t renames_begun, renames_ended;
    uint64_t failed_rename_notice;                    /* the last invalidation after a rename whose outcome is unknown */
    int64_t renamed_revs[PATH_COUNT];                 /* when the last rename ended, with any result */
    uint32_t written_sizes[WRITTEN_SIZES], next_size; /* of the last local writes */
    uint32_t log_size;                                /* the largest that a read has returned */
    bool expects_convergence;
    struct append *appends;
    size_t append_count, append_cap;
} all;

static const char *const question_names[] = {"stat", "read", "listing"};

void rules_on_mount(void)
{
    memset(all.shown_revs, 0, sizeof all.shown_revs);
    memset(all.written_revs, 0, sizeof all.written_revs);
    memset(all.settled_revs, 0, sizeof all.settled_revs);
    memset(all.moves, 0, sizeof all.moves);
    all.failed_rename_notice = 0;
}

void rules_on_restore(int64_t backup_rev)
{
    all.log_size = 0;
    for (struct append *a = all.appends; a < all.appends + all.append_count; a++)
        if (a->ended_rev > backup_rev)
            a->is_acknowledged = false;
}

void rules_expect_convergence(bool expects)
{
    all.expects_convergence = expects;
}

/* ---- versions ---- */

static bool fits(const struct reading *r, int error, struct facts answer, struct facts f)
{
    if (error == ENOENT || !f.exists)
        return error == ENOENT && !f.exists;
    if (error == EACCES)
        return !(f.mode & S_IROTH);
    if (r->question == QUESTION_LIST)
        return f.children == answer.children;
    if (r->question == QUESTION_STAT)
        return f.mode == answer.mode && f.size == answer.size;
    return f.size == answer.size && f.checksum == answer.checksum;
}

/* Returns the oldest version that fits the answer and was current at the floor or later, or NULL. */
static const struct version *find_version(const struct reading *r, enum path p, int64_t floor_rev, int error, struct facts answer)
{
    size_t count, at;
    const struct version *versions = history_versions(p, &count);

    for (at = count - 1; at && versions[at].rev > floor_rev;)
        at--;
    for (; at < count; at++)
        if (fits(r, error, answer, versions[at].facts))
            return &versions[at];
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

static bool accept_as(enum exception e)
{
    world.totals.exceptions[e]++;
    return true;
}

static bool was_being_opened_at(const struct reading *r, enum path p)
{
    return all.openings[p] || (all.opened_ns[p] && all.opened_ns[p] + CLOSING_NS > r->begun_ns);
}

/* A local rename of its directory takes an open file along. */
static bool was_being_opened(const struct reading *r, enum path p)
{
    return was_being_opened_at(r, p) || (all.moves[p].ended_rev && was_being_opened_at(r, all.moves[p].source));
}

static bool is_being_written(uint32_t size)
{
    for (unsigned i = 0; i < WRITTEN_SIZES; i++)
        if (all.written_sizes[i] == size)
            return true;
    return false;
}

static bool may_be_uncommitted(const struct reading *r, struct facts answer)
{
    if (r->path != PATH_LOG)
        return !answer.size || (r->question == QUESTION_STAT && is_being_written(answer.size));
    return r->question == QUESTION_STAT && answer.size > all.log_size;
}

/* The mount shows a file that one of its programs has created, truncated or extended before that is committed. */
static bool is_uncommitted(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    uint32_t opened = 0;

    if (r->question != QUESTION_LIST)
        return was_being_opened(r, r->path) && (error == EACCES || (!error && may_be_uncommitted(r, answer)));
    for (enum path p = 0; p < PATH_COUNT; p++)
        opened |= (uint32_t)was_being_opened(r, p) << p;
    opened &= answer.children;
    for (uint32_t lacking = opened; lacking; lacking = (lacking - 1) & opened)
        if (find_version(r, r->path, floor_rev, error, (struct facts){.children = answer.children & ~lacking}))
            return true;
    return false;
}

/* As on a disk, a call goes on with the inode that it has found, wherever a rename takes it. A failed one ends with its invalidations. */
static bool follows_local_rename(const struct reading *r)
{
    return all.renames_begun != r->renames_ended;
}

/* Returns whether the path has existed, or has been absent, at the floor or later. */
static bool had_existence(enum path p, bool exists, int64_t floor_rev)
{
    size_t count;
    const struct version *versions = history_versions(p, &count);

    for (size_t at = count; at-- > 0;) {
        if (versions[at].facts.exists == exists)
            return true;
        if (versions[at].rev <= floor_rev)
            break;
    }
    return false;
}

/* The offline cache's listing also has the names that the mount has shown or written since. Each name must be true by itself. */
static bool is_offline_listing(const struct reading *r, struct facts answer, int64_t floor_rev)
{
    if (r->question != QUESTION_LIST || !world.plan.has_keep)
        return false;
    if (!link_has_failed_since(r->begun_ns - RECONNECT_NS) && !store_is_lagging())
        return false;
    for (enum path p = 0; p < PATH_COUNT; p++)
        if (path_rows[p].parent == r->path && !was_being_opened(r, p) && !had_existence(p, answer.children >> p & 1, floor_rev))
            return false;
    return !all.expects_convergence;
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

/* A rename takes the kernel's cache along, which may lack changes that another client had made at the source. */
static bool is_from_source(const struct reading *r, int error, struct facts answer)
{
    const struct move *m = &all.moves[r->path];
    const struct version *v;

    if (!m->ended_rev || r->held_rev > m->ended_rev || all.expects_convergence)
        return false;
    answer.children = move_children(answer.children, r->path, m->source);
    v = find_outdated_version(r, m->source, 0, error, answer);
    if (!v)
        v = find_outdated_version(r, m->earlier_source, 0, error, answer);
    return v && v->rev <= m->ended_rev && r->written_rev <= m->ended_rev;
}

/*
 * The mount has changed a file that another client had created, replaced or removed. The kernel has the old one until its name is invalidated, and a
 * chmod applies to both.
 */
static bool is_of_replaced_file(const struct reading *r, int error, struct facts answer)
{
    size_t count;
    const struct version *versions = history_versions(r->path, &count);
    const struct version *v = find_outdated_version(r, r->path, r->held_rev, error, answer);

    if (!v || !has_late_notice(r) || v->rev >= all.changed_revs[r->path])
        return false;
    if (!v->is_by_mount && v->facts.exists && all.late_revs[r->path] && v->rev >= all.late_revs[r->path])
        return true;
    for (v++; v < versions + count && v->rev <= all.changed_revs[r->path]; v++)
        if (!v->is_by_mount || all.has_failed_write[r->path])
            return true;
    return false;
}

/* The winner of a name holds its directory's lock, so the invalidation of names ends only after its call (posix-differences.md). */
static bool is_in_gap_of_claim(const struct reading *r, int error)
{
    if (!r->holds_claim || !has_late_notice(r))
        return false;
    return error || r->question == QUESTION_STAT;
}

/* Returns whether the answer has the size from one side of another client's change, and the mode from the other side. */
static bool is_half_revision(enum path p, struct facts answer)
{
    size_t count;
    const struct version *versions = history_versions(p, &count);

    for (const struct version *v = versions + 1; v < versions + count; v++) {
        bool has_new_size = v->facts.size == answer.size && v[-1].facts.mode == answer.mode;
        bool has_new_mode = v->facts.mode == answer.mode && v[-1].facts.size == answer.size;

        if (!v->is_by_mount && (has_new_size || has_new_mode))
            return true;
    }
    return false;
}

/* A file that loses its name between the two events of a revision is not read again while it is open, or after a restore. */
static bool is_of_torn_file(const struct reading *r, int error, struct facts answer)
{
    if (error || r->question != QUESTION_STAT)
        return false;
    if (world.noticed_restores && has_late_notice(r))
        return !find_version(r, r->path, 0, 0, answer);
    if (all.kept_open[r->path] && had_existence(r->path, false, r->shown_rev))
        return find_version(r, r->path, r->held_rev, 0, answer); /* it gets the mode of its content's revision */
    return was_being_opened(r, r->path) && is_half_revision(r->path, answer);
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
    int64_t floor_rev = r->held_rev > r->written_rev ? r->held_rev : r->written_rev;

    if (all.expects_convergence)
        return false;
    if (r->settled_rev > floor_rev && (link_get_state() != LINK_UP || !has_late_notice(r))) /* the kernel ignores overlapping replies */
        floor_rev = r->settled_rev;
    return find_version(r, r->path, floor_rev, error, answer);
}

static bool is_excepted(const struct reading *r, int error, struct facts answer, int64_t floor_rev)
{
    if (is_uncommitted(r, error, answer, floor_rev))
        return accept_as(EXCEPTION_UNCOMMITTED);
    if (r->question == QUESTION_LIST && !error && !answer.children && had_existence(r->path, false, floor_rev))
        return accept_as(EXCEPTION_REMOVED_DIRECTORY);
    if (!error && is_offline_listing(r, answer, floor_rev))
        return accept_as(EXCEPTION_OFFLINE_LISTING);
    if (is_in_gap_of_claim(r, error) && find_version(r, r->path, r->shown_rev, error, answer))
        return accept_as(EXCEPTION_GAP_OF_CLAIM);
    if (is_of_torn_file(r, error, answer))
        return accept_as(EXCEPTION_TORN_FILE);
    if (is_overtaken(r, error, answer))
        return accept_as(EXCEPTION_OVERTAKEN);
    if (is_from_source(r, error, answer))
        return accept_as(EXCEPTION_MOVED_CACHE);
    if (is_of_replaced_file(r, error, answer))
        return accept_as(EXCEPTION_REPLACED_FILE);
    return follows_local_rename(r) && accept_as(EXCEPTION_LOCAL_RENAME);
}

/* As on a disk, a descriptor stays readable after a chmod, and gets what is written later. The chmod may even overtake its open. */
static bool is_newer_than_open(const struct reading *r, struct facts answer)
{
    const struct version *v = find_version(r, r->path, 0, 0, answer);

    if (!v || v->rev <= r->begun_rev)
        return false;
    return (v->rev > r->opened_rev || !(v[-1].facts.mode & S_IROTH)) && accept_as(EXCEPTION_OPEN_BEFORE_CHMOD);
}

/* ---- reads ---- */

void rules_begin_reading(struct reading *r)
{
    r->shown_rev = all.shown_revs[r->path][r->question];
    r->settled_rev = all.settled_revs[r->path][r->question];
    all.listings_begun[r->path] += r->question == QUESTION_LIST;
    r->listings_begun = all.listings_begun[r->path];
    r->written_rev = all.written_revs[r->path];
    r->begun_rev = history_revision();
    r->renames_ended = all.renames_ended - !notifier_is_done(device_mount()->teller.notifier, all.failed_rename_notice);
    r->begun_ns = world.now_ns;
    r->notices_done = notifier_is_done(device_mount()->teller.notifier, device_mount()->teller.last) ? device_mount()->teller.last : 0;
}

void rules_judge_error(const char *call, int error)
{
    bool is_of_outage = error == ETIMEDOUT || error == EHOSTUNREACH || error == ENOLCK;

    world.totals.failed_calls++;
    if (!all.expects_convergence && is_of_outage && world.plan.has_faults)
        return;
    if (!all.expects_convergence && error == ESTALE && accept_as(EXCEPTION_STALE_NAME))
        return;
    world_alarm("error: %s failed with %s", call, strerrorname_np(error));
}

static int64_t find_floor_rev(const struct reading *r)
{
    int64_t rev = r->shown_rev > r->written_rev ? r->shown_rev : r->written_rev;

    if (all.expects_convergence)
        return r->begun_rev;
    return r->held_rev > rev ? r->held_rev : rev;
}

static const char *name_broken_rule(const struct reading *r, int error, struct facts answer)
{
    if (!find_version(r, r->path, 0, error, answer))
        return "never true";
    if (!find_version(r, r->path, r->held_rev, error, answer))
        return "holder";
    if (!find_version(r, r->path, r->written_rev, error, answer))
        return "own write";
    return find_version(r, r->path, r->shown_rev, error, answer) ? "convergence" : "going back";
}

static bool has_lasting_child(enum path dir, int64_t rev)
{
    for (enum path p = 0; p < PATH_COUNT; p++)
        if (path_rows[p].parent == dir && !had_existence(p, false, rev))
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
    return p != PATH_TOP && had_existence(parent, true, rev) && had_existence(parent, false, rev);
}

static bool was_shown_after(enum path p, int64_t rev)
{
    for (enum question q = 0; q < QUESTION_COUNT; q++)
        if (all.shown_revs[p][q] > rev)
            return true;
    return all.written_revs[p] > rev;
}

/* The offline cache must serve each name that is as it was at the cache's revision, unless a lock promises the caller a later one. */
static void judge_outage(const struct reading *r, int error)
{
    const struct offline_tree *t = offline_cache_tree(device_mount());
    int64_t rev = t ? t->whole_rev : 0;

    if (!rev || history_restore_rev() || error == ESTALE || !link_is_down_since(r->begun_ns))
        return;
    if (r->left_rev > rev || all.renamed_revs[r->path] > rev)
        return;
    if (!has_changed_after(r->path, rev))
        object("outage", r, error, (struct facts){0}, rev);
    if (!was_shown_after(r->path, rev))
        accept_as(EXCEPTION_UNREADABLE);
}

void rules_judge(const struct reading *r, int error, struct facts answer)
{
    int64_t floor_rev = find_floor_rev(r), *shown_rev = &all.shown_revs[r->path][r->question];
    const struct version *v;

    all.listings_ended[r->path] += r->question == QUESTION_LIST;
    if (error && error != ENOENT && !(error == EACCES && r->is_by_stranger)) {
        rules_judge_error(question_names[r->question], error);
        judge_outage(r, error);
        return;
    }
    world.totals.judged++;
    world.totals.held_reads += r->held_rev > 0;
    world.totals.offline_reads += link_get_state() != LINK_UP;
    if (r->is_by_stranger && r->question == QUESTION_READ && !error && answer.size && !was_public(r, answer) &&
        !is_newer_than_open(r, answer))
        object("secret", r, error, answer, 0);
    v = find_version(r, r->path, floor_rev, error, answer);
    if (!v && !is_excepted(r, error, answer, floor_rev))
        object(name_broken_rule(r, error, answer), r, error, answer, floor_rev);
    if (v && r->path == PATH_LOG && r->question == QUESTION_READ && v->rev > *shown_rev && v->rev >= history_restore_rev())
        all.log_size = answer.size;
    /* An answer that an exception would accept may fit a newer version by chance. */
    if (!v || follows_local_rename(r) || is_uncommitted(r, error, answer, floor_rev))
        return;
    if (v->rev > *shown_rev)
        *shown_rev = v->rev;
    if (is_settled(r, v) && v->rev > all.settled_revs[r->path][r->question])
        all.settled_revs[r->path][r->question] = v->rev;
}

/* ---- writes ---- */

void rules_begin_writing(struct writing *w)
{
    w->begun_rev = history_revision();
    all.renames_begun += w->is_rename;
    if (w->size)
        all.written_sizes[all.next_size++ % WRITTEN_SIZES] = w->size;
    for (enum path p = 0; p < PATH_COUNT; p++)
        all.openings[p] += w->is_opening && w->paths >> p & 1;
}

static bool changes_mode(const struct version *v)
{
    return v->facts.exists && v->facts.mode != v[-1].facts.mode;
}

/* The write is that version or a later one. */
static void raise_written_rev(const struct writing *w, enum path p)
{
    size_t count;
    const struct version *versions = history_versions(p, &count);
    int64_t rev = 0;

    for (size_t at = count; at-- > 0 && versions[at].rev > w->begun_rev;)
        if (versions[at].is_by_mount && (!w->is_chmod || changes_mode(&versions[at])))
            rev = versions[at].rev;
    if (rev > all.written_revs[p])
        all.written_revs[p] = rev;
}

static void end_rename(const struct writing *w, int error)
{
    struct move before[PATH_COUNT];

    memcpy(before, all.moves, sizeof before);
    all.renames_ended++;
    if (error == ETIMEDOUT)
        all.failed_rename_notice = device_mount()->teller.last;
    for (enum path p = 0; p < PATH_COUNT; p++) {
        enum path source = path_counterpart(p, w->from, w->to);

        if (!(w->paths >> p & 1))
            continue;
        all.renamed_revs[p] = history_revision();
        if (!error)
            all.moves[p] = (struct move){source, before[source].ended_rev ? before[source].source : source, history_revision()};
    }
}

void rules_end_writing(const struct writing *w, int error)
{
    if (w->is_rename)
        end_rename(w, error);
    world.totals.judged += !error;
    for (enum path p = 0; p < PATH_COUNT; p++) {
        if (!(w->paths >> p & 1))
            continue;
        if (!error) {
            raise_written_rev(w, p);
            all.changed_revs[p] = history_revision();
        }
        all.has_failed_write[p] |= error == ETIMEDOUT;
        if (w->is_opening) {
            all.late_revs[p] = w->has_created ? 1 : w->begun_rev + 1;
            all.openings[p]--;
            all.opened_ns[p] = world.now_ns + (error == ETIMEDOUT || error == EHOSTUNREACH ? FAILED_CLOSING_NS : 0);
        }
    }
    if (w->is_rename && (error == EBUSY || (error == EXDEV && world.plan.has_faults))) /* a file below it has a commit that waits */
        return;
    if (error && error != ENOENT && error != EEXIST && error != ENOTEMPTY && error != EINTR)
        rules_judge_error("a change", error);
}

void rules_note_kept_open(enum path p, bool is_open)
{
    all.kept_open[p] += is_open ? 1 : -1;
}

void rules_note_append(const struct writing *w, unsigned number, bool is_acknowledged)
{
    if (w->begun_rev < history_restore_rev())
        is_acknowledged = false;
    all.appends = mem_grow(all.appends, &all.append_cap, all.append_count + 1, sizeof *all.appends);
    all.appends[all.append_count++] = (struct append){number, history_revision(), is_acknowledged};
}

void rules_judge_log(struct slice content)
{
    for (const struct append *a = all.appends; a < all.appends + all.append_count; a++) {
        char start[16];
        size_t len = (size_t)snprintf(start, sizeof start, "<%u>", a->number);
        const uint8_t *first = memmem(content.data, content.len, start, len);

        if (!first && a->is_acknowledged)
            world_alarm("append: the log lacks the acknowledged record %u", a->number);
        if (first && memmem(first + 1, content.len - (size_t)(first + 1 - content.data), start, len))
            world_alarm("append: the log has record %u twice", a->number);
    }
}
