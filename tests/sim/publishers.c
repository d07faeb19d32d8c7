/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients that publish by staged commits, as raftctl does: grant a lease, put the chunks, commit, and perhaps confirm. Each request goes
 * to any member. Some publishers omit a chunk, wait until the lease has nearly expired, discard their chunks, repeat a commit, or give up.
 */
#include "common/clock.h"
#include "proto/tree.pb-c.h"
#include "tests/sim/ask.h"
#include "tests/sim/run.h"
#include "tests/sim/tree_model.h"

#define PAUSE_TICKS 30 /* between two publications, besides the clients' pause; a batch of a commit takes a tick */

static void next_request(void *arg, uint64_t unused);

static void go_on(struct publisher *p, enum publisher_step step, int64_t pause_max_ns)
{
    struct run *run = p->run;

    p->step = step;
    p->waiting = false;
    if (!run->deadline_ns)
        world_within(&run->world, pause_max_ns, &run->world.phase, next_request, p, 0);
}

static void start_over(struct publisher *p)
{
    go_on(p, PUBLISHER_GRANTS, PAUSE_TICKS * p->run->world.tick_ns + p->run->think_ns);
}

/* ---- responses ---- */

static void on_granted(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;

    (void)answer;
    if (client_state_of(p->member, &p->request, st) == OP_DONE)
        go_on(p, PUBLISHER_UPLOADS, 0);
    else
        go_on(p, PUBLISHER_GRANTS, p->run->think_ns);
}

/* Returns the plan that has the publisher's next chunk. */
static const struct plan *uploading_plan(const struct publisher *p)
{
    const struct plan *plan = plan_of(&p->run->cluster.history, p->plan);

    return plan->has_rollback && p->chunk >= plan->count ? plan + 1 : plan;
}

static void on_uploaded(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;
    struct world *w = &p->run->world;
    const struct plan *plan = plan_of(&p->run->cluster.history, p->plan);

    (void)answer;
    if (st == ST_LEASE_NOT_FOUND)
        history_check_expiry(plan->lease, plan->lease_end_ns, w->now_ns);
    else
        client_state_of(p->member, &p->request, st);
    if (st == ST_LEASE_NOT_FOUND || world_chance(w, 10)) {
        start_over(p);
        return;
    }
    if (st == ST_OK)
        p->chunk += world_chance(w, 30) ? 2 : 1;
    plan = uploading_plan(p);
    if (p->chunk < plan->first + plan->count) {
        go_on(p, PUBLISHER_UPLOADS, st == ST_OK ? 0 : p->run->world.tick_ns);
        return;
    }
    p->purpose = world_chance(w, 50) ? COMMIT_DISCARDS : COMMIT_PUBLISHES;
    go_on(p, PUBLISHER_COMMITS, world_chance(w, 80) ? 2 * p->ttl_s * NS_PER_S : 0);
}

static enum op_state state_of_commit(struct publisher *p, struct op *op, enum status st, struct slice answer)
{
    struct sim_member *m = p->member;
    struct run *run = p->run;
    Raftfs__CommitResponse *r;
    enum op_state state;

    if (st == ST_STOPPED)
        return OP_UNKNOWN;
    notes_take(m); /* this member may be the first that has applied the entries before the commit */
    if (tree_check_rejection(&run->cluster.history, op, mvcc_revision(m->store), st)) {
        SIM_COUNT(MISSING_CHUNKS, st == ST_LEASE_NOT_FOUND);
        SIM_COUNT(LARGE_COMMITS, st == ST_OVER_MEMORY);
        SIM_COUNT(STALE_COMMITS, st == ST_STALE);
        SIM_COUNT(INVALID_COMMITS, st == ST_DUPLICATE_KEY || st == ST_BAD_ARGUMENT);
        return OP_REFUSED;
    }
    state = client_state_of(m, op, st);
    if (state != OP_DONE)
        return state;
    rules_on_acknowledged(m);
    r = raftfs__commit_response__unpack(NULL, answer.len, answer.data);
    SIM_ASSERT(r && r->header, "commits: the response cannot be decoded");
    op->rev = r->header->revision;
    op->succeeded = true;
    raftfs__commit_response__free_unpacked(r, NULL);
    SIM_COUNT(COMMITS, op->purpose == COMMIT_PUBLISHES);
    SIM_COUNT(DISCARDS, op->purpose != COMMIT_PUBLISHES);
    return OP_DONE;
}

