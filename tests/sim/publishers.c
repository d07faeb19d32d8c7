/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients that publish by staged commits, as raftctl does: grant a lease, put the chunks, commit, and perhaps confirm. Each request goes
 * to any member. Some publishers omit a chunk, wait until the lease has nearly expired, discard their chunks, repeat a commit, or give up.
 */
#include "common/clock.h"
#include "proto/tree.pb-c.h"
#include "raftd/node/internal.h"
#include "tests/sim/ask.h"
#include "tests/sim/bounds.h"
#include "tests/sim/memory.h"
#include "tests/sim/run.h"
#include "tests/sim/tree_model.h"

#define TTL_MAX_S 4    /* holders_check_ends waits for leases of this length */
#define PAUSE_TICKS 30 /* between two publications, besides the clients' pause; a batch of a commit takes a tick */
#define CLEANUP_TRIES 5

static void next_request(void *arg, unsigned number, uint64_t epoch, const uint8_t *bytes, size_t len);

static void go_on(struct publisher *p, enum publisher_step step, int64_t pause_max_ns)
{
    struct run *run = p->run;

    p->step = step;
    p->waiting = false;
    if (run->weather != WEATHER_REST)
        world_at(&run->world, run->world.now_ns + world_between(&run->world, 0, pause_max_ns), next_request, run, p->number, run->epoch,
                 NULL, 0);
}

static void start_over(struct publisher *p)
{
    go_on(p, PUBLISHER_GRANTS, PAUSE_TICKS * p->run->members.tick_ns + p->run->think_ns);
}

/* ---- responses ---- */

static void on_granted(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;

    (void)answer;
    if (st == ST_OK)
        go_on(p, PUBLISHER_UPLOADS, 0);
    else
        go_on(p, PUBLISHER_GRANTS, p->run->think_ns);
}

/* Returns the plan that has the publisher's next chunk. */
static const struct plan *uploading_plan(const struct publisher *p)
{
    const struct plan *plan = plan_of(&p->run->history, p->plan);

    return plan->has_rollback && p->chunk >= plan->count ? plan + 1 : plan;
}

static void on_uploaded(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;
    struct world *w = &p->run->world;
    const struct plan *plan;

    (void)answer;
    if (st == ST_LEASE_NOT_FOUND || world_chance(w, 10)) {
        start_over(p);
        return;
    }
    if (st == ST_OK)
        p->chunk += world_chance(w, 30) ? 2 : 1;
    plan = uploading_plan(p);
    if (p->chunk < plan->first + plan->count) {
        go_on(p, PUBLISHER_UPLOADS, st == ST_OK ? 0 : p->run->members.tick_ns);
        return;
    }
    p->purpose = world_chance(w, 50) ? COMMIT_DISCARDS : COMMIT_PUBLISHES;
    go_on(p, PUBLISHER_COMMITS, world_chance(w, 80) ? 2 * p->ttl_s * NS_PER_S : 0);
}

static enum run_count count_of_rejection(enum status st)
{
    if (st == ST_LEASE_NOT_FOUND)
        return COUNT_MISSING_CHUNKS;
    if (st == ST_OVER_MEMORY)
        return COUNT_LARGE_COMMITS;
    return st == ST_STALE ? COUNT_STALE_COMMITS : COUNT_INVALID_COMMITS;
}

static enum op_state state_of_commit(struct publisher *p, struct op *op, enum status st, struct slice answer)
{
    struct sim_member *m = p->member;
    struct run *run = p->run;
    Raftfs__CommitResponse *r;

    if (st == ST_UNKNOWN_METHOD && (!m->up || node_members(m->node)->level < LEVEL_0_3))
        return OP_REFUSED;
    if (st == ST_STOPPED)
        return OP_UNKNOWN;
    notes_take(m); /* this member may be the first that has applied the entries before the commit */
    if (tree_check_rejection(&run->history, op, mvcc_revision(m->store), st)) {
        run->counts[count_of_rejection(st)]++;
        return OP_REFUSED;
    }
    if (st != ST_OK)
        return client_state_of(run, m, st);
    r = raftfs__commit_response__unpack(NULL, answer.len, answer.data);
    SIM_CHECK(r && r->header, "commits: the response cannot be decoded");
    op->rev = r->header->revision;
    op->succeeded = true;
    raftfs__commit_response__free_unpacked(r, NULL);
    rules_on_ack(m);
    run->counts[op->purpose == COMMIT_PUBLISHES ? COUNT_COMMITS : COUNT_DISCARDS]++;
    run->counts[COUNT_MIXED_COMMITS] += node_members(m->node)->level < m->program;
    run->counts[COUNT_REPLICA_COMMITS] += node_is_replica(m->node);
    return OP_DONE;
}

