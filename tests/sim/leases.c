/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients that hold a lease each, and renew it now and then, or give it up. None ends before its time, whatever happens to members. And none that
 * is given up outlives three times its own: of the time in which somebody led who could end it, and one member heard all of that.
 */
#include <string.h>

#include "common/clock.h"
#include "common/codec.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/internal.h"
#include "raftd/node/lease/lessor.h"
#include "tests/sim/ask.h"
#include "tests/sim/run.h"

#define TTL_MAX_S 4
#define FASTEST_CLOCK_PERCENT 110 /* of a member: what it counts is over sooner */
#define OUTLIVES 3                /* its time, at most */
#define GIVEN_UP 3                /* each third lease, when it was renewed */

static void next_step(void *arg, unsigned number, uint64_t epoch, const uint8_t *bytes, size_t len);

/* Some come when it is nearly over, or just was. */
static void step_later(struct holder *h)
{
    struct run *run = h->run;
    int64_t ttl_ns = h->ttl_s * NS_PER_S, from_ns = h->number % 2 ? ttl_ns * 9 / 10 : 0,
            to_ns = h->number % 2 ? ttl_ns * 21 / 20 : ttl_ns / 2;

    if (run->weather != WEATHER_REST)
        world_at(&run->world, run->world.now_ns + world_between(&run->world, from_ns, to_ns), next_step, run, h->number, run->epoch, NULL,
                 0);
}

/* From when it was asked for, as its holder counts it. */
static void note_promise(struct holder *h)
{
    h->promised_ns = h->asked_ns + h->ttl_s * NS_PER_S / FASTEST_CLOCK_PERCENT * 100;
}

static void on_granted(void *arg, enum status st, struct slice answer)
{
    struct holder *h = arg;

    (void)answer;
    h->waiting = false;
    h->has_lease = st == ST_OK; /* else another one is asked for, with another id */
    if (h->has_lease)
        note_promise(h);
    step_later(h);
}

/* ---- leases that nobody renews ---- */

/* A copy of the last renewal may be on its way. */
static void leave(struct holder *h, struct left_lease *place)
{
    const struct world *w = &h->run->world;

    *place = (struct left_lease){
        .id = h->id, .ttl_s = h->ttl_s, .promised_ns = h->promised_ns, .since_ns = h->run->served_ns + w->late_ns + w->delay_tail_ns};
    h->has_lease = false;
}

static bool goes_on(const struct run *run, const struct sim_member *m)
{
    int64_t now = run->world.now_ns;

    return m->up && m->paused_until_ns <= now && m->disk_stalled_until_ns <= now && m->storage_stalled_until_ns <= now && !m->is_full &&
           !m->node->applying->awaits_record; /* which stores no more than so much of the log */
}

static bool hears(const struct run *run, const struct sim_member *leader, const struct sim_member *m)
{
    return goes_on(run, m) && m->node->raft->term == leader->node->raft->term && !run->world.cut[leader->number][m->number] &&
           !run->world.cut[m->number][leader->number];
}

/* One that needs a snapshot stores nothing until it is there. */
static bool follows(const struct run *run, const struct sim_member *leader, unsigned i)
{
    struct raft_progress p = {.state = RAFT_PROBE};

    (void)raft_get_progress(leader->node->raft, i + 1, &p);
    return hears(run, leader, &run->members.members[i]) && p.state != RAFT_SNAPSHOT;
}

/* The member that leads, and hears enough others; NULL: there is none. */
static const struct sim_member *find_leader(const struct run *run)
{
    const struct sim_member *leader = NULL;
    unsigned followers = 0;

    for (unsigned i = 0; i < run->members.count; i++) {
        const struct sim_member *m = &run->members.members[i];
        if (goes_on(run, m) && lessor_is_primary(m->node) && (!leader || m->node->raft->term > leader->node->raft->term))
            leader = m;
    }
    for (unsigned i = 0; leader && i < run->members.count; i++)
        followers += raft_conf_is_voter(&leader->node->raft->conf, i + 1) && follows(run, leader, i);
    return leader && 2 * followers > leader->node->raft->conf.voter_count && !raft_conf_is_joint(&leader->node->raft->conf) ? leader : NULL;
}

/* Since when one member, at least, was neither started nor out of hearing: it knows how old leases are. */
static int64_t known_since(struct run *run, const struct sim_member *leader)
{
    int64_t first_ns = run->served_ns;

    for (unsigned i = 0; i < run->members.count; i++) {
        struct moment *m = &run->moments[i];
        if (!hears(run, leader, &run->members.members[i]))
            m->began_ns = run->served_ns;
        if (m->began_ns < first_ns)
            first_ns = m->began_ns;
    }
    return first_ns;
}

