/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/search.h"

#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "common/mem.h"
#include "tests/sim/schedule.h"

#define SCHEDULES_PER_SEED 50000
#define NEW_STEPS 8  /* added to a replayed schedule */
#define TOURNAMENT 4 /* the rarest of so many situations is continued */
#define ROUNDS_MAX 8 /* an election, its first commit, and the sync of that */
#define SPARES_MAX 2
#define HAZARDS 5 /* of each aspect */
#define CLASSES (ASPECTS << HAZARDS)
#define PLAIN_WEIGHT 4           /* of the many situations without a hazard */
#define LONG_STEPS 20            /* a longer schedule is shrunk before it is continued */
#define DRAWS_BEFORE_SHRINKING 4 /* and a shorter one after so many times */

/* A member is in one situation for each aspect. Their combinations would be too many to visit. */
enum aspect { ASPECT_TERMS, ASPECT_CHANGES, ASPECT_OFFERS, ASPECTS };

struct description {
    enum aspect aspect;
    uint64_t key;
    unsigned hazards; /* a bit for each */
};

struct situation {
    struct description description;
    uint64_t visits;
    unsigned draws;
    bool is_shrunk;
    unsigned member; /* the schedule leaves this member in the situation */
    struct schedule schedule;
    UT_hash_handle hh;
};

/* The situations that have the same hazards. */
struct hazard_class {
    unsigned weight; /* 0 while it is empty */
    struct situation **list;
    size_t count, cap;
};

struct search {
    struct world random; /* only its random numbers */
    struct situation *by_key;
    struct hazard_class classes[CLASSES];
    unsigned schedules;       /* run so far */
    struct schedule schedule; /* the current one */
    const char *alarm;        /* the format of the last alarm's message */
    jmp_buf on_alarm;
};

/* ---- situations ---- */

/* Appends a digit to the key. Values above `max` count as `max`. */
static void add_digit(struct description *d, uint64_t value, unsigned max)
{
    d->key = d->key * (max + 1) + MIN(value, max);
}

static void add_hazard(struct description *d, bool is_present)
{
    add_digit(d, is_present, 1);
    d->hazards = d->hazards << 1 | is_present;
}

static unsigned count_changes_after(const struct raft_log *l, raft_index after)
{
    unsigned count = 0;

    for (raft_index i = raft_log_last(l); i > MAX(after, l->snapshot_index); i--)
        count += (*raft_log_slot(l, i))->type == RAFT_ENTRY_CONF;
    return count;
}

static unsigned count_missed_changes(const struct sim_core *m)
{
    unsigned count = 0;

    for (size_t i = 0; i < m->shared->conf_count; i++)
        count += m->shared->confs[i].index > m->raft->log.applied;
    return count;
}

/* Returns whether its log has an entry in place of a committed one. */
static bool has_diverged(const struct sim_core *m)
{
    const struct core_rules *rules = &m->shared->rules;
    raft_index index = MIN(raft_log_last(&m->raft->log), rules->last);

    return index > m->raft->log.commit && raft_log_term(&m->raft->log, index) != rules->entries[index].term;
}

/* Returns whether its log is recent enough for the votes of a quorum of its own configuration. */
static bool could_be_elected(const struct sim_core *m)
{
    const struct raft_log *l = &m->raft->log;
    bool would_vote[WORLD_NODES_MAX] = {false};

    for (unsigned i = 0; i < m->shared->count; i++)
        would_vote[i] = raft_log_is_up_to_date(&m->shared->members[i].raft->log, raft_log_last(l), raft_log_last_term(l));
    return core_rules_is_quorum(&m->raft->conf, would_vote);
}

/* Returns whether a leader that it would follow after a crash has another entry in place of its last stored one. */
static bool is_contradicted(const struct sim_core *m)
{
    const struct raft_log *l = &m->raft->log;

    for (unsigned i = 0; i < m->shared->count; i++) {
        const struct raft *other = m->shared->members[i].raft;
        raft_term term = raft_log_term(&other->log, l->stored);
        if (other->role == RAFT_LEADER && other->term >= m->disk.hard.term && term && term != raft_log_term(l, l->stored))
            return true;
    }
    return false;
}

