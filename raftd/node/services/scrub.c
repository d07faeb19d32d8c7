/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A pass reads the segments slowly, and from the disk, because the page cache would show what they once were. The first pass starts at a
 * random time within the period, so that members do not read at the same time, and one that restarts often is still scrubbed.
 */
#include "raftd/node/services/scrub.h"

#include "common/clock.h"
#include "common/planted.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"

#define BATCH_PAUSE_NS (50 * NS_PER_MS)

static void on_marker_applied(void *arg, enum status st, struct slice response)
{
    struct node *n = arg;

    (void)response;
    if (st == ST_OK) /* otherwise the next pass tries again */
        storage_retire_log(n);
}

/* The log keeps the file with the checkpoint's last entry, so an empty transaction has to go into the new file. */
static void replace_log(struct node *n)
{
    enum status ignored;

    if (!n->last_status.leader || !node_has_caught_up(n))
        return;
    storage_roll_log(n);
    ignored = node_propose(n, NULL, COMMAND_TXN, slice_of(NULL, 0), n->now_ns + node_request_timeout_ns(n), on_marker_applied, n, NULL);
    (void)ignored; /* the next pass tries again */
}

/* Returns whether the pass continues. */
static bool verify_batch(struct node *n)
{
    struct scrub *s = n->scrub;
    struct error damage;
    mvcc_rev upto;

    if (!read_ahead_is_there(n, &s->ahead, s->walk.at.main, &upto))
        return true;
    if (mvcc_scrub_step(n->state.store, &s->walk, upto) == ST_OK)
        return !mvcc_scrub_is_done(&s->walk);
    mvcc_get_damage(n->state.store, &damage);
    node_report_event(n, &(struct node_event){.kind = NODE_SCRUB_FAILED, .why = damage.text});
    return false;
}

static void scrub_step(void *arg)
{
    struct node *n = arg;
    struct scrub *s = n->scrub;

    if (!s->is_running) {
        s->ahead.next = 0;
        s->ahead.from_disk = true;
        s->walk = mvcc_scrub_begin(n->state.store);
    }
    s->is_running = verify_batch(n);
    if (!s->is_running && !PLANTED(scrub_keeps_log))
        replace_log(n);
    task_queue_at(&s->task, n->now_ns + (s->is_running ? BATCH_PAUSE_NS : n->options.scrub_ns));
}

void scrub_on_tick(struct node *n)
{
    struct task *task = &n->scrub->task;

    if (!n->options.scrub_ns || task->is_queued)
        return;
    task_init(task, &n->scheduler, TASK_BACKGROUND, scrub_step, n);
    task_queue_at(task, n->now_ns + 1 + (int64_t)rng_below(&n->rng, (uint64_t)n->options.scrub_ns));
}