static void on_committed(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;
    struct run *run = p->run;
    struct op *op = &run->cluster.history.ops[p->op];
    enum op_state state = state_of_commit(p, op, st, answer);
    bool publishes = p->purpose == COMMIT_PUBLISHES;

    p->status = st;
    history_end(&run->cluster.history, p->op, state);
    world_trace(&run->world, "  publisher %u on %u: op %zu plan %llu purpose %d: %s, rev %lld", p->number, p->member->number, p->op,
                (unsigned long long)op->plan, (int)op->purpose, status_text(st), (long long)op->rev);
    if (state == OP_DONE && publishes && plan_of(&run->cluster.history, p->plan)->has_rollback && world_chance(&run->world, 400)) {
        p->purpose = COMMIT_CONFIRMS;
        p->published_rev = op->rev;
        go_on(p, PUBLISHER_COMMITS, NS_PER_S);
    } else if (world_chance(&run->world, state == OP_DONE ? 30 : 500)) {
        if (state == OP_REFUSED && publishes && world_chance(&run->world, 700))
            p->purpose = COMMIT_DISCARDS;
        go_on(p, PUBLISHER_COMMITS, run->world.tick_ns);
    } else {
        start_over(p);
    }
}

/* ---- requests ---- */

/* Frees `request`. */
static void propose(struct publisher *p, struct op *op, enum command_kind kind, struct buf request, node_done_fn done_fn)
{
    struct sim_member *m = p->member;
    struct principal who = client_prepare(m, p->number, op);
    enum status st;

    p->waiting = true;
    st = node_propose(m->node, &who, kind, buf_slice(&request), client_deadline_ns(m), done_fn, p, NULL);
    buf_fini(&request);
    if (st == ST_OK)
        rules_on_accepted(m, 0, 0);
    else
        done_fn(p, st, slice_of(NULL, 0));
    member_run(m);
}

static void grant(struct publisher *p)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    struct run *run = p->run;
    mvcc_rev rev = mvcc_revision(p->member->store);

    p->plan = plan_draw(&run->cluster.history, &run->world, rev, tree_at(&run->cluster.history, rev).revs);
    p->chunk = 0;
    request.id = plan_of(&run->cluster.history, p->plan)->lease;
    request.ttl = p->ttl_s = world_between(&run->world, 1, LEASE_TTL_MAX_S);
    run->cluster.history.plans[p->plan - 1].lease_end_ns = lease_earliest_end_ns(&run->world, p->ttl_s);
    propose(p, &p->request, COMMAND_LEASE_GRANT, ask_packed(&request.base), on_granted);
}

static void commit(struct publisher *p)
{
    struct run *run = p->run;
    struct op *op;

    p->op = history_begin(&run->cluster.history, OP_COMMIT);
    op = &run->cluster.history.ops[p->op];
    op->key = (unsigned)rng_below(&run->world.rng, SIM_KEYS);
    op->purpose = p->purpose;
    op->plan = p->plan + (p->purpose == COMMIT_CONFIRMS);
    op->user = client_draw_user(run);
    op->lease_end_ns = lease_earliest_end_ns(&run->world, ROLLBACK_TTL_S);
    op->expected = p->published_rev;
    propose(p, op, COMMAND_COMMIT, plan_commit(&run->cluster.history, op), on_committed);
}

void publisher_discard(struct publisher *p, struct sim_member *m)
{
    p->member = m;
    p->purpose = COMMIT_DISCARDS;
    commit(p);
}

static void next_request(void *arg, uint64_t unused)
{
    struct publisher *p = arg;
    struct run *run = p->run;
    struct sim_member *m = cluster_draw(&run->cluster);

    (void)unused;
    if (p->waiting)
        return;
    if (!member_is_awake(m) || !member_is_in(m)) {
        go_on(p, p->step, run->world.tick_ns + run->think_ns / 10);
        return;
    }
    p->member = m;
    if (p->step == PUBLISHER_GRANTS)
        grant(p);
    else if (p->step == PUBLISHER_UPLOADS)
        propose(p, &p->request, COMMAND_PUT, plan_put_chunk(uploading_plan(p), p->chunk), on_uploaded);
    else
        commit(p);
}

void publishers_start(struct run *run)
{
    for (unsigned i = 0; run->is_fleet && i < PUBLISHERS; i++) {
        run->publishers[i].run = run;
        run->publishers[i].number = i;
        world_after(&run->world, 0, &run->world.phase, next_request, &run->publishers[i], 0);
    }
}