/* Returns whether the newest leader has its last stored entry. */
static bool agrees_with_newest_leader(const struct sim_core *m)
{
    const struct raft *newest = NULL;

    for (unsigned i = 0; i < m->shared->count; i++) {
        const struct raft *other = m->shared->members[i].raft;
        if (other->role == RAFT_LEADER && (!newest || other->term > newest->term))
            newest = other;
    }
    return newest && raft_log_term(&newest->log, m->raft->log.stored) == raft_log_term(&m->raft->log, m->raft->log.stored);
}

/* Returns whether the configuration at that entry has two voters more or fewer than the newest one. */
static bool is_far_from_newest(const struct cores *s, raft_index index)
{
    size_t i = s->conf_count - 1;

    while (s->confs[i].index > index)
        i--;
    return abs((int)s->confs[i].conf.voter_count - (int)s->rules.newest_conf.voter_count) >= 2;
}

static void describe_terms(const struct sim_core *m, struct description *d)
{
    const struct core_rules *rules = &m->shared->rules;
    const struct raft *core = m->raft;
    const struct raft_log *l = &core->log;
    raft_term committing = l->commit ? rules->entries[l->commit].known_in : 0;
    bool is_disputed = is_contradicted(m);

    add_digit(d, core->conf.voter_count, 5);
    add_digit(d, core->term > m->disk.hard.term, 1);
    add_digit(d, has_diverged(m), 1);
    add_digit(d, l->stored > l->snapshot_index && (*raft_log_slot(l, l->stored))->len, 1);
    add_digit(d, m->mark >= l->stored, 1);
    add_digit(d, l->snapshot_index, 1);
    add_hazard(d, is_disputed);
    add_hazard(d, is_disputed && agrees_with_newest_leader(m));
    add_hazard(d, is_disputed && l->stored <= rules->last && !has_diverged(m));
    add_hazard(d, committing > m->disk.hard.term);
    add_hazard(d, committing > core->term);
}

static void describe_changes(const struct sim_core *m, struct description *d)
{
    const struct raft *core = m->raft;
    raft_index durable_commit = MAX(m->disk.hard.commit, m->disk.checkpoint);
    unsigned unknown = count_changes_after(&core->log, core->log.commit), unsynced = count_changes_after(&core->log, durable_commit);
    bool lacks_commits = has_diverged(m) || raft_log_last(&core->log) < m->shared->rules.last;

    add_digit(d, raft_conf_is_voter(&core->conf, m->number + 1) ? core->conf.voter_count : 0, 5);
    add_digit(d, count_missed_changes(m), 2);
    add_digit(d, unknown, 1);
    add_digit(d, unsynced, 2);
    add_digit(d, lacks_commits, 1);
    add_digit(d, core->pull.from, 1);
    add_hazard(d, unknown >= 2);
    add_hazard(d, unsynced > unknown && !m->batch_count);
    add_hazard(d, unsynced >= 2 && is_far_from_newest(m->shared, durable_commit));
    add_hazard(d, count_missed_changes(m) >= 2 && could_be_elected(m));
    add_hazard(d, lacks_commits && could_be_elected(m));
}

/* Returns the member that leads this member's term, or NULL. */
static const struct raft *find_leader(const struct sim_core *m)
{
    for (unsigned i = 0; i < m->shared->count; i++) {
        const struct raft *other = m->shared->members[i].raft;
        if (other->role == RAFT_LEADER && other->term == m->raft->term)
            return other;
    }
    return NULL;
}

static unsigned count_offer_takers(const struct raft *leader)
{
    unsigned count = 0;

    for (unsigned i = 0; i < leader->members.count; i++)
        count += leader->progress[i].wants_offers;
    return count;
}

