/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Paces the blocking requests for exclusive locks on a mount that has many waiters. A member sorts the whole queue for each request, and
 * keeps it in memory until it responds. Thousands of requests at once would take gigabytes there, and would time out.
 *
 * While the backlog is not empty, a request is in flight or the timer is set, so every lock in it gets its turn.
 */
#include "fsd/locks/lock.h"

#define UNPACED_CALLS_MAX 1024u /* with up to this many blocked calls, all requests are sent at once */
#define PACED_REQUESTS_MAX 16u

static void count_request(struct lock *l)
{
    l->is_paced = true;
    l->all->paced_requests++;
}

static bool has_room(const struct locks *all)
{
    return all->fs->blocked->count <= UNPACED_CALLS_MAX || all->paced_requests < PACED_REQUESTS_MAX;
}

bool backlog_take_request(struct lock *l)
{
    struct locks *all = l->all;

    if (!l->is_blocking || l->ranges.list[0].kind != RANGE_EXCLUSIVE)
        return false;
    if (TAILQ_EMPTY(&all->backlog) && has_room(all)) {
        count_request(l);
        return false;
    }
    TAILQ_INSERT_TAIL(&all->backlog, l, backlog_link);
    l->is_in_backlog = true;
    return true;
}

void backlog_remove(struct lock *l)
{
    if (l->is_in_backlog)
        TAILQ_REMOVE(&l->all->backlog, l, backlog_link);
    l->is_in_backlog = false;
}

void backlog_on_request_end(struct lock *l)
{
    struct locks *all = l->all;

    if (!l->is_paced)
        return;
    l->is_paced = false;
    all->paced_requests--;
    if (!TAILQ_EMPTY(&all->backlog))
        loop_timer_set(all->fs->loop, &all->send_backlog, loop_now_ns(all->fs->loop));
}

void backlog_send(void *locks)
{
    struct locks *all = locks;
    struct lock *l;

    while ((l = TAILQ_FIRST(&all->backlog)) && has_room(all)) {
        backlog_remove(l);
        count_request(l);
        lock_send_request(l);
    }
}
