/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Damage that nobody reads waits until the other copies are damaged too. So each scrub_ns every record is read again, slowly, and from the
 * disk: the page cache would show what it once was. What is damaged is found as by any read, and the owner heals (heal.c).
 * The first time comes anywhere within that period, so that members do not read at the same time, and one that is restarted often
 * is read all the same.
 */
#include "raftd/node/services/scrub.h"

#include "common/clock.h"
#include "raftd/node/core/read_ahead.h"
#include "raftd/node/internal.h"

#define SLICE_PAUSE_NS (50 * NS_PER_MS)

/* It reads on behind a compaction: the hash is of no use, and nobody wants it. */
static bool goes_on(struct node *n, struct mvcc_hasher *walk)
{
    struct mvcc_hasher again;

    if (mvcc_hash_begin(n->state.store, 0, &again) != ST_OK)
        return false;
    again.main = walk->main;
    again.sub = walk->sub;
    *walk = again;
    return true;
}

static void scrub_step(void *arg)
{
    struct node *n = arg;
    struct scrub *s = n->scrub;
    enum status st; /* damage is noted by the store */

    if (!s->is_running) {
        s->ahead.next = 0;
        s->ahead.from_disk = true;
        s->is_running = mvcc_hash_begin(n->state.store, 0, &s->walk) == ST_OK;
    }
    if (s->is_running && read_ahead_hash(n, &s->ahead, &s->walk, &st) == HASH_ENDED)
        s->is_running = st == ST_COMPACTED && goes_on(n, &s->walk);
    task_queue_at(&s->task, n->now_ns + (s->is_running ? SLICE_PAUSE_NS : n->options.scrub_ns));
}

void scrub_on_tick(struct node *n)
{
    struct task *task = &n->scrub->task;

    if (!n->options.scrub_ns || task->is_queued)
        return;
    task_init(task, &n->scheduler, TASK_BACKGROUND, scrub_step, n);
    task_queue_at(task, n->now_ns + 1 + (int64_t)rng_below(&n->rng, (uint64_t)n->options.scrub_ns));
}