static void describe_offers(const struct sim_core *m, struct description *d)
{
    const struct raft *core = m->raft, *leader = find_leader(m);
    bool is_offer_open = leader && leader->offer > leader->log.commit;
    bool is_ahead = leader && core->log.commit > leader->log.commit;

    add_digit(d, core->conf.voter_count, 4);
    add_digit(d, m->is_old_release, 1);
    add_digit(d, m->read_count, 1);
    add_digit(d, leader ? count_offer_takers(leader) : 0, 2);
    add_hazard(d, is_offer_open);
    add_hazard(d, is_offer_open && has_diverged(m));
    add_hazard(d, core->role == RAFT_FOLLOWER && core->offer > core->log.stored);
    add_hazard(d, is_ahead);
    add_hazard(d, is_ahead && m->is_old_release);
}

static struct description describe(const struct sim_core *m, enum aspect aspect)
{
    struct description d = {.aspect = aspect};

    add_digit(&d, m->raft->role, RAFT_LEADER);
    add_digit(&d, m->batch_count, 1);
    if (aspect == ASPECT_TERMS)
        describe_terms(m, &d);
    else if (aspect == ASPECT_CHANGES)
        describe_changes(m, &d);
    else
        describe_offers(m, &d);
    add_digit(&d, aspect, ASPECTS - 1);
    return d;
}

static struct situation *add_situation(struct search *search, struct description d)
{
    struct hazard_class *hc = &search->classes[d.aspect << HAZARDS | d.hazards];
    struct situation *s = mem_zero(sizeof *s);

    s->description = d;
    HASH_ADD(hh, search->by_key, description.key, sizeof d.key, s);
    hc->list = mem_grow(hc->list, &hc->cap, hc->count + 1, sizeof(struct situation *));
    hc->list[hc->count++] = s;
    hc->weight = d.hazards ? 1 + (unsigned)__builtin_popcount(d.hazards) : PLAIN_WEIGHT;
    return s;
}

static void note_situation(struct search *search, const struct sim_core *m, enum aspect aspect)
{
    struct description d = describe(m, aspect);
    struct situation *s;

    HASH_FIND(hh, search->by_key, &d.key, sizeof d.key, s);
    if (!s)
        s = add_situation(search, d);
    if (!s->visits++ || search->schedule.count <= s->schedule.count) {
        s->schedule = search->schedule;
        s->member = m->number;
    }
}

/* Draws a set of hazards, preferably a large one, and then one of its rarer situations. */
static struct situation *draw_situation(struct search *search)
{
    const struct hazard_class *hc = world_pick_row(&search->random, search->classes);
    struct situation *rarest = NULL;

    for (unsigned i = 0; i < TOURNAMENT; i++) {
        struct situation *s = hc->list[rng_below(&search->random.rng, hc->count)];
        if (!rarest || s->visits < rarest->visits)
            rarest = s;
    }
    return rarest;
}

static struct schedule without_step(struct schedule schedule, unsigned i)
{
    schedule.count--;
    memmove(schedule.steps + i, schedule.steps + i + 1, (schedule.count - i) * sizeof *schedule.steps);
    return schedule;
}

/* Most random steps do not matter. Without this, schedules would reach their limit before they get far. */
static void shrink_situation(struct search *search, struct situation *s)
{
    for (unsigned i = s->schedule.count; i-- > 0; search->schedules++) {
        struct schedule_run *run;
        search->schedule = without_step(s->schedule, i);
        run = schedule_run_new(&search->schedule);
        if (describe(&run->cores.members[s->member], s->description.aspect).key == s->description.key)
            s->schedule = search->schedule;
        schedule_run_free(run);
    }
    s->is_shrunk = true;
}

/* ---- random steps ---- */

static unsigned draw_below(struct search *search, unsigned limit)
{
    return (unsigned)rng_below(&search->random.rng, limit);
}

