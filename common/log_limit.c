/* SPDX-License-Identifier: Apache-2.0 */
#include "common/log_limit.h"

#include "common/clock.h"
#include "common/crc32c.h"

#define OLD_AFTER_NS (60 * NS_PER_S)

bool log_limit_allows(struct news *n, uint64_t whom, struct slice why, int64_t now_ns)
{
    uint64_t what = whom ^ ((uint64_t)crc32c(0, why.data, why.len) << 32);
    unsigned place = LOG_LIMIT_EVENTS_MAX;

    for (unsigned i = 0; i < LOG_LIMIT_EVENTS_MAX; i++) {
        bool is_old = n->told[i].old_at_ns <= now_ns;
        if (!is_old && n->told[i].what == what) {
            n->untold++;
            return false;
        }
        if (is_old)
            place = i;
    }
    if (place == LOG_LIMIT_EVENTS_MAX) {
        n->untold++;
        return false;
    }
    n->told[place].what = what;
    n->told[place].old_at_ns = now_ns + OLD_AFTER_NS;
    return true;
}
