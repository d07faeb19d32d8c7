/* SPDX-License-Identifier: Apache-2.0 */
/* The order in which waves admit hosts, and what stops them. tests/sync tests the whole procedure from outside. */
#include "tests/unit/check.h"

#include "ctl/rollout/hosts/waves.h"

enum { HOSTS_MAX = 8, PLAN_ID = 5, ANSWER_NS = 100 };

struct fixture {
    struct site sites[2];
    struct host hosts[HOSTS_MAX];
    struct participant participants[HOSTS_MAX];
    struct wave_options options;
    struct waves waves;
    int64_t rev;
};

static enum health health_of(char letter)
{
    if (letter == 'c')
        return HEALTH_UNKNOWN;
    return letter == 'u' ? HEALTH_FAILING : HEALTH_OK;
}

/* Each letter is a host: h is healthy, u is unhealthy, c has no health command, and = keeps its files. After '|' comes another site. */
static void start(struct fixture *f, const char *hosts, const char *sizes, size_t failed_max)
{
    struct site *site = f->sites;
    struct error error;

    *f = (struct fixture){.sites = {{.plan_id = PLAN_ID}, {.plan_id = PLAN_ID}},
                          .options = {.failed_max = failed_max, .answer_ns = ANSWER_NS}};
    f->waves = (struct waves){.options = &f->options, .hosts = f->participants};
    assert_int_equal(waves_parse(sizes, &f->options, &error), ST_OK);
    for (; *hosts; hosts++) {
        struct host *h = &f->hosts[f->waves.count];
        site += *hosts == '|';
        if (*hosts == '|')
            continue;
        *h = (struct host){.is_alive = true,
                           .report = {.health = health_of(*hosts), .answer = *hosts == '=' ? ANSWER_UNCHANGED : ANSWER_READY}};
        f->participants[f->waves.count++] = (struct participant){.site = site, .before = condition_of(h), .seen = h, .role = ROLE_WAITING};
    }
    waves_start(&f->waves, 0);
}

/* Writes the tickets, and lets each host but `silent` answer. */
static void answer(struct fixture *f, size_t silent)
{
    for (size_t i = 0; i < f->waves.count; i++) {
        struct participant *p = &f->participants[i];
        struct report *r = &f->hosts[i].report;
        if (!p->due)
            continue;
        p->ticket_rev = ++f->rev;
        if (i != silent) {
            r->candidate = p->due == TICKET_ADMITTED ? PLAN_ID : 0;
            r->prepared = p->due == TICKET_PREPARE ? PLAN_ID : 0;
            r->ticket_rev = f->rev;
        }
        p->due = TICKET_NONE;
    }
}

/* Returns when the next wave soaks, or at the end. */
static void advance(struct fixture *f)
{
    do {
        answer(f, HOSTS_MAX);
        waves_step(&f->waves, 0);
    } while (f->waves.phase != WAVE_SOAKING && f->waves.phase < WAVE_PROVEN);
}

static void assert_exposed(const struct fixture *f, const char *expected)
{
    char found[HOSTS_MAX + 1] = "";

    for (size_t i = 0; i < f->waves.count; i++)
        found[i] = f->participants[i].is_exposed ? 'x' : '.';
    assert_string_equal(found, expected);
}

static void sizes_count_within_each_group_and_the_best_proof_goes_first(void **state)
{
    struct fixture f;

    (void)state;
    start(&f, "=uchh|uc", "1,75%,100%", 0);
    advance(&f);
    assert_exposed(&f, "...x..x");
    advance(&f);
    assert_exposed(&f, "..xxxxx");
    advance(&f);
    assert_exposed(&f, ".xxxxxx");
    advance(&f);
    assert_int_equal(f.waves.phase, WAVE_PROVEN);
}

static void an_unhealthy_host_is_proof_only_if_it_recovers(void **state)
{
    (void)state;
    for (int recovers = 0; recovers < 2; recovers++) {
        struct fixture f;
        start(&f, "h|uu", "1,100%", 0);
        advance(&f);
        f.hosts[1].report.health = recovers ? HEALTH_OK : HEALTH_FAILING;
        advance(&f);
        assert_int_equal(f.waves.phase, recovers ? WAVE_SOAKING : WAVE_STOPPED);
        assert_exposed(&f, recovers ? "xxx" : "xx.");
    }
}

static void a_tolerated_failure_does_not_let_an_unproven_group_go_on(void **state)
{
    struct fixture f;

    (void)state;
    start(&f, "h|hh", "1,100%", 1);
    advance(&f);
    f.hosts[1].is_alive = false;
    advance(&f);
    assert_int_equal(f.waves.phase, WAVE_STOPPED);
    assert_ptr_equal(f.waves.unproven, &f.participants[1]);
}

static void a_waiting_host_must_answer_the_roll_call(void **state)
{
    struct fixture f;

    (void)state;
    start(&f, "hh", "1,100%", 0);
    advance(&f);
    waves_step(&f.waves, 0);
    answer(&f, 1);
    waves_step(&f.waves, ANSWER_NS);
    assert_int_equal(f.waves.phase, WAVE_CALLING);
    waves_step(&f.waves, ANSWER_NS + 1);
    assert_int_equal(f.participants[1].fault, FAULT_SILENT);
    assert_exposed(&f, "x.");
}

static void a_wave_ends_only_with_the_health_of_a_settled_service(void **state)
{
    struct fixture f;

    (void)state;
    start(&f, "hh", "1,100%", 0);
    f.hosts[0].report.is_checking = true;
    advance(&f);
    waves_step(&f.waves, 0);
    answer(&f, HOSTS_MAX);
    waves_step(&f.waves, 0);
    assert_exposed(&f, "x.");
    f.hosts[0].report.is_checking = false;
    waves_step(&f.waves, 0);
    assert_exposed(&f, "xx");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sizes_count_within_each_group_and_the_best_proof_goes_first),
        cmocka_unit_test(an_unhealthy_host_is_proof_only_if_it_recovers),
        cmocka_unit_test(a_tolerated_failure_does_not_let_an_unproven_group_go_on),
        cmocka_unit_test(a_waiting_host_must_answer_the_roll_call),
        cmocka_unit_test(a_wave_ends_only_with_the_health_of_a_settled_service),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
