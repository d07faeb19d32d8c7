/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the watches at each scrape, so that creating and canceling one costs nothing. */
#include "common/metrics.h"
#include "raftd/api/watch/streams.h"

void api_write_watch_metrics(const struct api *a, struct metrics *m)
{
    const struct watch_stream *s;
    unsigned streams = 0, watches = 0;

    TAILQ_FOREACH (s, &a->watches->streams, link) {
        streams++;
        watches += HASH_COUNT(s->by_id);
    }
    metrics_gauge(m, "etcd_debugging_mvcc_watch_stream_total", streams, "Open watch streams.");
    metrics_gauge(m, "etcd_debugging_mvcc_watcher_total", watches, "Watches on all streams.");
}
