/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/recent_revisions.h"

#include "common/clock.h"

#define RECENT_NS (RECENT_SECONDS * NS_PER_S)

void recent_revisions_note(struct recent_revisions *r, int64_t rev, bool is_watching, int64_t now_ns)
{
    struct recent_second *s = &r->seconds[now_ns / NS_PER_S % (RECENT_SECONDS + 1)];
    bool follows_gap = !r->newest_rev || (!is_watching && now_ns - r->contact_ns > RECENT_NS);

    if (rev < r->newest_rev)
        return;
    if (rev > r->newest_rev && !follows_gap) {
        if (!s->after_rev || s->ns / NS_PER_S != now_ns / NS_PER_S)
            s->after_rev = r->newest_rev;
        s->ns = now_ns;
    }
    r->newest_rev = rev;
    r->contact_ns = now_ns;
}

bool recent_revisions_has(const struct recent_revisions *r, int64_t rev, int64_t now_ns)
{
    for (unsigned n = 0; n <= RECENT_SECONDS; n++) {
        const struct recent_second *s = &r->seconds[n];
        if (s->after_rev && s->after_rev < rev && now_ns - s->ns < RECENT_NS)
            return true;
    }
    return false;
}
