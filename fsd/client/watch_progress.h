/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Up to which revision a stream of watches has told everything. In etcd before 3.5.8 that word may overtake events: it holds when one comes that was
 * asked for later. Pure.
 */
#ifndef FSD_CLIENT_WATCH_PROGRESS_H
#define FSD_CLIENT_WATCH_PROGRESS_H

#include <stdint.h>

#include "common/clock.h"

#define WATCH_PROGRESS_SETTLE_NS (5 * NS_PER_S / 2)

struct watch_progress {
    int64_t rev; /* 0: nothing was said */
    int64_t since_ns;
};

/* The store says that all was told up to rev. Returns the revision up to which that is sure; 0: none. */
static inline int64_t watch_progress_confirm(struct watch_progress *s, int64_t rev, int64_t now_ns)
{
    int64_t sure = s->rev;

    if (now_ns - s->since_ns < WATCH_PROGRESS_SETTLE_NS)
        return 0;
    *s = (struct watch_progress){rev, now_ns};
    return sure;
}

#endif
