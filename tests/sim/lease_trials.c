/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Two trials of a lease in a cluster that has no other faults. A lease whose client keeps trying survives the loss of the quorum. A lease
 * without keep-alives expires while the leader keeps changing.
 */
#include "common/clock.h"
#include "common/codec.h"
#include "proto/wire.h"
#include "tests/sim/run.h"

#define FIRST_ID 900000000 /* between the IDs of leases.c and plan.c */
#define TTL_TICKS 50       /* rounded up to seconds */
#define RENEWALS_PER_TTL 3
#define OUTAGE_TTLS 2
#define EXPIRY_TTLS 5    /* two by design; the rest is for slow clocks and elections */
#define PATIENCE_TTLS 20 /* for one step of a trial */

enum { GRANT_TTL = 1, GRANT_ID }; /* proto/rpc.proto */

struct trial {
    struct run *run;
    int64_t id, ttl_s;
    unsigned pending;     /* requests */
    int64_t renew_ns;     /* the time of the next keep-alive; INT64_MAX: the client sends none */
    unsigned renewals;    /* that were acknowledged */
    bool exists, is_lost; /* according to the responses */
};

static int64_t ttl_ns(const struct trial *t)
{
    return t->ttl_s * NS_PER_S;
}

static void on_granted(void *arg, enum status st, struct slice answer)
{
    struct trial *t = arg;

    (void)answer;
    t->pending--;
    t->exists |= st == ST_OK;
}

static void on_renewed(void *arg, enum status st, struct slice answer)
{
    struct trial *t = arg;

    t->pending--;
    if (st != ST_OK || t->renew_ns == INT64_MAX)
        return;
    t->is_lost |= !get_le64(answer.data);
    t->renewals++;
    t->renew_ns = t->run->world.now_ns + ttl_ns(t) / RENEWALS_PER_TTL;
}

static bool is_serving(const struct sim_member *m)
{
    return member_is_awake(m) && member_is_in(m);
}

/* Like a client with a list of endpoints, it tries the next member if one is down. Returns any member if none serves. */
static struct sim_member *draw_endpoint(struct cluster *c)
{
    struct sim_member *m = cluster_draw(c);

    for (unsigned i = 1; i < c->count && !is_serving(m); i++)
        m = &c->members[(m->number + 1) % c->count];
    return m;
}

/* Lets one tick pass. A keep-alive that is due is sent at every tick, until one is acknowledged. */
static void step(struct trial *t)
{
    struct world *w = &t->run->world;
    struct sim_member *m = draw_endpoint(&t->run->cluster);

    if (w->now_ns >= t->renew_ns && is_serving(m)) {
        t->pending += node_request_lease(m->node, LEASE_RENEW, t->id, member_now(m) + 2 * w->tick_ns, on_renewed, t, NULL) == ST_OK;
        member_run(m);
    }
    world_run(w, w->tick_ns);
}

/* Returns whether the lease was granted. The store may be at one of its limits. */
static bool grant(struct trial *t)
{
    struct sim_member *m = cluster_leader(&t->run->cluster, 0);
    struct op op = {0};
    struct buf request = {0};
    struct principal who;

    if (!m || !is_serving(m))
        return false;
    who = client_prepare(m, 0, &op);
    wire_int(&request, GRANT_TTL, t->ttl_s);
    wire_int(&request, GRANT_ID, t->id);
    t->pending +=
        node_propose(m->node, &who, COMMAND_LEASE_GRANT, buf_slice(&request), client_deadline_ns(m), on_granted, t, NULL) == ST_OK;
    buf_fini(&request);
    member_run(m);
    while (t->pending)
        step(t);
    return t->exists;
}

static void ignore(void *arg, enum status st, struct slice answer)
{
    (void)arg, (void)st, (void)answer;
}

