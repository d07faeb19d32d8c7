/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/journal.h"

#include <errno.h>
#include <stdlib.h>

#include "common/mem.h"
#include "fsd/client/op.h"
#include "fsd/client/watch.h"
#include "fsd/fs.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/offline/offline_tree.h"
#include "tests/mountsim/device.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/world.h"

#define ARRIVAL_NS NS_PER_MS                  /* the mount reads an event within a few steps after the link has passed it */
#define REPEATED_NOTICE_NS (1200 * NS_PER_MS) /* the mount repeats an invalidation after a second, and its timers can be late */

static struct journal {
    struct writing *newest;
    unsigned removals, lingering; /* removals and renames in progress; failed calls that still have an effect */
    int64_t arrived_rev;
    int64_t quiet_rev, quiet_ns; /* no event has been on its way since that time; 0: one is */
} all;

void journal_on_mount(void)
{
    while (all.newest) {
        struct writing *w = all.newest;

        all.newest = w->previous;
        free(w);
    }
    all = (struct journal){0};
}

/* ---- arrivals ---- */

static bool has_queued_invalidations(const struct fs *fs)
{
    return !notifier_is_done(fs->teller.notifier, fs->teller.last);
}

/* The mount delays events while it renames or removes a file. */
static bool may_lack_events(const struct fs *fs)
{
    if (world.now_ns < world.lost_notice_ns + REPEATED_NOTICE_NS)
        return true;
    return link_has_undelivered_events() || !fs_watch_is_up(fs) || all.removals || watch_has_delayed_events(fs) ||
           has_queued_invalidations(fs);
}

/* An outage brings the offline cache's revision back, so a revision has arrived only when that cache has it too. */
static int64_t find_arrived_rev(const struct fs *fs)
{
    const struct offline_tree *t = offline_cache_tree(fs);
    int64_t offline_rev = t ? history_rev_of(t->whole_rev) : 0;

    return world.plan.has_keep && offline_rev < all.quiet_rev ? offline_rev : all.quiet_rev;
}

static void note_arrival(const struct fs *fs)
{
    if (may_lack_events(fs)) {
        all.quiet_ns = 0;
        return;
    }
    if (all.quiet_ns && world.now_ns < all.quiet_ns + ARRIVAL_NS)
        return;
    if (all.quiet_ns && find_arrived_rev(fs) > all.arrived_rev) {
        all.arrived_rev = find_arrived_rev(fs);
        TRACE("    revision %d has arrived", (int)all.arrived_rev);
    }
    all.quiet_ns = world.now_ns;
    all.quiet_rev = history_revision();
}

/* Another call on an uncommitted file keeps it in the mount, and tries to commit it. */
static bool has_call_in_progress(uint32_t paths)
{
    for (const struct writing *w = all.newest; w; w = w->previous)
        if (w->paths & paths && !w->error && w->ended_ns == INT64_MAX)
            return true;
    return false;
}

static void end_failed_calls(const struct fs *fs)
{
    if (!all.lingering || device_has_release() || fs->ops->closings || has_queued_invalidations(fs))
        return;
    for (struct writing *w = all.newest; w; w = w->previous) {
        if (!w->error || w->ended_ns != INT64_MAX || has_call_in_progress(w->paths))
            continue;
        w->ended_ns = world.now_ns;
        all.lingering--;
    }
}

void journal_step(void)
{
    const struct fs *fs = device_mount();

    if (!fs)
        return;
    note_arrival(fs);
    end_failed_calls(fs);
}

struct moment journal_now(void)
{
    return (struct moment){world.now_ns, history_revision(), all.arrived_rev};
}

/* ---- calls ---- */

static bool takes_name_away(const struct writing *w)
{
    return w->kind == WRITING_RENAME || w->kind == WRITING_REMOVE;
}

struct writing *journal_begin(struct writing w)
{
    w.paths = path_bit(w.path);
    all.removals += takes_name_away(&w);
    if (w.kind == WRITING_RENAME)
        w.paths |= path_bit(w.source) | path_children(w.path) | path_children(w.source);
    w.begun = journal_now();
    w.ended_ns = INT64_MAX;
    w.previous = all.newest;
    all.newest = mem_alloc(sizeof w);
    *all.newest = w;
    return all.newest;
}

void journal_end(struct writing *w, int error)
{
    all.removals -= takes_name_away(w);
    w->ended_rev = history_revision();
    w->error = error;
    if (error && (w->is_open || (w->kind == WRITING_RENAME && error == ETIMEDOUT)))
        all.lingering++;
    else
        w->ended_ns = world.now_ns;
}

const struct writing *journal_next(const struct writing *after, int64_t since_ns)
{
    const struct writing *w = after ? after->previous : all.newest;

    while (w && w->ended_ns < since_ns)
        w = w->previous;
    return w;
}

const struct writing *journal_find_rename(enum path p, int64_t since_ns)
{
    for (const struct writing *w = NULL; (w = journal_next(w, since_ns));)
        if (w->kind == WRITING_RENAME && w->paths & path_bit(p))
            return w;
    return NULL;
}

uint32_t journal_follow_renames(enum path p, int64_t since_ns)
{
    uint32_t paths = path_bit(p), before = 0;

    while (paths != before) {
        before = paths;
        for (const struct writing *w = NULL; (w = journal_next(w, since_ns));)
            for (enum path q = 0; w->kind == WRITING_RENAME && q < PATH_COUNT; q++)
                if (paths & w->paths & path_bit(q))
                    paths |= path_bit(path_counterpart(q, w->source, w->path));
    }
    return paths;
}