/* Returns a member that takes itself for a leader, or any member. */
static unsigned draw_leader(struct search *search, const struct cores *s)
{
    unsigned first = draw_below(search, s->count);

    for (unsigned i = 0; i < s->count; i++)
        if (s->members[(first + i) % s->count].raft->role == RAFT_LEADER)
            return (first + i) % s->count;
    return first;
}

/* Returns a smallest quorum of the member's configuration, with the member itself. */
static unsigned draw_quorum(struct search *search, const struct sim_core *m, unsigned group)
{
    const struct raft_conf *conf = &m->raft->conf;

    for (;;) {
        bool is_in[WORLD_NODES_MAX];
        for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
            is_in[i] = group >> i & 1;
        if (core_rules_is_quorum(conf, is_in))
            return group;
        group |= 1U << (conf->voters[draw_below(search, conf->voter_count)] - 1);
    }
}

static unsigned draw_group(struct search *search, const struct sim_core *m, unsigned focus)
{
    unsigned count = m->shared->count, self = 1U << m->number;

    switch (draw_below(search, 8)) {
    case 0:
        return (1U << count) - 1;
    case 1:
        return draw_below(search, 1U << count);
    case 2:
        return self | 1U << draw_below(search, count);
    case 3:
        return self | 1U << focus;
    case 4:
    case 5:
        return draw_quorum(search, m, self | 1U << focus);
    default:
        return draw_quorum(search, m, self);
    }
}

/* Returns a member for which the action changes the leader's configuration, if there is one. */
static unsigned draw_target(struct search *search, const struct sim_core *leader, enum step_action action)
{
    const struct raft_conf *conf = &leader->raft->conf;
    unsigned count = leader->shared->count, first = draw_below(search, count);

    for (unsigned i = 0; i < count; i++) {
        unsigned number = (first + i) % count;
        if (action == STEP_REMOVE ? core_rules_is_member(conf, number + 1) : !raft_conf_is_voter(conf, number + 1))
            return number;
    }
    return first;
}

/* `focus` is the member whose situation is being continued. */
static struct step draw_step(struct search *search, const struct cores *s, unsigned focus)
{
    static const struct choice {
        unsigned weight;
        enum step_action action;
        bool is_for_leader;
    } choices[] = {
        {10, STEP_WAIT, false},     {20, STEP_CAMPAIGN, false}, {10, STEP_ADD_VOTER, true},     {2, STEP_ADD_LEARNER, true},
        {12, STEP_REMOVE, true},    {6, STEP_WRITE, true},      {4, STEP_READ, false},          {10, STEP_TICK, true},
        {3, STEP_DOWN, true},       {2, STEP_SYNC, false},      {2, STEP_CHECKPOINT, false},    {8, STEP_KILL, false},
        {8, STEP_POWER_CUT, false}, {6, STEP_WRITE, false},     {2, STEP_OTHER_RELEASE, false},
    };
    const struct choice *choice = world_pick_row(&search->random, choices);
    bool is_crash = choice->action == STEP_KILL || choice->action == STEP_POWER_CUT || choice->action == STEP_OTHER_RELEASE;
    struct step step = {.action = choice->action, .member = (uint8_t)focus};

    if (choice->is_for_leader)
        step.member = (uint8_t)draw_leader(search, s);
    else if (draw_below(search, 2))
        step.member = (uint8_t)draw_below(search, s->count);
    if (is_crash)
        step.argument = (uint8_t)draw_below(search, 2);
    else if (choice->action == STEP_ADD_VOTER || choice->action == STEP_ADD_LEARNER || choice->action == STEP_REMOVE)
        step.argument = (uint8_t)draw_target(search, &s->members[step.member], choice->action);
    step.group = (uint8_t)draw_group(search, &s->members[step.member], focus);
    if (!draw_below(search, 4))
        step.stalled = (uint8_t)(1U << (draw_below(search, 2) ? focus : draw_below(search, s->count)));
    step.rounds = is_crash ? 0 : (uint8_t)draw_below(search, ROUNDS_MAX + 1);
    step.drops_messages = !draw_below(search, 4);
    return step;
}

