/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/times.h"

#include <string.h>

#include "tests/mountsim/exceptions.h"
#include "tests/mountsim/link.h"

/* The first stat that has shown the path's current time. */
static struct sighting {
    uint64_t mtime_ns;
    int64_t ended_ns, ended_rev;
} sightings[PATH_COUNT];

void times_on_mount(void)
{
    memset(sightings, 0, sizeof sightings);
}

/* An etcd client need not change the time of a directory (posix-differences.md). */
static bool needs_new_time(struct facts before, struct facts after)
{
    if (before.children != after.children)
        return after.is_stamped;
    return before.size != after.size || before.checksum != after.checksum;
}

/* Returns the last change of the content up to `v` if it came after that revision, or NULL. Another file may have any time. */
static const struct version *find_change(enum path p, const struct version *v, int64_t after_rev)
{
    const struct version *change = NULL;
    size_t count;

    for (const struct version *first = history_versions(p, &count); v > first && v->rev > after_rev; v--) {
        if (!v[-1].facts.exists || v->is_replacement)
            return NULL;
        if (!change && needs_new_time(v[-1].facts, v->facts))
            change = v;
    }
    return change;
}

/* After a gap in the events, the mount has to read the root's time again. A stat of the root does not fail if it cannot. */
static bool is_unreachable_root(enum path p, struct moment begun)
{
    if (p != PATH_TOP || !world.missed_events || !link_has_failed_since(begun.ns - RECONNECT_NS))
        return false;
    return exception_accept(EXCEPTION_ROOT_TIME, p, "the watch has missed events, and the link has failed");
}

void times_judge(enum path p, struct moment begun, const struct version *oldest, uint64_t mtime_ns)
{
    struct sighting *s = &sightings[p];
    const struct version *change;
    int64_t replaced_rev;

    if (mtime_ns != s->mtime_ns || s->ended_rev < history_restore_rev()) {
        *s = (struct sighting){mtime_ns, world.now_ns, history_revision()};
        return;
    }
    if (path_rows[p].is_dir && history_count_replacements(p, oldest->rev, &replaced_rev)) /* the answer may be that of another directory */
        return;
    change = find_change(p, oldest, s->ended_rev);
    if (change && begun.ns > s->ended_ns && !is_unreachable_root(p, begun))
        world_alarm("time: /%s has the time that it had at revision %d, although revision %d has changed it", path_rows[p].path,
                    (int)s->ended_rev, (int)change->rev);
}
