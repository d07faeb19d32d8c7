/* SPDX-License-Identifier: Apache-2.0 */
#include "common/log_limit.h"

#include "common/clock.h"
#include "common/crc32c.h"

#define WINDOW_NS (60 * NS_PER_S)

bool log_limit_allows(struct log_limit *limit, uint64_t source, struct slice why, int64_t now_ns)
{
    uint64_t key = source ^ ((uint64_t)crc32c(0, why.data, why.len) << 32);
    unsigned slot = LOG_LIMIT_EVENTS_MAX;

    for (unsigned i = 0; i < LOG_LIMIT_EVENTS_MAX; i++) {
        bool is_expired = limit->logged[i].expires_ns <= now_ns;
        if (!is_expired && limit->logged[i].key == key) {
            limit->untold++;
            return false;
        }
        if (is_expired)
            slot = i;
    }
    if (slot == LOG_LIMIT_EVENTS_MAX) {
        limit->untold++;
        return false;
    }
    limit->logged[slot].key = key;
    limit->logged[slot].expires_ns = now_ns + WINDOW_NS;
    return true;
}
