/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/schedule.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "raft/conf_change.h"

#define ELECTION_TICKS 10
#define INFLIGHT_MESSAGES 4
#define LARGE_MESSAGE_BYTES 4096
#define SMALL_MESSAGE_BYTES 64

static bool is_in_group(const struct step *step, unsigned number)
{
    return step->group >> number & 1;
}

static bool is_stalled(const struct step *step, unsigned number)
{
    return step->stalled >> number & 1;
}

/* ---- rounds ---- */

static void post(void *arg, unsigned from, unsigned to, struct slice frame)
{
    struct schedule_run *run = arg;
    struct transit message = {.from = from, .to = to};

    if (run->transit_count == SCHEDULE_TRANSIT_MAX)
        return;
    buf_append(&message.frame, frame.data, frame.len);
    run->transit[run->transit_count++] = message;
}

static void drop_messages(struct schedule_run *run)
{
    while (run->transit_count)
        buf_fini(&run->transit[--run->transit_count].frame);
}

static void sync_disk(struct sim_core *m)
{
    if (m->installs)
        core_install(m);
    for (size_t count = m->batch_count; count > 0; count--)
        core_store(m);
}

static void run_round(struct schedule_run *run, const struct step *step)
{
    struct world *w = &run->cores.world;
    struct transit arriving[SCHEDULE_TRANSIT_MAX];
    size_t count = 0, kept = 0;

    for (unsigned i = 0; i < run->cores.count; i++)
        if (is_in_group(step, i) && !is_stalled(step, i))
            sync_disk(&run->cores.members[i]);
    for (const struct transit *t = run->transit; t < run->transit + run->transit_count; t++)
        if (is_in_group(step, t->from) && is_in_group(step, t->to))
            arriving[count++] = *t;
        else
            run->transit[kept++] = *t;
    run->transit_count = kept;
    for (struct transit *t = arriving; t < arriving + count; t++) {
        w->deliver_fn(w->deliver_arg, t->to, t->from, buf_slice(&t->frame));
        buf_fini(&t->frame);
    }
}

/* ---- actions ---- */

static void forget_leader(struct sim_core *m)
{
    core_rules_on_lost(&m->shared->rules, m->number, m->raft->leader);
    raft_step_down(m->raft);
    raft_forget_leader(m->raft);
    core_run(m);
}

static void campaign(struct sim_core *m, const struct step *step)
{
    for (unsigned i = 0; i < m->shared->count; i++)
        if (is_in_group(step, i) || i == m->number)
            forget_leader(&m->shared->members[i]);
    raft_campaign(m->raft);
}

/* raftd changes one member at a time. */
static void change(struct sim_core *m, const struct step *step)
{
    static const enum raft_change_type types[STEP_ACTIONS] = {
        [STEP_ADD_VOTER] = RAFT_CHANGE_ADD_VOTER, [STEP_ADD_LEARNER] = RAFT_CHANGE_ADD_LEARNER, [STEP_REMOVE] = RAFT_CHANGE_REMOVE};
    struct raft_conf_change one = {.count = 1, .changes = {{types[step->action], step->argument + 1U}}};
    struct raft_entry *e = raft_conf_change_encode(&one);
    enum status st = raft_propose(m->raft, &e, 1);

    if (st != ST_OK)
        world_trace(&m->shared->world, "%u rejects the change (%s)", m->number, status_text(st));
    raft_entry_unref(e);
}

static void write_one(struct sim_core *m, const struct step *step)
{
    (void)step;
    core_propose(m, 1);
}

static void read_one(struct sim_core *m, const struct step *step)
{
    (void)step;
    core_read(m);
}

static void tick(struct sim_core *m, const struct step *step)
{
    (void)step;
    core_tick(m);
}

static void step_down(struct sim_core *m, const struct step *step)
{
    forget_leader(m);
    tick(m, step); /* it sends the reminders */
}

