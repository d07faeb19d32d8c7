/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/renewal.h"

#include "common/clock.h"

#define RENEWALS_PER_TTL 3
#define SHORTEST_TTL_S 2
#define RETRY_NS (250 * NS_PER_MS)

int64_t renewal_next_ns(int64_t ttl_s, int64_t now_ns)
{
    int64_t assumed_s = ttl_s == RENEWAL_TTL_UNKNOWN ? SHORTEST_TTL_S : ttl_s;

    return now_ns + assumed_s * NS_PER_S / RENEWALS_PER_TTL;
}

bool renewal_may_overlap(int64_t ttl_s, bool is_transferring)
{
    return ttl_s != RENEWAL_TTL_UNKNOWN || is_transferring;
}

int64_t renewal_retry_ns(int64_t ttl_s, int64_t due_ns, int64_t now_ns)
{
    return ttl_s != RENEWAL_TTL_UNKNOWN && now_ns + RETRY_NS < due_ns ? now_ns + RETRY_NS : due_ns;
}
