/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A seeded simulation of the rules in ctl/rollout/. Hosts, publishers and writers take turns at random; hosts and publishers of waves
 * crash and pause, and hosts lose the store. The simulation knows what each host really runs. Each planted bug breaks what a caller
 * gives to the rules or does with their result, and must be found.
 */
#include "tests/unit/check.h"

#include "common/rng.h"
#include "ctl/rollout/waves.h"

enum { HOSTS = 6, FILES = 2, PUBLISHERS = 3, SEEDS = 1000, BUSY_TICKS = 3000, QUIET_TICKS = 2000 };
enum { SOAK = 40, BREAKS_AFTER = 30, TTL = 120, HOLD = 200, ANSWER = 300 }; /* in ticks */
enum kind { GOOD, FAILS_CHECK, BREAKS_LATER, KINDS };                       /* of a value: the remainder of its number */
enum bug { NO_BUG, LATER_COUNTS, BLIND_ROLLBACK, NO_HEALTH, NO_SOAK, NO_ROLL_CALL, NO_TICKET, NO_DEADLINE, BUGS };

struct sim_tree {
    int64_t values[FILES], mod_revs[FILES], changed_rev;
};

struct sim_host {
    struct host stored; /* its report */
    struct sim_tree runs, proven, fetched;
    struct report next;
    bool has_fetched, is_on_trial;
    int64_t switched_at, contact_at, paused_until, cut_until;
    int64_t ticket_plan, ticket_rev; /* in the store; ticket_plan is negative if withdrawn */
};

struct sim_publisher {
    enum { IDLE, WAITING, DRIVING } state;
    int64_t file, value, old_value, paused_until, driver_rev;
    struct tree_version wanted;
    struct waves waves;
    struct wave_host hosts[HOSTS];
};

struct sim {
    struct rng rng;
    enum bug bug;
    struct wave_options options;
    int64_t now, rev;
    struct sim_tree tree;
    struct plan plan;
    int64_t plan_value, driver_rev, plan_expires_at, first_run_at;
    struct sim_host hosts[HOSTS];
    struct sim_publisher publishers[PUBLISHERS];
    const char *violation;
    unsigned successes, promotions, stops, resumptions;
};

static int64_t below(struct sim *s, int64_t bound)
{
    return (int64_t)rng_below(&s->rng, (uint64_t)bound);
}

static void require(struct sim *s, bool holds, const char *rule)
{
    if (!holds && !s->violation)
        s->violation = rule;
}

static bool has_kind(const struct sim_tree *t, enum kind kind)
{
    return t->values[0] % KINDS == kind || t->values[1] % KINDS == kind;
}

static struct tree_version version_of(const struct sim *s)
{
    return (struct tree_version){.read_rev = s->rev, .changed_rev = s->tree.changed_rev, .key_count = FILES};
}

static bool has_plan(const struct sim *s)
{
    struct tree_version version = version_of(s);

    return plan_is_current(&s->plan, &version);
}

static void put(struct sim *s, int64_t file, int64_t value)
{
    s->tree.values[file] = value;
    s->tree.mod_revs[file] = s->tree.changed_rev = ++s->rev;
}

/* ---- hosts ---- */

static void fetch(struct sim *s, struct sim_host *h)
{
    h->fetched = s->tree;
    h->next = (struct report){.seen_rev = s->rev, .key_count = FILES, .joins_waves = true};
    h->has_fetched = true;
    h->contact_at = s->now;
    if (has_plan(s) && (h->ticket_plan == s->plan.id || s->bug == NO_TICKET)) {
        h->fetched.values[0] = s->plan_value;
        h->next.candidate = h->fetched.changed_rev = s->plan.id;
        h->next.ticket_rev = h->ticket_rev;
    }
}

static void install(struct sim *s, struct sim_host *h)
{
    if (has_kind(&h->fetched, FAILS_CHECK)) {
        h->next.error = slice_of_text("check failed");
        h->next.rejected_rev = h->fetched.changed_rev;
        return;
    }
    if (h->next.candidate && !h->is_on_trial)
        h->proven = h->runs;
    h->is_on_trial = h->next.candidate != 0;
    if (memcmp(h->runs.values, h->fetched.values, sizeof h->runs.values) != 0)
        h->switched_at = s->now;
    h->runs = h->fetched;
    if (h->next.candidate == s->plan.id && h->is_on_trial && !s->first_run_at)
        s->first_run_at = s->now;
}

