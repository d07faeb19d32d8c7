/* SPDX-License-Identifier: Apache-2.0 */
/* The diagnosis of a cluster, and its screen. */
#include "tests/unit/check.h"

#include <stdio.h>

#include "ctl/status/screen.h"
#include "proto/fields.h"
#include "raftd/report/diagnosis.h"

#define NOW_S 1800000000LL
#define DAY_S 86400LL
#define COMMIT 50000u

static struct arena arena;
static struct buf text;
static Raftfs__ClusterReport *report;
static Raftfs__MemberReport *nodes[64]; /* by ID; m1 leads and reports */

static void begin(unsigned voters, unsigned replicas)
{
    arena_reset(&arena);
    report = report_new(&arena, NOW_S);
    report->reporter = report_id(&arena, 1);
    for (unsigned id = 1; id <= voters + replicas; id++) {
        Raftfs__MemberSummary *s = report_new_summary(&arena);
        char name[16];
        snprintf(name, sizeof name, "m%u", id);
        nodes[id] = report_add_member(&arena, report, id, name, id <= voters ? ROLE_FOLLOWER : ROLE_REPLICA, STATE_UP);
        nodes[id]->summary = s;
        s->version = report_text(&arena, "0.3.0");
        s->leader = report_id(&arena, 1);
        s->commit_index = s->applied_index = COMMIT;
        s->has_backups = true;
    }
}

static void lose(unsigned id, const char *state)
{
    nodes[id]->summary = NULL;
    nodes[id]->state = report_text(&arena, state);
}

static void let_leader_reach(unsigned id, uint64_t match_index)
{
    Raftfs__MemberSummary *s = nodes[1]->summary;
    Raftfs__FollowerProgress *progress = arena_alloc(&arena, sizeof *progress);

    raftfs__follower_progress__init(progress);
    progress->id = nodes[id]->id;
    progress->match_index = match_index;
    s->followers = field_grow(&arena, s->followers, s->n_followers);
    s->followers[s->n_followers++] = progress;
}

/* Returns the health, the failures tolerated, and the codes. */
static const char *verdict(void)
{
    report_diagnose(&arena, report);
    buf_clear(&text);
    buf_printf(&text, "%s %u", report->health, report->failures_tolerated);
    for (size_t i = 0; i < report->n_problems; i++)
        buf_printf(&text, " %s", report->problems[i]->code);
    return buf_text(&text);
}

static const char *screen(bool shows_all)
{
    buf_clear(&text);
    screen_format(report, shows_all, false, &text);
    return buf_text(&text);
}

static unsigned count_lines(const char *lines)
{
    unsigned count = 0;

    for (; *lines; lines++)
        count += *lines == '\n';
    return count;
}

static void each_lost_voter_lowers_the_tolerance(void **state)
{
    static const char *const expected[] = {"ok 2", "warning 1 member_down", "warning 0 member_down", "critical 0 no_quorum member_down"};

    (void)state;
    for (unsigned lost = 0; lost < 4; lost++) {
        begin(5, 3);
        for (unsigned i = 0; i < lost; i++)
            lose(5 - i, i ? STATE_UNREACHABLE : STATE_UNRESPONSIVE);
        assert_string_equal(verdict(), expected[lost]);
    }
}

static void a_dead_or_deposed_leader_is_no_leader(void **state)
{
    (void)state;
    begin(3, 0);
    lose(1, STATE_UNREACHABLE);
    assert_string_equal(verdict(), "critical 0 no_leader member_down");
    begin(3, 0);
    nodes[1]->summary->leader = report_id(&arena, 0);
    assert_string_equal(verdict(), "critical 0 no_leader");
    begin(3, 0);
    nodes[2]->summary->leader = nodes[2]->id;
    nodes[2]->summary->term = 1;
    (void)verdict();
    assert_string_equal(report->leader, "2");
}

static void a_voter_that_cannot_help_does_not_count(void **state)
{
    (void)state;
    begin(3, 0);
    nodes[2]->summary->is_disk_stalled = true;
    assert_string_equal(verdict(), "warning 0 disk_stalled");
    begin(3, 0);
    nodes[2]->summary->is_recovering = true;
    assert_string_equal(verdict(), "warning 0 member_recovering");
    begin(3, 0);
    nodes[2]->summary->leader = report_id(&arena, 0);
    assert_string_equal(verdict(), "warning 0 member_without_leader");
    begin(3, 0);
    lose(2, STATE_UNKNOWN);
    assert_string_equal(verdict(), "warning 0 member_unchecked");
    begin(3, 0);
    lose(2, STATE_UNREACHABLE);
    nodes[2]->name = report_text(&arena, "");
    assert_string_equal(verdict(), "warning 0 member_unstarted");
}

