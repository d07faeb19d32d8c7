/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Confirms watch progress notifications. In etcd before 3.5.8 a notification can overtake events, so it is trusted only after a later
 * one has arrived. raftd marks its notifications as exact. Pure.
 */
#ifndef FSD_CLIENT_WATCH_PROGRESS_H
#define FSD_CLIENT_WATCH_PROGRESS_H

#include <stdint.h>

#include "common/clock.h"
#include "proto/rpc.pb-c.h"

#define WATCH_PROGRESS_SETTLE_NS (5 * NS_PER_S / 2)

struct watch_progress {
    int64_t rev; /* of the unconfirmed notification, or 0 */
    int64_t since_ns;
};

/* Records a notification, which must have a header. Returns the revision that is now confirmed, or 0. */
static inline int64_t watch_progress_confirm(struct watch_progress *s, const Etcdserverpb__WatchResponse *r, int64_t now_ns)
{
    int64_t confirmed = s->rev;

    if (r->exact)
        return r->header->revision;
    if (now_ns - s->since_ns < WATCH_PROGRESS_SETTLE_NS)
        return 0;
    *s = (struct watch_progress){r->header->revision, now_ns};
    return confirmed;
}

#endif
