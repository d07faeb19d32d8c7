/* SPDX-License-Identifier: Apache-2.0 */
/* Computes and caches the hashes of compacted revisions. */
#include "raftd/node/compaction/kept_hashes.h"

#include "common/clock.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/core/read_ahead.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"

#define BATCH_PAUSE_NS NS_PER_MS
#define WAITING_NS (5 * NS_PER_S) /* in the queue: space must be reclaimed even if compactions outpace hashing */

static bool is_unfinished(const struct kept_hash *k)
{
    return k->hasher.rev && !mvcc_hash_is_done(&k->hasher);
}

/* Releases the history that the hash needed. */
static void release(struct node *n, struct kept_hash *k)
{
    struct kept_hashes *all = n->kept_hashes;

    if (all->current == k) {
        read_ahead_fini(&all->ahead);
        all->current = NULL;
    }
    if (!k->hold.is_held)
        return;
    mvcc_release(&k->hold);
    compaction_start_reclaiming(n);
}

static void discard(struct node *n, struct kept_hash *k)
{
    release(n, k);
    k->hasher.rev = 0;
}

/* Returns a free slot, or that of the oldest revision. The hash in progress is never evicted, or none might ever finish. */
static struct kept_hash *pick_slot(struct kept_hashes *all)
{
    struct kept_hash *place = NULL;

    for (unsigned i = 0; i < KEPT_HASHES_MAX; i++) {
        struct kept_hash *k = &all->list[i];
        if (k != all->current && (!place || k->hasher.rev < place->hasher.rev))
            place = k;
    }
    return place;
}

void kept_hashes_add(struct node *n, const struct mvcc_hasher *begun, mvcc_rev compact_rev)
{
    struct kept_hash *k = pick_slot(n->kept_hashes);
    uint64_t used, quota;

    node_get_sizes(n, &used, &quota);
    if (n->state.index <= n->last_at_start || n->disk->space.need || used > n->options.bounds.hashed_bytes_max)
        return;
    discard(n, k);
    *k = (struct kept_hash){
        .hasher = *begun, .compact_rev = compact_rev, .compacted_ns = n->now_ns, .value_bytes_max = used + KEPT_HASH_SURPLUS_BYTES};
    if (!is_unfinished(k))
        return;
    mvcc_hold(n->state.store, &k->hold, begun->base);
    if (!n->kept_hashes->task.is_queued)
        task_queue(&n->kept_hashes->task);
}

bool kept_hashes_need(const struct node *n, mvcc_rev rev)
{
    for (unsigned i = 0; i < KEPT_HASHES_MAX; i++) {
        const struct kept_hash *k = &n->kept_hashes->list[i];
        if (is_unfinished(k) && k->hasher.rev <= rev)
            return true;
    }
    return false;
}

bool node_kept_hash(const struct node *n, mvcc_rev rev, struct mvcc_hasher *ret_hash, mvcc_rev *ret_compact_rev)
{
    for (unsigned i = 0; rev > 0 && i < KEPT_HASHES_MAX; i++) {
        const struct kept_hash *k = &n->kept_hashes->list[i];
        if (k->hasher.rev != rev)
            continue;
        *ret_hash = k->hasher;
        *ret_compact_rev = k->compact_rev;
        return true;
    }
    return false;
}

/* ---- computing ---- */

static void discard_costly_hashes(struct node *n)
{
    struct kept_hashes *all = n->kept_hashes;

    for (unsigned i = 0; i < KEPT_HASHES_MAX; i++) {
        struct kept_hash *k = &all->list[i];
        bool waits_long = k != all->current && n->now_ns - k->compacted_ns >= WAITING_NS;
        if (!is_unfinished(k))
            continue;
        if (waits_long || n->disk->space.need || k->hasher.value_bytes > k->value_bytes_max)
            discard(n, k);
    }
}

/* Picks the oldest revision, so that the oldest history can be reclaimed first. */
static struct kept_hash *pick_next(struct kept_hashes *all)
{
    struct kept_hash *next = NULL;

    for (unsigned i = 0; i < KEPT_HASHES_MAX; i++) {
        struct kept_hash *k = &all->list[i];
        if (is_unfinished(k) && (!next || k->hasher.rev < next->hasher.rev))
            next = k;
    }
    return next;
}

static void hash_step(void *arg)
{
    struct node *n = arg;
    struct kept_hashes *all = n->kept_hashes;
    enum status st; /* the store records corruption itself */

    discard_costly_hashes(n);
    if (!all->current) {
        all->current = pick_next(all);
        all->ahead.next = 0;
    }
    if (!all->current)
        return;
    if (read_ahead_hash(n, &all->ahead, &all->current->hasher, &st) == HASH_ENDED) {
        if (st == ST_OK)
            release(n, all->current);
        else
            discard(n, all->current);
    }
    task_queue_at(&all->task, n->now_ns + BATCH_PAUSE_NS);
}

void kept_hashes_init(struct node *n)
{
    task_init(&n->kept_hashes->task, &n->scheduler, TASK_BACKGROUND, hash_step, n);
}

void kept_hashes_fini(struct node *n)
{
    for (unsigned i = 0; i < KEPT_HASHES_MAX; i++)
        mvcc_release(&n->kept_hashes->list[i].hold);
}