static void only_voters_that_advance_count(void **state)
{
    (void)state;
    begin(3, 0);
    let_leader_reach(2, COMMIT - 1);
    nodes[1]->summary->followers[0]->is_stuck = true;
    assert_string_equal(verdict(), "warning 0 member_lagging");
    begin(3, 1);
    nodes[4]->summary->is_stuck = true;
    assert_string_equal(verdict(), "warning 1 member_lagging");
    begin(3, 0);
    nodes[2]->summary->is_stuck = nodes[2]->summary->is_disk_stalled = true;
    assert_string_equal(verdict(), "warning 0 disk_stalled");
    begin(3, 0);
    nodes[1]->summary->is_commit_stuck = true;
    assert_string_equal(verdict(), "critical 0 no_quorum");
    assert_non_null(strstr(screen(false), "CRITICAL: 3 of 3 voters up, no quorum\n"));
}

static void the_leader_vouches_for_members_that_the_reporter_cannot_ask(void **state)
{
    (void)state;
    begin(3, 0);
    lose(3, STATE_UNREACHABLE);
    let_leader_reach(3, 1);
    assert_string_equal(verdict(), "warning 0 peer_link_down member_lagging");
    begin(3, 0);
    lose(3, STATE_UNRESPONSIVE);
    let_leader_reach(3, 1);
    nodes[1]->summary->followers[0]->slow_link_rate = 125000;
    assert_string_equal(verdict(), "warning 0 slow_link member_lagging");
    begin(3, 2);
    lose(4, STATE_UNKNOWN);
    lose(5, STATE_UNKNOWN);
    let_leader_reach(4, COMMIT);
    assert_string_equal(verdict(), "warning 1 member_down");
    assert_string_equal(report->problems[0]->message, "no response from m5 (unreachable)");
}

static const char *verdict_on_space(uint64_t available_bytes, uint64_t quota_bytes, bool has_alarm)
{
    begin(3, 0);
    nodes[2]->summary->available_case = RAFTFS__MEMBER_SUMMARY__AVAILABLE_AVAILABLE_BYTES;
    nodes[2]->summary->available_bytes = available_bytes;
    nodes[2]->summary->quota_bytes = quota_bytes;
    if (has_alarm)
        report_append_text(&arena, &nodes[3]->alarms, &nodes[3]->n_alarms, "NOSPACE");
    return verdict();
}

static void space_is_low_relative_to_a_small_quota(void **state)
{
    (void)state;
    assert_string_equal(verdict_on_space(REPORT_AVAILABLE_BYTES_MIN, 0, false), "ok 1");
    assert_string_equal(verdict_on_space(REPORT_AVAILABLE_BYTES_MIN - 1, 0, false), "warning 1 low_space");
    assert_string_equal(verdict_on_space(1000, 10000, false), "ok 1");
    assert_string_equal(verdict_on_space(999, 10000, false), "warning 1 low_space");
    assert_string_equal(verdict_on_space(0, 0, true), "critical 0 alarm_nospace");
}

static const char *spare_members(void)
{
    buf_clear(&text);
    for (size_t i = 0; i < report->n_members; i++)
        buf_append_text(&text, report->members[i]->is_spare ? report->members[i]->id : "-");
    return buf_text(&text);
}

static void only_a_full_voter_can_be_spared_beside_it(void **state)
{
    (void)state;
    assert_string_equal(verdict_on_space(0, 0, false), "warning 0 low_space");
    assert_string_equal(spare_members(), "-2-");
    for (unsigned full = 0; full <= 3; full++) {
        begin(3, 1);
        for (unsigned id = 1; id <= full; id++)
            report_append_text(&arena, &nodes[id]->alarms, &nodes[id]->n_alarms, "NOSPACE");
        (void)verdict();
        assert_string_equal(spare_members(), full == 1 ? "1--4" : full == 2 ? "12-4" : "1234");
    }
}

static void a_voter_whose_responses_miss_the_leader_does_not_count(void **state)
{
    (void)state;
    begin(3, 0);
    report->reporter = nodes[2]->id;
    let_leader_reach(2, COMMIT);
    assert_string_equal(verdict(), "warning 0 member_without_leader");
    assert_string_equal(spare_members(), "--3");
}

static void the_leader_is_needed_if_the_others_cannot_elect_one(void **state)
{
    (void)state;
    for (unsigned voters = 3; voters <= 5; voters++) {
        begin(voters, 0);
        report_append_text(&arena, &nodes[2]->summary->unreached_voters, &nodes[2]->summary->n_unreached_voters, nodes[3]->id);
        (void)verdict();
        assert_string_equal(spare_members(), voters == 3 ? "-23" : voters == 4 ? "1234" : "12345");
    }
}

static void a_problem_can_be_added_to_a_decoded_report(void **state)
{
    Raftfs__Problem *notice, *decoded[4] = {0};

    (void)state;
    begin(1, 0);
    notice = report_new_problem(&arena, PROBLEM_LIMITED, "");
    decoded[0] = decoded[1] = decoded[2] = notice;
    report->problems = decoded;
    report->n_problems = 3;
    report_add_problem(&arena, report, PROBLEM_CLIENT_CERTIFICATE, "");
    assert_null(decoded[3]);
    assert_string_equal(verdict(), "warning 0 client_certificate limited limited limited");
}

