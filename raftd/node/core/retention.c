/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/retention.h"

#include <string.h>

#include "common/clock.h"
#include "common/planted.h"

#define REVISION_INTERVAL_NS (300 * NS_PER_S) /* revision mode: the same interval as etcd */
#define PERIOD_MAX_NS (3600 * NS_PER_S)       /* periodic mode: compact once per period, but at least hourly */

static void add_sample(struct retention *r, mvcc_rev revision)
{
    if (r->count > RETENTION_SAMPLES) {
        memmove(r->samples, r->samples + 1, RETENTION_SAMPLES * sizeof *r->samples);
        r->count--;
    }
    r->samples[r->count++] = revision;
    r->since++;
}

static mvcc_rev due_by_time(struct retention *r, int64_t now_ns, mvcc_rev revision)
{
    int64_t between_ns = r->time_ns / RETENTION_SAMPLES;

    r->next_ns = now_ns + between_ns;
    add_sample(r, revision);
    if (r->count <= RETENTION_SAMPLES || (r->since < RETENTION_SAMPLES && r->since * between_ns < PERIOD_MAX_NS))
        return 0;
    r->since = 0;
    return r->samples[PLANTED(retention_halved) ? RETENTION_SAMPLES / 2 : 0];
}

mvcc_rev retention_due(struct retention *r, int64_t now_ns, mvcc_rev revision, int64_t *ret_next_ns)
{
    mvcc_rev due = 0;

    if (now_ns >= r->next_ns && r->time_ns) {
        due = due_by_time(r, now_ns, revision);
    } else if (now_ns >= r->next_ns && r->revisions) {
        r->next_ns = now_ns + REVISION_INTERVAL_NS;
        due = revision > r->revisions ? revision - r->revisions : 0;
    }
    *ret_next_ns = r->time_ns || r->revisions ? r->next_ns : INT64_MAX;
    return due;
}
