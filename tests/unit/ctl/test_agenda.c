/* SPDX-License-Identifier: Apache-2.0 */
/* What raftctl sync does next. tests/sync tests the actions from outside. */
#include "tests/unit/check.h"

#include "common/clock.h"
#include "ctl/sync/follow/agenda.h"

#define START_NS (1000 * NS_PER_S)
#define SETTLE_NS (500 * NS_PER_MS)

struct fixture {
    struct agenda agenda;
    struct situation situation;
};

static struct fixture following(void)
{
    struct fixture f = {.agenda = {.quiet_ns = SETTLE_NS, .settles_publications = true},
                        .situation = {.now_ns = START_NS,
                                      .scan_ns = AGENDA_NEVER,
                                      .health_ns = AGENDA_NEVER,
                                      .report_ns = AGENDA_NEVER,
                                      .recheck_ns = AGENDA_NEVER,
                                      .confirm_ns = AGENDA_NEVER,
                                      .deadline_ns = AGENDA_NEVER}};

    agenda_updated(&f.agenda, START_NS, false);
    return f;
}

/* Lets the time pass until the next action, and checks that and the time that it took. */
static void expect(struct fixture *f, enum sync_action action, int64_t after_ns)
{
    int64_t start_ns = f->situation.now_ns, until_ns;

    if (agenda_next(&f->agenda, &f->situation, &until_ns) == ACTION_WAIT)
        f->situation.now_ns = until_ns;
    assert_int_equal(agenda_next(&f->agenda, &f->situation, &until_ns), action);
    assert_int_equal(f->situation.now_ns - start_ns, after_ns);
}

static void expect_nothing(const struct fixture *f)
{
    int64_t until_ns;

    assert_int_equal(agenda_next(&f->agenda, &f->situation, &until_ns), ACTION_WAIT);
    assert_int_equal(until_ns, AGENDA_NEVER);
}

static void watch(struct fixture *f, int64_t settle_ns)
{
    f->situation.is_urgent = !settle_ns;
    agenda_watching(&f->agenda, f->situation.now_ns, &f->situation);
    f->situation.watch = WATCH_RUNNING;
}

static void a_change_is_synced_after_the_settle_time(void **state)
{
    struct fixture f = following();

    (void)state;
    expect_nothing(&f);
    f.situation.watch = WATCH_FIRED;
    expect(&f, ACTION_WATCH, 0);
    watch(&f, SETTLE_NS);
    expect(&f, ACTION_UPDATE, SETTLE_NS);
}

static void a_probe_comes_at_once_and_any_other_change_settles(void **state)
{
    struct fixture f = following();

    (void)state;
    f.agenda.settles_publications = false;
    for (int i = 0; i < 2; i++) {
        f.situation.watch = WATCH_FIRED;
        watch(&f, SETTLE_NS);
        assert_int_equal(f.agenda.state, SYNC_PROBING);
        f.situation.watch = WATCH_FIRED;
        expect(&f, ACTION_UPDATE, 0);
        f.agenda.state = SYNC_CHANGING;
        expect(&f, ACTION_WATCH, 0);
        watch(&f, SETTLE_NS);
        assert_int_equal(f.agenda.state, SYNC_SETTLING);
        expect(&f, ACTION_UPDATE, SETTLE_NS);
        agenda_updated(&f.agenda, f.situation.now_ns, false);
    }
}

static void a_tree_that_keeps_changing_is_synced_after_twenty_settle_times(void **state)
{
    struct fixture f = following();

    (void)state;
    for (int i = 0; i < 40; i++) {
        f.situation.watch = WATCH_FIRED;
        expect(&f, ACTION_WATCH, 0);
        watch(&f, i ? 0 : SETTLE_NS);
        f.situation.now_ns += SETTLE_NS / 2;
    }
    f.situation.watch = WATCH_FIRED;
    expect(&f, ACTION_UPDATE, 0);
}

static void retries_slow_down_until_the_tree_changes(void **state)
{
    static const int64_t delays_s[] = {10, 20, 40, 80, 160, 320, 640, 1280, 2560, 3600, 3600};
    struct fixture f = following();

    (void)state;
    for (size_t i = 0; i < sizeof delays_s / sizeof *delays_s; i++) {
        agenda_updated(&f.agenda, f.situation.now_ns, true);
        expect(&f, ACTION_WATCH, delays_s[i] * NS_PER_S);
        watch(&f, 0);
    }
    f.situation.watch = WATCH_FIRED;
    watch(&f, 0);
    agenda_updated(&f.agenda, f.situation.now_ns, true);
    expect(&f, ACTION_WATCH, 10 * NS_PER_S);
}

