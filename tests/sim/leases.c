/* SPDX-License-Identifier: Apache-2.0 */
/* Clients that hold a lease each, and renew or abandon it. No lease may end before its time. progress.c checks that all of them end. */
#include "common/clock.h"
#include "common/codec.h"
#include "proto/wire.h"
#include "tests/sim/run.h"

enum { GRANT_TTL = 1, GRANT_ID }; /* proto/rpc.proto */

static void next_step(void *arg, uint64_t unused);

/* Every other holder renews when its lease has nearly or just expired. */
static void step_later(struct holder *h)
{
    struct world *w = &h->run->world;
    int64_t ttl_ns = h->ttl_s * NS_PER_S;

    h->waiting = false;
    if (!h->run->deadline_ns)
        world_after(w, h->number % 2 ? world_between(w, ttl_ns * 9 / 10, ttl_ns * 21 / 20) : world_between(w, 0, ttl_ns / 2), &w->phase,
                    next_step, h, 0);
}

void holders_check(const struct run *run, const struct sim_member *m)
{
    for (unsigned i = 0; i < 2 * HOLDERS; i++) {
        const struct lease_promise *p = i % 2 ? &run->holders[i / 2].current : &run->holders[i / 2].abandoned;
        if (run->world.now_ns < p->until_ns && mvcc_applied_index(m->store) >= p->index && !leases_find(node_leases(m->node), p->id))
            history_check_expiry(p->id, p->until_ns, run->world.now_ns);
    }
}

void holders_forget(struct run *run)
{
    holders_on_restore(run, 0);
}

void holders_on_restore(struct run *run, raft_index index)
{
    for (unsigned i = 0; i < 2 * HOLDERS; i++) {
        struct lease_promise *p = i % 2 ? &run->holders[i / 2].current : &run->holders[i / 2].abandoned;
        if (p->index && p->index <= index)
            p->index = RESTORED_INDEX;
        else
            *p = (struct lease_promise){0};
    }
    for (size_t i = 0; i < run->cluster.history.plan_count; i++)
        run->cluster.history.plans[i].lease_end_ns = 0;
}

int64_t lease_earliest_end_ns(const struct world *w, int64_t ttl_s)
{
    return w->now_ns + ttl_s * NS_PER_S / FASTEST_CLOCK_PERCENT * 100;
}

static void on_granted(void *arg, enum status st, struct slice answer)
{
    struct holder *h = arg;

    (void)answer;
    h->has_lease = client_state_of(h->member, &h->request, st) == OP_DONE;
    if (h->has_lease) {
        h->abandoned = h->current;
        h->current =
            (struct lease_promise){.id = h->id, .until_ns = h->request.lease_end_ns, .index = mvcc_applied_index(h->member->store)};
    }
    step_later(h);
}

static void on_renewed(void *arg, enum status st, struct slice answer)
{
    struct holder *h = arg;
    bool is_done = client_state_of(h->member, &h->request, st) == OP_DONE;

    if (h->current.id != h->id) { /* holders_forget */
        h->has_lease = false;
    } else if (is_done && get_le64(answer.data)) {
        h->current.until_ns = h->request.lease_end_ns;
        h->has_lease = !world_chance(&h->run->world, 200);
    } else if (is_done) {
        history_check_expiry(h->current.id, h->current.until_ns, h->run->world.now_ns);
        h->has_lease = false;
    }
    step_later(h);
}

static enum status grant(struct holder *h, const struct principal *who)
{
    struct buf request = {0};
    enum status st;

    h->id = (h->id ? h->id : h->number + 1) + HOLDERS;
    wire_int(&request, GRANT_TTL, h->ttl_s);
    wire_int(&request, GRANT_ID, h->id);
    st = node_propose(h->member->node, who, COMMAND_LEASE_GRANT, buf_slice(&request), INT64_MAX, on_granted, h, NULL);
    buf_fini(&request);
    return st;
}

static void next_step(void *arg, uint64_t unused)
{
    struct holder *h = arg;
    struct sim_member *m = cluster_draw(&h->run->cluster);
    struct principal who;
    enum status st;

    (void)unused;
    if (h->waiting)
        return;
    if (!member_is_awake(m)) {
        step_later(h);
        return;
    }
    h->member = m;
    h->waiting = true;
    if (!h->has_lease)
        h->ttl_s = world_between(m->world, 1, LEASE_TTL_MAX_S);
    h->request.lease_end_ns = lease_earliest_end_ns(m->world, h->ttl_s);
    h->request.is_renewal = h->has_lease;
    who = client_prepare(m, h->number, &h->request);
    st = h->has_lease ? node_request_lease(m->node, LEASE_RENEW, h->id, INT64_MAX, on_renewed, h, NULL) : grant(h, &who);
    if (st != ST_OK)
        (h->has_lease ? on_renewed : on_granted)(h, st, slice_of(NULL, 0));
    member_run(m);
}

void holders_start(struct run *run)
{
    for (unsigned i = 0; i < HOLDERS; i++) {
        struct holder *h = &run->holders[i];
        if (!h->run)
            *h = (struct holder){.run = run, .number = i, .ttl_s = LEASE_TTL_MAX_S};
        world_after(&run->world, 0, &run->world.phase, next_step, h, 0);
    }
}