static struct schedule draw_cluster(struct search *search)
{
    static const uint8_t sizes[] = {1, 2, 3, 3, 3, 4, 5, 5};
    struct schedule schedule = {.founders = world_pick(&search->random, sizes)};

    schedule.members = schedule.founders + (uint8_t)draw_below(search, SPARES_MAX + 1);
    schedule.has_small_messages = !draw_below(search, 4);
    return schedule;
}

static void run_schedule(struct search *search)
{
    struct situation *start = search->by_key && draw_below(search, 20) ? draw_situation(search) : NULL;
    struct schedule *schedule = &search->schedule;
    unsigned focus = start ? start->member : 0;
    struct schedule_run *run;

    if (start && !start->is_shrunk && (++start->draws > DRAWS_BEFORE_SHRINKING || start->schedule.count > LONG_STEPS))
        shrink_situation(search, start);
    *schedule = start ? start->schedule : draw_cluster(search);
    run = schedule_run_new(schedule);
    for (unsigned i = 0; i < NEW_STEPS && schedule->count < SCHEDULE_STEPS_MAX; i++) {
        struct step *step = &schedule->steps[schedule->count++];
        *step = draw_step(search, &run->cores, focus);
        schedule_run_step(run, step);
        for (unsigned k = 0; k < run->cores.count; k++)
            for (enum aspect aspect = 0; aspect < ASPECTS; aspect++)
                note_situation(search, &run->cores.members[k], aspect);
    }
    if (start)
        start->visits++;
    schedule_run_free(run);
}

/* ---- alarms: the cluster that has raised one is abandoned with its memory ---- */

static void on_alarm(void *arg, const char *format)
{
    struct search *search = arg;

    search->alarm = format;
    longjmp(search->on_alarm, 1);
}

static bool raises_alarm(struct search *search, const struct schedule *schedule, const char *alarm)
{
    if (setjmp(search->on_alarm))
        return search->alarm == alarm;
    schedule_run_free(schedule_run_new(schedule));
    return false;
}

/* Leaves out steps for as long as the same check fails. */
static void shrink(struct search *search)
{
    const char *alarm = search->alarm;

    for (unsigned i = search->schedule.count; i-- > 0;) {
        struct schedule shorter = without_step(search->schedule, i);
        if (raises_alarm(search, &shorter, alarm)) {
            search->schedule = shorter;
            i = shorter.count;
        }
    }
}

static bool finds_alarm(struct search *search)
{
    if (setjmp(search->on_alarm))
        return true;
    for (; search->schedules < SCHEDULES_PER_SEED; search->schedules++)
        run_schedule(search);
    return false;
}

static void search_free(struct search *search)
{
    HASH_CLEAR(hh, search->by_key);
    for (struct hazard_class *hc = search->classes; hc < search->classes + CLASSES; hc++) {
        for (size_t i = 0; i < hc->count; i++)
            free(hc->list[i]);
        free(hc->list);
    }
    free(search);
}

void search_run_seed(uint64_t seed)
{
    struct search *search = mem_zero(sizeof *search);
    bool traces = sim_traces, has_alarm;

    search->random.rng.state = seed;
    sim_traces = false;
    sim_catch_alarms(on_alarm, search);
    has_alarm = finds_alarm(search);
    if (has_alarm)
        shrink(search);
    sim_catch_alarms(NULL, NULL);
    sim_traces = traces;
    if (has_alarm) {
        printf("schedule %u has raised an alarm, and was shrunk to %u steps\n", search->schedules, search->schedule.count);
        schedule_run_free(schedule_run_new(&search->schedule));
        sim_fail("a schedule does not repeat its alarm");
    }
    if (traces)
        printf("%u schedules reached %u situations\n", search->schedules, HASH_COUNT(search->by_key));
    search_free(search);
}