static void sync_one(struct sim_core *m, const struct step *step)
{
    (void)step;
    if (m->batch_count)
        core_store(m);
}

static void checkpoint(struct sim_core *m, const struct step *step)
{
    (void)step;
    core_checkpoint(m);
}

static void crash(struct sim_core *m, const struct step *step)
{
    bool has_power = step->action != STEP_POWER_CUT;

    core_crash(m, (struct core_remains){.batches = step->argument, .has_unsynced = has_power, .has_mark = has_power});
    if (step->action == STEP_OTHER_RELEASE)
        m->is_old_release = !m->is_old_release;
    core_start(m);
}

static const struct action {
    const char *name;
    void (*fn)(struct sim_core *m, const struct step *step); /* NULL: nothing happens */
} actions[STEP_ACTIONS] = {
    [STEP_WAIT] = {"wait", NULL},
    [STEP_CAMPAIGN] = {"campaign", campaign},
    [STEP_ADD_VOTER] = {"add voter", change},
    [STEP_ADD_LEARNER] = {"add learner", change},
    [STEP_REMOVE] = {"remove", change},
    [STEP_WRITE] = {"write", write_one},
    [STEP_READ] = {"read", read_one},
    [STEP_TICK] = {"tick", tick},
    [STEP_DOWN] = {"step down", step_down},
    [STEP_SYNC] = {"sync", sync_one},
    [STEP_CHECKPOINT] = {"checkpoint", checkpoint},
    [STEP_KILL] = {"kill", crash},
    [STEP_POWER_CUT] = {"power cut", crash},
    [STEP_OTHER_RELEASE] = {"restart as the other release", crash},
};

/* ---- a run ---- */

static void print_step(const struct schedule_run *run, const struct step *step)
{
    char group[200] = "";
    int len = 0;

    for (unsigned i = 0; i < run->cores.count; i++)
        if (is_in_group(step, i))
            len += snprintf(group + len, sizeof group - (size_t)len, " %u%s", i, is_stalled(step, i) ? " (stalled)" : "");
    world_print(&run->cores.world, "STEP %smember %u, %s (%u), then %u rounds among%s", step->drops_messages ? "drop all messages, " : "",
                step->member, actions[step->action].name, step->argument, step->rounds, group);
}

void schedule_run_step(struct schedule_run *run, const struct step *step)
{
    struct sim_core *m = &run->cores.members[step->member];

    if (sim_traces)
        print_step(run, step);
    if (step->drops_messages)
        drop_messages(run);
    if (actions[step->action].fn)
        actions[step->action].fn(m, step);
    core_run(m);
    for (unsigned i = 0; i < step->rounds; i++)
        run_round(run, step);
}

struct schedule_run *schedule_run_new(const struct schedule *schedule)
{
    struct schedule_run *run = mem_zero(sizeof *run);
    struct cores *s = &run->cores;

    world_init(&s->world, 0);
    s->count = schedule->members;
    s->founders = schedule->founders;
    s->election_ticks = ELECTION_TICKS;
    s->heartbeat_ticks = 1;
    s->inflight = INFLIGHT_MESSAGES;
    s->message_bytes = schedule->has_small_messages ? SMALL_MESSAGE_BYTES : LARGE_MESSAGE_BYTES;
    s->uncommitted_bytes = LARGE_MESSAGE_BYTES;
    s->pull_log = true;
    s->post_fn = post;
    s->arg = run;
    cores_init(s);
    for (unsigned i = 0; i < s->count; i++)
        core_start(&s->members[i]);
    for (unsigned i = 0; i < schedule->count; i++)
        schedule_run_step(run, &schedule->steps[i]);
    return run;
}

void schedule_run_free(struct schedule_run *run)
{
    core_rules_compare_logs(&run->cores.rules);
    drop_messages(run);
    cores_fini(&run->cores);
    world_fini(&run->cores.world);
    free(run);
}