/* Asks the leader to hand over to another voter. Waits until a voter has applied the new term, but at most a quarter of the TTL. */
static void hand_over(struct trial *t)
{
    struct cluster *c = &t->run->cluster;
    struct sim_member *m = cluster_leader(c, 0);
    int64_t end_ns = c->world->now_ns + ttl_ns(t) / 4;
    const struct raft_conf *conf;
    raft_term term;
    raft_id to;

    if (!m || !is_serving(m))
        return;
    conf = &node_members(m->node)->conf;
    term = node_leases(m->node)->term;
    do
        to = cluster_draw(c)->number + 1;
    while (conf->voter_count > 1 && (to == m->number + 1 || !raft_conf_is_voter(conf, to)));
    if (node_transfer_leader(m->node, to, client_deadline_ns(m), ignore, NULL, NULL) != ST_OK)
        return;
    member_run(m);
    while (m->node && node_leases(m->node)->term == term && c->world->now_ns < end_ns)
        step(t);
}

/* Stops or pauses random voters, until the others are no quorum. */
static void stop_majority(struct trial *t, int64_t until_ns)
{
    struct cluster *c = &t->run->cluster;
    struct raft_conf conf = node_members(cluster_newest(c)->node)->conf;
    bool pauses = world_chance(c->world, 300);

    for (;;) {
        struct sim_member *m = cluster_draw(c);
        unsigned awake = 0;
        for (unsigned i = 0; i < c->count; i++)
            awake += raft_conf_is_voter(&conf, i + 1) && member_is_awake(&c->members[i]);
        if (2 * awake <= conf.voter_count)
            return;
        if (member_is_awake(m) && pauses)
            m->actor->paused_until_ns = until_ns;
        else if (member_is_awake(m))
            member_crash(m, MEMBER_KILLED);
    }
}

static void await_renewal(struct trial *t)
{
    int64_t end_ns = t->run->world.now_ns + PATIENCE_TTLS * ttl_ns(t);

    for (unsigned before = t->renewals; t->renewals == before; step(t))
        SIM_ASSERT(t->run->world.now_ns < end_ns, "progress: no member renews lease %lld", (long long)t->id);
}

static void survive_outage(struct trial *t)
{
    struct world *w = &t->run->world;
    int64_t until_ns;

    t->renew_ns = w->now_ns;
    await_renewal(t);
    hand_over(t); /* as a leader does at SIGTERM */
    until_ns = w->now_ns + OUTAGE_TTLS * ttl_ns(t);
    stop_majority(t, until_ns);
    while (w->now_ns < until_ns)
        step(t);
    faults_end(t->run);
    await_renewal(t);
    SIM_CHECK(!t->is_lost, "outage: lease %lld ended although its client kept trying to renew it", (long long)t->id);
    SIM_COUNT(LEASE_OUTAGES, 1);
    t->renew_ns = INT64_MAX;
    while (t->pending)
        step(t);
}

static bool exists(struct trial *t)
{
    const struct sim_member *m = cluster_newest(&t->run->cluster);

    return !m || leases_find(node_leases(m->node), t->id);
}

static void expire_despite_leader_changes(struct trial *t)
{
    struct world *w = &t->run->world;
    int64_t end_ns = w->now_ns + EXPIRY_TTLS * ttl_ns(t);

    while (exists(t) && w->now_ns < end_ns) {
        int64_t next_ns = w->now_ns + world_between(w, ttl_ns(t) / 10, ttl_ns(t) / 2);
        hand_over(t);
        while (exists(t) && w->now_ns < next_ns)
            step(t);
    }
    SIM_CHECK(!exists(t), "expiry: lease %lld outlives %d TTLs without a keep-alive", (long long)t->id, EXPIRY_TTLS);
}

void lease_trials_run(struct run *run)
{
    struct trial t = {.run = run, .id = FIRST_ID, .ttl_s = TTL_TICKS * run->world.tick_ns / NS_PER_S + 1, .renew_ns = INT64_MAX};

    if (!grant(&t))
        return;
    survive_outage(&t);
    expire_despite_leader_changes(&t);
}