static void step_host(struct sim *s, struct sim_host *h)
{
    bool is_cut = s->now < h->cut_until;

    if (s->now < h->paused_until)
        return;
    if (is_cut && h->is_on_trial && s->now - h->contact_at > HOLD && s->bug != NO_DEADLINE) {
        h->runs = h->proven;
        h->is_on_trial = h->has_fetched = false;
    }
    require(s, !is_cut || !h->is_on_trial || s->now - h->contact_at <= HOLD, "a host without the store returns at its deadline");
    if (is_cut)
        return;
    if (!h->has_fetched) {
        fetch(s, h);
        return;
    }
    h->has_fetched = false;
    install(s, h);
    h->next.rev = h->runs.changed_rev;
    h->next.health = has_kind(&h->runs, BREAKS_LATER) && s->now - h->switched_at >= BREAKS_AFTER ? HEALTH_FAILING : HEALTH_OK;
    if (s->bug == NO_HEALTH)
        h->next.health = HEALTH_OK;
    if (s->bug == NO_ROLL_CALL)
        h->next.ticket_rev = INT64_MAX;
    h->stored.report = h->next;
    s->rev++;
}

static void judge_hosts(struct sim *s, const struct tree_version *wanted, size_t counts[HOST_STATE_COUNT])
{
    for (struct sim_host *h = s->hosts; h < s->hosts + HOSTS; h++) {
        h->stored.is_alive = s->now - h->contact_at < TTL;
        h->stored.state = report_state(&h->stored.report, h->stored.is_alive, wanted);
        counts[h->stored.state]++;
    }
}

/* ---- publish --wait ---- */

static void step_waiting(struct sim *s, struct sim_publisher *p)
{
    size_t counts[HOST_STATE_COUNT] = {0};
    bool is_live = s->tree.values[p->file] == p->value;
    enum verdict verdict;

    if (is_live && s->tree.mod_revs[p->file] > p->wanted.read_rev)
        p->wanted = version_of(s);
    judge_hosts(s, &p->wanted, counts);
    verdict = verdict_of(counts, is_live || s->bug == LATER_COUNTS, 1);
    if (verdict == VERDICT_APPLIED) {
        for (const struct sim_host *h = s->hosts; h < s->hosts + HOSTS; h++)
            require(s, h->runs.values[p->file] == p->value, "success means that every host runs it");
        s->successes++;
    } else if (verdict == VERDICT_REJECTED || (verdict == VERDICT_CONTESTED && s->bug == BLIND_ROLLBACK)) {
        require(s, is_live, "a rollback leaves what others have written");
        put(s, p->file, p->old_value);
    } else if (verdict != VERDICT_REPLACED) { /* it waits for missing hosts too, so that each publication gets a verdict */
        return;
    }
    p->state = IDLE;
}

/* ---- publish --waves ---- */

static void start_driving(struct sim *s, struct sim_publisher *p)
{
    size_t counts[HOST_STATE_COUNT] = {0};

    s->resumptions += has_plan(s);
    if (!has_plan(s)) {
        s->plan = (struct plan){.id = ++s->rev, .changed_rev = s->tree.changed_rev, .key_count = FILES};
        s->plan_value = s->rev * KINDS + below(s, KINDS);
        s->first_run_at = 0;
    }
    *p = (struct sim_publisher){.state = DRIVING, .driver_rev = s->driver_rev = ++s->rev, .wanted = version_of(s)};
    s->plan_expires_at = s->now + HOLD;
    judge_hosts(s, &p->wanted, counts);
    for (size_t i = 0; i < HOSTS; i++) {
        int64_t ticket = s->hosts[i].ticket_plan;
        p->hosts[i].seen = &s->hosts[i].stored;
        p->hosts[i].role = ticket == s->plan.id ? ROLE_ADMITTED : ticket == -s->plan.id ? ROLE_FAILED : ROLE_WAITING;
    }
    p->waves = (struct waves){.options = &s->options, .id = s->plan.id, .hosts = p->hosts, .count = HOSTS};
    waves_start(&p->waves, s->now);
}

static void step_driving(struct sim *s, struct sim_publisher *p)
{
    size_t counts[HOST_STATE_COUNT] = {0};

    if (!has_plan(s) || s->driver_rev != p->driver_rev) {
        p->state = IDLE;
        return;
    }
    s->plan_expires_at = s->now + HOLD;
    judge_hosts(s, &p->wanted, counts);
    waves_step(&p->waves, s->now);
    if (p->waves.phase == WAVE_PROVEN) {
        require(s, s->plan_value % KINDS == GOOD, "only a good candidate is promoted");
        put(s, 0, s->plan_value);
        s->promotions++;
    }
    s->stops += p->waves.phase == WAVE_STOPPED;
    if (p->waves.phase >= WAVE_PROVEN) {
        s->plan.id = 0;
        p->state = IDLE;
        return;
    }
    for (size_t i = 0; i < HOSTS; i++)
        if (p->hosts[i].needs_ticket && below(s, 4)) { /* a write can fail */
            s->hosts[i].ticket_plan = p->hosts[i].role == ROLE_ADMITTED ? s->plan.id : -s->plan.id;
            s->hosts[i].ticket_rev = p->hosts[i].ticket_rev = ++s->rev;
            p->hosts[i].needs_ticket = false;
        }
}