static void repairs_slow_down(void **state)
{
    static const int64_t delays_s[] = {0, 0, 10, 20, 40};
    struct fixture f = following();

    (void)state;
    f.situation.needs_repair = true;
    for (size_t i = 0; i < sizeof delays_s / sizeof *delays_s; i++) {
        expect(&f, ACTION_REPAIR, delays_s[i] * NS_PER_S);
        agenda_repairing(&f.agenda, f.situation.now_ns);
        expect(&f, ACTION_WATCH, 0);
        agenda_updated(&f.agenda, f.situation.now_ns, false);
    }
}

static void reconnections_slow_down_until_an_update_succeeds(void **state)
{
    static const int64_t delays_ms[] = {50, 100, 200, 400, 800, 1500, 1500};
    struct fixture f = following();

    (void)state;
    f.situation.watch = WATCH_FAILED;
    expect(&f, ACTION_DISCONNECT, 0);
    for (size_t i = 0; i < sizeof delays_ms / sizeof *delays_ms; i++) {
        agenda_disconnected(&f.agenda, f.situation.now_ns, false, 0);
        expect(&f, ACTION_CONNECT, delays_ms[i] * NS_PER_MS);
    }
    agenda_updated(&f.agenda, f.situation.now_ns, false);
    agenda_disconnected(&f.agenda, f.situation.now_ns, false, 7);
    expect(&f, ACTION_CONNECT, 50 * NS_PER_MS + 7);
}

static void a_removed_machine_connects_only_after_a_join_or_a_signal(void **state)
{
    struct fixture f = following();

    (void)state;
    agenda_disconnected(&f.agenda, START_NS, true, 0);
    expect_nothing(&f);
    f.situation.has_new_certificate = true;
    expect(&f, ACTION_CONNECT, 50 * NS_PER_MS);
    f.situation.has_new_certificate = false;
    f.situation.is_requested = true;
    expect(&f, ACTION_RENDER, 0);
    f.situation.is_requested = false;
    agenda_rendered(&f.agenda, true);
    expect(&f, ACTION_CONNECT, 0);
}

static void a_start_without_the_store_returns_first_and_renders_once(void **state)
{
    struct fixture f = following();

    (void)state;
    f.agenda = (struct agenda){0};
    agenda_disconnected(&f.agenda, START_NS, true, 0);
    f.situation.deadline_ns = 0;
    expect(&f, ACTION_RETURN, 0);
    f.situation.deadline_ns = AGENDA_NEVER;
    expect(&f, ACTION_RENDER, 0);
    agenda_rendered(&f.agenda, false);
    expect_nothing(&f);
}

static void a_connected_host_asks_the_store_before_it_returns(void **state)
{
    struct fixture f = following();

    (void)state;
    f.situation.recheck_ns = f.situation.deadline_ns = 0;
    expect(&f, ACTION_RECHECK, 0);
    f.agenda.state = SYNC_CONNECTED;
    expect(&f, ACTION_WATCH, 0);
    watch(&f, SETTLE_NS);
    expect(&f, ACTION_UPDATE, SETTLE_NS);
    agenda_updated(&f.agenda, f.situation.now_ns, true);
    f.situation.recheck_ns = AGENDA_NEVER;
    expect(&f, ACTION_RETURN, 0);
}

static void a_disconnected_host_checks_its_health_and_its_deadline(void **state)
{
    (void)state;
    for (int is_removed = 0; is_removed <= 1; is_removed++) {
        struct fixture f = following();
        f.situation.watch = WATCH_FAILED;
        f.situation.needs_repair = f.situation.has_ticket = true;
        f.situation.report_ns = f.situation.recheck_ns = 0;
        f.situation.health_ns = START_NS + 1;
        f.situation.deadline_ns = START_NS + 2;
        agenda_disconnected(&f.agenda, START_NS, is_removed, 0);
        expect(&f, ACTION_CHECK_HEALTH, 1);
        f.situation.health_ns = AGENDA_NEVER;
        expect(&f, ACTION_RETURN, 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_is_synced_after_the_settle_time),
        cmocka_unit_test(a_probe_comes_at_once_and_any_other_change_settles),
        cmocka_unit_test(a_tree_that_keeps_changing_is_synced_after_twenty_settle_times),
        cmocka_unit_test(retries_slow_down_until_the_tree_changes),
        cmocka_unit_test(repairs_slow_down),
        cmocka_unit_test(reconnections_slow_down_until_an_update_succeeds),
        cmocka_unit_test(a_removed_machine_connects_only_after_a_join_or_a_signal),
        cmocka_unit_test(a_start_without_the_store_returns_first_and_renders_once),
        cmocka_unit_test(a_connected_host_asks_the_store_before_it_returns),
        cmocka_unit_test(a_disconnected_host_checks_its_health_and_its_deadline),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
