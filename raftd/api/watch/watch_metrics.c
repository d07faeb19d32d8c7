/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the watches at each scrape, so that creating and canceling one costs nothing. */
#include "common/metrics.h"
#include "raftd/api/watch/streams.h"

void api_write_watch_metrics(const struct api *a, struct metrics *m)
{
    const struct watch_stream *s;
    const struct watch *w;
    unsigned streams = 0, watches = 0, slow = 0;

    TAILQ_FOREACH (s, &a->watches->streams, link) {
        streams++;
        watches += HASH_COUNT(s->by_id);
        TAILQ_FOREACH (w, &s->watches, link)
            slow += !watch_is_synced(w->watcher);
    }
    metrics_gauge(m, "etcd_debugging_mvcc_watch_stream_total", streams, "Open watch streams.");
    metrics_gauge(m, "etcd_debugging_mvcc_watcher_total", watches, "Watches on all streams.");
    metrics_gauge(m, "etcd_debugging_mvcc_slow_watcher_total", slow, "Watches that are behind the current revision.");
}
