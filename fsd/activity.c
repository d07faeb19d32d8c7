/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the counters and the pending background work of a mount. */
#include "fsd/activity.h"

#include <inttypes.h>

#include "fsd/offline/offline_cache.h"
#include "fsd/client/watch.h"
#include "fsd/inotify/replay.h"

void activity_append_counters(const struct fs *fs, struct buf *out)
{
    const struct grpc_channel_counters *store = grpc_channel_counters(fs->channel);

    buf_printf(out, "blocked_calls %u\n", fs->parked_count);
    buf_printf(out, "store_received_bytes %" PRIu64 "\n", store->received_bytes);
    buf_printf(out, "store_requests %" PRIu64 "\n", store->requests);
    buf_printf(out, "store_sent_bytes %" PRIu64 "\n", store->sent_bytes);
}

void activity_append_pending(struct fs *fs, int64_t cluster_rev, struct buf *out)
{
    const struct {
        const char *name;
        bool is_pending;
    } rows[] = {
        {"requests", fs->op_count > 1},
        {"watch", !watch_has_heard(fs, cluster_rev)},
        {"invalidations",
         !notifier_is_done(fs->teller.notifier, fs->teller.last_repeated) || !notifier_is_done(fs->teller.notifier, fs->teller.last)},
        {"delayed-invalidations", !TAILQ_EMPTY(&fs->teller.waiting)},
        {"inotify", replay_is_busy(fs)},
        {"offline-cache", keep_is_busy(fs)},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (rows[i].is_pending)
            buf_printf(out, "%s\n", rows[i].name);
}
