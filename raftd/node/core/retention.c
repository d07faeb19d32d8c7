/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/retention.h"

#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/planted.h"

#define REVISION_INTERVAL_NS (300 * NS_PER_S)      /* revision mode: the same interval as etcd */
#define PERIOD_MAX_NS (3600 * NS_PER_S)            /* periodic mode: compact once per period, but at least hourly */
#define SAMPLES_MIN 10u                            /* per period */
#define OVERDUE_MAX_NS (NS_PER_S * 14 * 24 * 3600) /* a revision that seems to have expired longer ago suggests a wrong clock */

static unsigned samples_per_period(const struct retention *r)
{
    int64_t hours = r->time_ns / PERIOD_MAX_NS;

    return hours < SAMPLES_MIN ? SAMPLES_MIN : (unsigned)MIN(hours, RETENTION_SAMPLES_MAX);
}

static void add_sample(struct retention *r, mvcc_rev revision)
{
    if (r->count > samples_per_period(r))
        memmove(r->samples, r->samples + 1, --r->count * sizeof *r->samples);
    r->samples[r->count++] = revision;
    r->since++;
}

enum age { AGE_UNKNOWN, AGE_RETAINED, AGE_EXPIRED, AGE_IMPLAUSIBLE };

static enum age age_of(const struct retention *r, const struct retention_history *h, mvcc_rev rev, int64_t wall_ns)
{
    int64_t time_ns;

    if (!h->time_fn(h->arg, rev, &time_ns) || time_ns > wall_ns)
        return AGE_UNKNOWN;
    if (wall_ns - time_ns < r->time_ns && !PLANTED(old_history_expires))
        return AGE_RETAINED;
    return wall_ns - time_ns - r->time_ns > OVERDUE_MAX_NS ? AGE_IMPLAUSIBLE : AGE_EXPIRED;
}

/*
 * Returns the newest expired revision up to `last`, or 0. A wrong clock may have left wrong times anywhere. So the search starts at the
 * oldest revision with growing steps, and ends at the first retained one: a time that is too old cannot expire the history before it.
 * A revision of an implausible age expires only together with a later one.
 */
static mvcc_rev find_expired(const struct retention *r, const struct retention_history *h, mvcc_rev last, int64_t wall_ns)
{
    mvcc_rev first = MAX(h->compact_rev, 1), expired = 0, old = first, end = first;
    enum age age = AGE_UNKNOWN;

    while (end < last && age != AGE_RETAINED) {
        end += end - first < last - end ? end - first + 1 : last - end;
        age = age_of(r, h, end, wall_ns);
        expired = age == AGE_EXPIRED ? end : expired;
        old = age == AGE_EXPIRED || age == AGE_IMPLAUSIBLE ? end : old;
    }
    while (end - old > 1) {
        mvcc_rev middle = old + (end - old) / 2;
        age = age_of(r, h, middle, wall_ns);
        expired = age == AGE_EXPIRED ? middle : expired;
        if (age == AGE_EXPIRED || age == AGE_IMPLAUSIBLE)
            old = middle;
        else
            end = middle;
    }
    return expired;
}

/* A wall clock that is set forward after its first use here expires nothing. */
static mvcc_rev due_by_history(struct retention *r, int64_t now_ns, const struct retention_history *h)
{
    if (!r->wall_offset_ns)
        r->wall_offset_ns = h->wall_ns - now_ns;
    return find_expired(r, h, r->samples[0], h->wall_ns - now_ns < r->wall_offset_ns ? h->wall_ns : now_ns + r->wall_offset_ns);
}

static mvcc_rev due_by_time(struct retention *r, int64_t now_ns, mvcc_rev revision, const struct retention_history *history)
{
    unsigned samples = samples_per_period(r);
    int64_t between_ns = r->time_ns / samples;

    r->next_ns = now_ns + between_ns;
    add_sample(r, revision);
    if (r->count <= samples)
        return history && r->count > 1 ? due_by_history(r, now_ns, history) : 0;
    if (r->since < samples && r->since * between_ns < PERIOD_MAX_NS)
        return 0;
    r->since = 0;
    return r->samples[PLANTED(retention_halved) ? samples / 2 : 0];
}

mvcc_rev retention_due(struct retention *r, int64_t now_ns, mvcc_rev revision, const struct retention_history *history,
                       int64_t *ret_next_ns)
{
    mvcc_rev due = 0;

    if (now_ns >= r->next_ns && r->time_ns) {
        due = due_by_time(r, now_ns, revision, history);
    } else if (now_ns >= r->next_ns && r->revisions) {
        r->next_ns = now_ns + REVISION_INTERVAL_NS;
        due = revision > r->revisions ? revision - r->revisions : 0;
    }
    *ret_next_ns = r->time_ns || r->revisions ? r->next_ns : INT64_MAX;
    return due;
}