static void on_committed(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;
    struct run *run = p->run;
    struct op *op = &run->history.ops[p->op];
    enum op_state state = state_of_commit(p, op, st, answer);
    bool publishes = p->purpose == COMMIT_PUBLISHES;

    history_end(&run->history, p->op, state);
    sim_trace(&run->members, "  publisher %u on %u: op %zu plan %llu purpose %d: %s, rev %lld", p->number, p->member->number, p->op,
              (unsigned long long)op->plan, (int)op->purpose, status_text(st), (long long)op->rev);
    if (state == OP_DONE && publishes && plan_of(&run->history, p->plan)->has_rollback && world_chance(&run->world, 400)) {
        p->purpose = COMMIT_CONFIRMS;
        p->published_rev = op->rev;
        go_on(p, PUBLISHER_COMMITS, NS_PER_S);
    } else if (world_chance(&run->world, state == OP_DONE ? 30 : 500)) {
        if (state == OP_REFUSED && publishes && world_chance(&run->world, 700))
            p->purpose = COMMIT_DISCARDS;
        go_on(p, PUBLISHER_COMMITS, run->members.tick_ns);
    } else {
        start_over(p);
    }
}

/* ---- requests ---- */

/* Frees `request`. */
static void propose(struct publisher *p, struct principal who, enum command_kind kind, struct buf request, node_done_fn done_fn)
{
    struct sim_member *m = p->member;
    int64_t deadline_ns = member_now(m) + client_wait_ns(p->run);
    enum status st;

    p->waiting = true;
    st = node_propose(m->node, &who, kind, buf_slice(&request), deadline_ns, done_fn, p, NULL);
    buf_fini(&request);
    if (st == ST_OK)
        bounds_check_taken(m);
    else
        done_fn(p, st, slice_of(NULL, 0));
    member_run(m);
}

static void grant(struct publisher *p)
{
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    struct run *run = p->run;
    mvcc_rev rev = mvcc_revision(p->member->store);

    p->plan = plan_draw(&run->history, &run->world, rev, tree_at(&run->history, rev).revs);
    p->chunk = 0;
    request.id = plan_of(&run->history, p->plan)->lease;
    request.ttl = p->ttl_s = world_between(&run->world, 1, TTL_MAX_S);
    propose(p, users_root(p->member), COMMAND_LEASE_GRANT, ask_packed(&request.base), on_granted);
}

static void commit(struct publisher *p)
{
    struct run *run = p->run;
    struct op *op;

    p->op = history_begin(&run->history, OP_COMMIT);
    op = &run->history.ops[p->op];
    op->key = (unsigned)rng_below(&run->world.rng, SIM_KEYS);
    op->purpose = p->purpose;
    op->plan = p->plan + (p->purpose == COMMIT_CONFIRMS);
    op->memory_budget = memory_budget(p->member);
    op->expected = p->published_rev;
    propose(p, users_who(run, p->member, p->number), COMMAND_COMMIT, plan_commit(&run->history, op), on_committed);
}

static void next_request(void *arg, unsigned number, uint64_t epoch, const uint8_t *bytes, size_t len)
{
    struct run *run = arg;
    struct publisher *p = &run->publishers[number];
    struct sim_member *m = &run->members.members[rng_below(&run->world.rng, run->members.count)];

    (void)bytes;
    (void)len;
    if (epoch != run->epoch || p->waiting)
        return;
    if (!m->up || m->paused_until_ns > run->world.now_ns || !member_is_in(m)) {
        go_on(p, p->step, run->members.tick_ns + run->think_ns / 10);
        return;
    }
    p->member = m;
    if (p->step == PUBLISHER_GRANTS)
        grant(p);
    else if (p->step == PUBLISHER_UPLOADS)
        propose(p, users_root(m), COMMAND_PUT, plan_put_chunk(uploading_plan(p), p->chunk), on_uploaded);
    else
        commit(p);
}

/* ---- the run ---- */

void publishers_start(struct run *run)
{
    for (unsigned i = 0; run->is_fleet && i < PUBLISHERS; i++) {
        run->publishers[i].run = run;
        run->publishers[i].number = i;
        world_at(&run->world, run->world.now_ns, next_request, run, i, run->epoch, NULL, 0);
    }
}

void publishers_check_read(struct run *run, struct sim_member *m)
{
    enum status st = tree_check_read(&run->history, m->store);

    SIM_CHECK(st == ST_OK || (st == ST_CORRUPT && damage_is_open(m)), "member %u cannot read the directory: %s", m->number,
              status_text(st));
}

static void on_cleaned_up(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;

    (void)st;
    (void)answer;
    p->waiting = false;
}

/* With a wrong clock, the pending key may become due at any later time, and would change stores that are being compared. */
void publishers_finish(struct run *run)
{
    struct publisher *p = &run->publishers[0];
    struct history *h = &run->history;

    tree_check_no_chunks(h);
    h->drops_pending = true;
    for (unsigned i = 0; tree_at(h, h->notes.last).revs[TREE_PENDING]; i++) {
        SIM_CHECK(i < CLEANUP_TRIES, "commits: the pending key cannot be deleted");
        run_end_requests(run);
        p->member = run_some_member(run, i);
        propose(p, users_root(p->member), COMMAND_DELETE_RANGE, plan_delete_pending(), on_cleaned_up);
        run_to_rest(run, "the deletion of the pending key");
    }
}
