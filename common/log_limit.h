/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What somebody outside can make happen as often as they like, and a log should tell: each thing once a minute, and no more than LOG_LIMIT_EVENTS_MAX
 * things in that time. Begins as zeroes.
 */
#ifndef COMMON_LOG_LIMIT_H
#define COMMON_LOG_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

#define LOG_LIMIT_EVENTS_MAX 64u

struct news {
    struct {
        uint64_t what;
        int64_t old_at_ns;
    } told[LOG_LIMIT_EVENTS_MAX];
    unsigned untold; /* since the last one that was told; whoever tells it sets it to 0 */
};

/* Is it to be told that this happens, which has this reason, to whom or through whom it happens? */
bool log_limit_allows(struct news *n, uint64_t whom, struct slice why, int64_t now_ns);

#endif