/* The waves are 1, 3 and all hosts. */
static void check_admissions(struct sim *s)
{
    int64_t running = 0, soaked = s->first_run_at ? (s->now - s->first_run_at) / SOAK : 0;

    for (const struct sim_host *h = s->hosts; s->plan.id && h < s->hosts + HOSTS; h++)
        running += h->runs.values[0] == s->plan_value;
    require(s, running <= (soaked == 0 ? 1 : soaked == 1 ? 3 : HOSTS), "no host is admitted early");
    require(s, running <= 1 || s->plan_value % KINDS == GOOD, "a bad candidate reaches one host");
}

/* ---- the run ---- */

static void disturb(struct sim *s)
{
    struct sim_publisher *p = &s->publishers[below(s, PUBLISHERS)];
    struct sim_host *h = &s->hosts[below(s, HOSTS)];
    int64_t event = below(s, 1500), file = below(s, FILES);

    if (event < 8 && p->state == IDLE && !has_plan(s)) {
        *p = (struct sim_publisher){WAITING, file, s->rev * KINDS + below(s, 2), .old_value = s->tree.values[file]};
        put(s, file, p->value);
        p->wanted = version_of(s);
    } else if (event >= 8 && event < 16 && p->state == IDLE) {
        start_driving(s, p);
    } else if (event == 16 || event == 17) {
        put(s, file, s->rev * KINDS);
    } else if (event == 18) {
        s->plan.id = 0; /* --abort */
    } else if (event >= 19 && event < 24 && p->state == DRIVING) {
        p->state = IDLE;
    } else if (event >= 24 && event < 28) {
        p->paused_until = s->now + below(s, 2 * (int64_t)HOLD);
    } else if (event >= 28 && event < 34) {
        h->paused_until = s->now + below(s, 2 * (int64_t)TTL);
        h->has_fetched &= below(s, 2) == 0; /* or a crash */
    } else if (event == 34) {
        h->cut_until = s->now + below(s, 3 * (int64_t)HOLD);
        h->has_fetched = false;
    }
}

static void run(struct sim *s, uint64_t seed, enum bug bug)
{
    *s = (struct sim){.rng = {seed}, .bug = bug, .rev = 1, .tree.changed_rev = 1};
    s->options = (struct wave_options){{{1, false}, {3, false}, {100, true}}, 3, seed % 2, bug == NO_SOAK ? 0 : SOAK, ANSWER};
    for (s->now = 1; s->now < BUSY_TICKS + QUIET_TICKS && !s->violation; s->now++) {
        struct sim_publisher *p = &s->publishers[below(s, PUBLISHERS)];
        if (s->now < BUSY_TICKS)
            disturb(s);
        if (s->now > s->plan_expires_at)
            s->plan.id = 0;
        step_host(s, &s->hosts[below(s, HOSTS)]);
        if (s->now >= p->paused_until && p->state != IDLE)
            (p->state == WAITING ? step_waiting : step_driving)(s, p);
        check_admissions(s);
    }
    require(s, !has_kind(&s->tree, FAILS_CHECK) && !has_kind(&s->tree, BREAKS_LATER), "no rejected version stays in the store");
    for (const struct sim_host *h = s->hosts; h < s->hosts + HOSTS; h++)
        require(s, memcmp(h->runs.values, s->tree.values, sizeof h->runs.values) == 0, "in the end, every host runs the store's version");
}

static void the_rules_hold_under_crashes_pauses_and_overlaps(void **state)
{
    unsigned successes = 0, promotions = 0, stops = 0, resumptions = 0;
    struct sim s;

    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run(&s, seed, NO_BUG);
        if (s.violation)
            fail_msg("seed %u, tick %d: not true: %s", (unsigned)seed, (int)s.now, s.violation);
        successes += s.successes;
        promotions += s.promotions;
        stops += s.stops;
        resumptions += s.resumptions;
    }
    assert_true(successes > SEEDS / 10 && promotions > SEEDS / 10 && stops > SEEDS / 10 && resumptions > SEEDS / 10);
}

static void each_planted_bug_is_found(void **state)
{
    (void)state;
    for (enum bug bug = LATER_COUNTS; bug < BUGS; bug++) {
        struct sim s = {0};
        for (uint64_t seed = 1; seed <= SEEDS && !s.violation; seed++)
            run(&s, seed, bug);
        if (!s.violation)
            fail_msg("bug %d was not found", (int)bug);
    }
}

static void wave_sizes_are_cumulative(void **state)
{
    static const char *const bad[] = {"", "0", "1,,2", "101%", "1.5%", "-1", "%", "2,2", "50%,10%", "100%,5", "99999999999999999999999"};
    struct wave_options o;
    struct error error;

    (void)state;
    assert_int_equal(waves_parse("1, 10%,100%", &o, &error), ST_OK);
    assert_true(o.count == 3 && !o.sizes[0].is_percent && o.sizes[1].is_percent && o.sizes[1].number == 10);
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_int_equal(waves_parse(bad[i], &o, &error), ST_NOT_UNDERSTOOD);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_rules_hold_under_crashes_pauses_and_overlaps),
        cmocka_unit_test(each_planted_bug_is_found),
        cmocka_unit_test(wave_sizes_are_cumulative),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