static void a_wrong_clock_and_a_forgotten_option_are_warnings(void **state)
{
    (void)state;
    begin(3, 0);
    nodes[1]->summary->time = NOW_S + REPORT_CLOCK_SKEW_S_MAX;
    nodes[2]->summary->time = NOW_S - 3 * DAY_S;
    nodes[3]->summary->forces_new_cluster = true;
    assert_string_equal(verdict(), "warning 1 clock_skew force_new_cluster");
    assert_string_equal(report->problems[0]->message, "the clock differs on m2 (3d behind m1)");
}

static void certificates_and_backups_are_checked_on_every_member(void **state)
{
    (void)state;
    begin(3, 0);
    nodes[1]->summary->certificate_expiry_time = NOW_S + 14 * DAY_S;
    nodes[2]->summary->certificate_expiry_time = NOW_S + 13 * DAY_S;
    nodes[3]->summary->certificate_expiry_time = NOW_S;
    nodes[2]->summary->last_backup_time = NOW_S - 7200;
    nodes[3]->summary->last_backup_time = NOW_S - DAY_S;
    nodes[3]->summary->backup_error = report_text(&arena, "disk full");
    assert_string_equal(verdict(), "critical 1 certificate_expired backup_failing certificate_expiring");
    assert_string_equal(report->problems[2]->message, "a certificate expires soon on m2 (in 13d)");
    assert_non_null(strstr(screen(false), "Last backup   2h ago\nCertificates  expired\n"));
}

static void a_corrupt_replica_does_not_stop_the_cluster(void **state)
{
    (void)state;
    for (unsigned id = 3; id <= 4; id++) {
        begin(3, 1);
        report_append_text(&arena, &nodes[id]->alarms, &nodes[id]->n_alarms, "CORRUPT");
        assert_string_equal(verdict(), id == 3 ? "critical 0 alarm_corrupt" : "warning 1 replica_corrupt");
    }
}

static void notices_leave_the_health_ok(void **state)
{
    (void)state;
    begin(2, 0);
    nodes[1]->summary->has_backups = nodes[2]->summary->has_backups = false;
    nodes[2]->summary->version = report_text(&arena, "0.4.0");
    nodes[2]->role = report_text(&arena, ROLE_LEARNER);
    assert_string_equal(verdict(), "ok 0 mixed_versions learner_not_promoted no_backups");
}

static void fifty_members_fit_a_screen(void **state)
{
    (void)state;
    begin(5, 45);
    for (unsigned id = 21; id <= 50; id++)
        lose(id, STATE_UNREACHABLE);
    assert_string_equal(verdict(), "warning 2 member_down");
    assert_int_equal(report->problems[0]->n_members, 30);
    assert_non_null(strstr(report->problems[0]->message, "m25 (unreachable) and 25 more"));
    assert_in_range(count_lines(screen(false)), 1, 22);
    assert_non_null(strstr(screen(false), "Replicas      15 of 45 up"));
    assert_non_null(strstr(screen(true), "\nm50 "));
}

static void names_cannot_control_the_terminal(void **state)
{
    (void)state;
    begin(1, 0);
    nodes[1]->name = nodes[1]->summary->backup_error = nodes[1]->summary->version = report_text(&arena, "a\033[2J\n");
    (void)verdict();
    assert_null(strchr(screen(false), '\033'));
    assert_null(strstr(screen(false), "J\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_lost_voter_lowers_the_tolerance),
        cmocka_unit_test(a_dead_or_deposed_leader_is_no_leader),
        cmocka_unit_test(a_voter_that_cannot_help_does_not_count),
        cmocka_unit_test(only_voters_that_advance_count),
        cmocka_unit_test(the_leader_vouches_for_members_that_the_reporter_cannot_ask),
        cmocka_unit_test(space_is_low_relative_to_a_small_quota),
        cmocka_unit_test(only_a_full_voter_can_be_spared_beside_it),
        cmocka_unit_test(a_voter_whose_responses_miss_the_leader_does_not_count),
        cmocka_unit_test(the_leader_is_needed_if_the_others_cannot_elect_one),
        cmocka_unit_test(a_problem_can_be_added_to_a_decoded_report),
        cmocka_unit_test(a_wrong_clock_and_a_forgotten_option_are_warnings),
        cmocka_unit_test(certificates_and_backups_are_checked_on_every_member),
        cmocka_unit_test(a_corrupt_replica_does_not_stop_the_cluster),
        cmocka_unit_test(notices_leave_the_health_ok),
        cmocka_unit_test(fifty_members_fit_a_screen),
        cmocka_unit_test(names_cannot_control_the_terminal),
    };
    int failed;

    arena_init(&arena);
    failed = cmocka_run_group_tests(tests, NULL, NULL);
    arena_fini(&arena);
    buf_fini(&text);
    return failed;
}