void holders_look(struct run *run)
{
    int64_t now = run->world.now_ns, since = run->looked_ns;
    const struct sim_member *leader;
    int64_t known_ns;

    if (now < since + run->members.tick_ns)
        return;
    run->looked_ns = now;
    leader = find_leader(run);
    if (!leader || state_is_applying(&leader->node->state)) /* a tree is moved, some keys a tick: ends of leases wait behind it */
        return;
    run->served_ns += now - since < 2 * run->members.tick_ns ? now - since : run->members.tick_ns;
    known_ns = known_since(run, leader);
    for (unsigned i = 0; i < 2 * HOLDERS; i++) {
        struct left_lease *l = &run->left[i];
        int64_t from_ns = known_ns > l->since_ns ? known_ns : l->since_ns;
        if (!l->id)
            continue;
        if (!leases_find(node_leases(leader->node), l->id)) {
            SIM_CHECK(now >= l->promised_ns, "lease %lld ended %lld ms early", (long long)l->id,
                      (long long)((l->promised_ns - now) / NS_PER_MS));
            l->id = 0;
            continue;
        }
        SIM_CHECK(run->served_ns - from_ns <= OUTLIVES * l->ttl_s * NS_PER_S, "lease %lld, of %lld s, is there after %lld ms",
                  (long long)l->id, (long long)l->ttl_s, (long long)((run->served_ns - from_ns) / NS_PER_MS));
    }
}

/* ---- renewing ---- */

static void on_renewed(void *arg, enum status st, struct slice answer)
{
    struct holder *h = arg;
    int64_t now = h->run->world.now_ns;

    h->waiting = false;
    if (st == ST_OK && get_le64(answer.data)) {
        note_promise(h);
        if (h->id / HOLDERS % GIVEN_UP == 0 && !h->run->left[h->number].id)
            leave(h, &h->run->left[h->number]);
    } else if (st == ST_OK) {
        SIM_CHECK(now >= h->promised_ns, "lease %lld ended %lld ms early", (long long)h->id,
                  (long long)((h->promised_ns - now) / NS_PER_MS));
        h->has_lease = false;
    }
    step_later(h);
}

static enum status ask_for_another(struct holder *h, struct sim_member *m)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    struct buf b;
    enum status st;

    grant.id = h->id += HOLDERS;
    grant.ttl = h->ttl_s = world_between(&h->run->world, 1, TTL_MAX_S);
    b = ask_packed(&grant.base);
    st = node_propose(m->node, NULL, COMMAND_LEASE_GRANT, buf_slice(&b), INT64_MAX, on_granted, h, NULL);
    buf_fini(&b);
    return st;
}

static void ask(struct holder *h, struct sim_member *m)
{
    enum status st;

    h->waiting = true;
    h->asked_ns = h->run->world.now_ns;
    st = h->has_lease ? node_request_lease(m->node, LEASE_RENEW, h->id, INT64_MAX, on_renewed, h, NULL) : ask_for_another(h, m);
    h->waiting = st == ST_OK;
    if (st != ST_OK)
        step_later(h);
}

static void next_step(void *arg, unsigned number, uint64_t epoch, const uint8_t *bytes, size_t len)
{
    struct run *run = arg;
    struct holder *h = &run->holders[number];
    struct sim_member *m = &run->members.members[rng_below(&run->world.rng, run->members.count)];

    (void)bytes;
    (void)len;
    if (epoch != run->epoch || h->waiting)
        return;
    if (!m->up || m->paused_until_ns > run->world.now_ns) {
        step_later(h);
        return;
    }
    ask(h, m);
    member_run(m);
}

void holders_start(struct run *run)
{
    for (unsigned i = 0; i < HOLDERS; i++) {
        struct holder *h = &run->holders[i];
        if (!h->run)
            *h = (struct holder){.run = run, .number = i, .id = i + 1, .ttl_s = TTL_MAX_S};
        world_at(&run->world, run->world.now_ns, next_step, run, i, run->epoch, NULL, 0);
    }
}

void holders_forget(struct run *run)
{
    for (unsigned i = 0; i < HOLDERS; i++)
        run->holders[i].promised_ns = 0;
    memset(run->left, 0, sizeof run->left);
}

void holders_check_ends(struct run *run)
{
    for (unsigned i = 0; i < HOLDERS; i++)
        if (run->holders[i].has_lease)
            leave(&run->holders[i], &run->left[HOLDERS + i]);
    run_pass(run, OUTLIVES * TTL_MAX_S * NS_PER_S / run->members.tick_ns);
    run_to_rest(run, "the end of all leases");
    for (unsigned i = 0; i < run->members.count; i++) {
        const struct sim_member *m = &run->members.members[i];
        SIM_CHECK(!member_is_in(m) || !leases_count(node_leases(m->node)), "member %u: a lease outlives its time", i);
    }
}
