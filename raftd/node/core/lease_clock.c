/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/lease_clock.h"

#include <sys/param.h>

static int64_t skipped_at(const struct lease_clock *c, struct lease_clock_sample at)
{
    int64_t stopped_ns = at.raw_ns - c->updated.raw_ns - c->gap_ns;

    if (!c->is_running)
        return at.now_ns - c->value_ns;
    return c->skipped_ns + (stopped_ns > 0 ? stopped_ns : 0);
}

int64_t lease_clock_read(const struct lease_clock *c, struct lease_clock_sample at)
{
    int64_t value_ns = at.now_ns - skipped_at(c, at);

    return MAX(value_ns, c->value_ns); /* now_ns is cached, so raw_ns can show a stop first */
}

void lease_clock_update(struct lease_clock *c, struct lease_clock_sample at, bool has_quorum)
{
    int64_t value_ns = lease_clock_read(c, at);

    c->skipped_ns = skipped_at(c, at);
    c->value_ns = value_ns;
    c->updated = at;
    c->is_running = has_quorum;
}

int64_t lease_clock_when(const struct lease_clock *c, int64_t value_ns)
{
    return c->is_running && value_ns < INT64_MAX - c->skipped_ns ? value_ns + c->skipped_ns : INT64_MAX;
}
