/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A watch in the middle of a revision holds events that it cannot send: all of them without fragments, and otherwise the last ones until
 * its client reads. Clients share the memory for those events equally.
 */
#include <stdlib.h>

#include "common/mem.h"
#include "raftd/api/watch/streams.h"

static int compare_clients(const void *a, const void *b)
{
    uintptr_t x = (uintptr_t)(*(struct watch *const *)a)->client, y = (uintptr_t)(*(struct watch *const *)b)->client;

    return (x > y) - (x < y);
}

/* A watch with fragments loses only its connection, and can continue on a new one. */
static void drop_events(struct watch *w)
{
    if (!w->fragment) {
        watch_end_oversized(w);
        return;
    }
    grpc_call_evict(w->stream->call, "the client's unsent watch events exceed its share of the memory (--memory-bytes)");
    event_queue_take(&w->unsent, &w->stream->unsent_bytes, NULL);
}

void watch_limit_incomplete(struct api *a, size_t bytes_max)
{
    size_t count = 0, cap = 0, clients = 1;
    struct watch *w, **watches = NULL;

    TAILQ_FOREACH (w, &a->watches->dirty, dirty_link)
        if (watch_is_inside(a->watches->hub, w->watcher)) {
            watches = mem_grow(watches, &cap, count + 1, sizeof(struct watch *));
            watches[count++] = w;
        }
    if (count)
        qsort(watches, count, sizeof(struct watch *), compare_clients);
    for (size_t i = 1; i < count; i++)
        clients += watches[i]->client != watches[i - 1]->client;
    for (size_t first = 0, end = 0; first < count; first = end) {
        size_t held = 0;
        while (end < count && watches[end]->client == watches[first]->client)
            held += event_queue_memory(&watches[end++]->unsent);
        for (size_t i = first; i < end && held > bytes_max / clients && a->budget.event_bytes > bytes_max; i++)
            drop_events(watches[i]);
    }
    free(watches);
}
