/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leaving a line when nobody waits for it any more. It is asked for until it is done, or the lease is over: a client that has gone away from his
 * call may keep his lease, and a key that stayed would keep all others waiting.
 */
#include <stdlib.h>

#include "common/clock.h"
#include "common/mem.h"
#include "raftd/api/locks/wait_queue.h"

struct leaver {
    TAILQ_ENTRY(leaver) link;
    struct api *api;
    int64_t lease;
    struct buf key; /* empty: the lease goes */
    struct node_request *request;
    struct loop_timer again;
};

static void leaver_free(struct leaver *l)
{
    if (l->request)
        node_cancel(l->api->node, l->request);
    loop_timer_cancel(l->api->loop, &l->again);
    TAILQ_REMOVE(&l->api->leavers, l, link);
    buf_fini(&l->key);
    free(l);
}

static void on_left(void *arg, enum status st, struct slice answer)
{
    struct leaver *l = arg;
    struct api *a = l->api;

    (void)answer;
    l->request = NULL;
    if (st == ST_OK || !leases_find(node_leases(a->node), l->lease))
        leaver_free(l);
    else
        loop_timer_set(a->loop, &l->again, loop_now_ns(a->loop) + NS_PER_S);
}

static void leave(void *arg)
{
    struct leaver *l = arg;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Etcdserverpb__DeleteRangeRequest delete = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    bool is_key = buf_len(&l->key);
    enum status st;

    revoke.id = l->lease;
    delete.key = line_bytes(&l->key);
    st = line_propose(l->api, NULL, is_key ? COMMAND_DELETE_RANGE : COMMAND_LEASE_REVOKE, is_key ? &delete.base : &revoke.base, on_left, l,
                      &l->request);
    if (st != ST_OK)
        on_left(l, st, slice_of(NULL, 0));
}

void line_leave(struct api *a, int64_t lease, struct slice key)
{
    struct leaver *l = mem_zero(sizeof *l);

    l->api = a;
    l->lease = lease;
    buf_append_slice(&l->key, key);
    loop_timer_init(&l->again, leave, l);
    TAILQ_INSERT_TAIL(&a->leavers, l, link);
    leave(l);
}

void line_drop_leavers(struct api *a)
{
    while (!TAILQ_EMPTY(&a->leavers))
        leaver_free(TAILQ_FIRST(&a->leavers));
}
