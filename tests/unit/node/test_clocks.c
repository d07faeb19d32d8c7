/* SPDX-License-Identifier: Apache-2.0 */
/* Members whose wall clocks differ. */
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"
#include "raftd/node/core/wall_clock.h"
#include "tests/unit/check.h"
#include "tests/unit/node_cluster.h"

#define HOUR (3600 * NS_PER_S)
#define MS NS_PER_MS
#define NOW (1000 * HOUR)

/* ---- one clock and its samples of other clocks ---- */

static int64_t correction_by(const int64_t *ahead, unsigned count)
{
    struct wall_clock w = {0};

    for (unsigned i = 0; i < count; i++)
        wall_clock_add_sample(&w, i + 2, NOW + ahead[i], NOW, NOW);
    wall_clock_update(&w);
    return w.correction_ns;
}

#define CORRECTION(...) correction_by((const int64_t[]){__VA_ARGS__}, sizeof((const int64_t[]){__VA_ARGS__}) / sizeof(int64_t))

static void the_majority_of_clocks_decides(void **state)
{
    (void)state;
    assert_int_equal(CORRECTION(-HOUR, -HOUR), -HOUR);
    assert_int_equal(CORRECTION(HOUR, HOUR + 5 * MS, HOUR - 5 * MS, 0), HOUR - 5 * MS);
    assert_int_equal(CORRECTION(20 * MS, HOUR), 0);
    assert_int_equal(CORRECTION(-HOUR, HOUR), 0);
    assert_int_equal(CORRECTION(2 * HOUR, HOUR), HOUR); /* no two agree: the median wins */
}

static void a_tie_keeps_the_local_clock(void **state)
{
    (void)state;
    assert_int_equal(CORRECTION(HOUR), 0);
    assert_int_equal(CORRECTION(HOUR, HOUR, 0), 0); /* two against two */
}

static void a_small_offset_is_not_corrected(void **state)
{
    struct wall_clock w = {0};

    (void)state;
    assert_int_equal(CORRECTION(900 * MS, 900 * MS), 0);
    for (int64_t ahead = 1100; ahead >= 400; ahead -= 100) { /* the correction does not flap */
        wall_clock_add_sample(&w, 2, NOW + ahead * MS, NOW, NOW);
        wall_clock_add_sample(&w, 3, NOW + ahead * MS, NOW, NOW);
        wall_clock_update(&w);
        assert_int_equal(w.correction_ns, ahead > 500 ? ahead * MS : 0);
    }
}

static void invalid_samples_are_ignored(void **state)
{
    static const struct {
        int64_t said, asked, now;
    } rows[] = {
        {NOW, NOW - 1001 * MS, NOW}, /* the round trip took too long */
        {NOW, NOW + 1, NOW},         {INT64_MAX, NOW, NOW}, {-1, NOW, NOW}, {0, NOW, NOW}, {NOW, INT64_MIN, NOW}, {NOW, NOW, INT64_MIN},
    };
    struct wall_clock w = {0};

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        wall_clock_add_sample(&w, 2, rows[i].said, rows[i].asked, rows[i].now);
    assert_int_equal(w.count, 0);
    for (uint64_t id = 2; id < 3 * MEMBERS_MAX; id++)
        wall_clock_add_sample(&w, id, NOW, NOW, NOW);
    assert_int_equal(w.count, MEMBERS_MAX);
    wall_clock_add_sample(&w, 3, NOW + HOUR, NOW - 200 * MS, NOW);
    assert_int_equal(w.others[1].ahead_ns, HOUR + 100 * MS); /* the sample is dated at half of the round trip */
}

static void samples_expire_after_a_day_or_when_the_clock_is_set(void **state)
{
    struct wall_clock w = {0};

    (void)state;
    assert_true(wall_clock_check(&w, 5 * HOUR, NOW));
    wall_clock_add_sample(&w, 2, NOW, NOW, NOW);
    assert_true(wall_clock_check(&w, 28 * HOUR, NOW + 23 * HOUR));
    wall_clock_add_sample(&w, 3, NOW, NOW, NOW + 1);
    wall_clock_add_sample(&w, 4, NOW + 23 * HOUR, NOW + 23 * HOUR, NOW + 23 * HOUR);
    assert_int_equal(w.count, 3);
    assert_true(wall_clock_check(&w, 30 * HOUR, NOW + 25 * HOUR));
    assert_int_equal(w.count, 1);
    assert_true(wall_clock_check(&w, 30 * HOUR + MS, NOW + 25 * HOUR + 900 * MS));
    assert_int_equal(w.count, 1);
    assert_false(wall_clock_check(&w, 30 * HOUR + 2 * MS, NOW + 24 * HOUR));
    assert_int_equal(w.count, 0);
}

/* ---- members ---- */

static struct node_cluster c; /* too large for the stack */

static void begin(void)
{
    node_cluster_init(&c, 5);
    node_cluster_restart(&c);
}

static void check_is_now(int64_t time_ns)
{
    assert_in_range(time_ns, WALL_NS + c.now_ns - NS_PER_S, WALL_NS + c.now_ns + 50 * MS);
}

static void wait_for(int64_t ns)
{
    int64_t until = c.now_ns + ns;

    while (c.now_ns < until)
        node_cluster_step(&c);
}

static void a_member_whose_clock_is_wrong_writes_at_the_right_time(void **state)
{
    struct member_node *m = &c.nodes[1];

    (void)state;
    begin();
    wait_for(NS_PER_S);
    m->ahead_ns = HOUR;
    wait_for(NS_PER_S);
    check_is_now(node_cluster_write_through(&c, 1, "a"));
    assert_in_range(m->told_ahead_ns, HOUR - 50 * MS, HOUR + 50 * MS);
    m->ahead_ns = 0; /* the clock is corrected */
    wait_for(NS_PER_S);
    check_is_now(node_cluster_write_through(&c, 1, "b"));
    assert_true(!m->told_ahead_ns && m->told_clock == 2);
    assert_true(!c.nodes[0].told_clock && !c.nodes[2].told_clock);
    node_cluster_fini(&c);
}

static void the_first_write_after_a_start_has_the_right_time(void **state)
{
    (void)state;
    begin();
    node_cluster_write(&c, 100); /* so that a checkpoint contains the raised cluster version */
    node_cluster_kill(&c, 1);
    c.nodes[1].ahead_ns = -HOUR;
    node_cluster_start(&c, 1);
    check_is_now(node_cluster_write_through(&c, 1, "a"));
    node_cluster_fini(&c);
}

static void a_member_that_is_down_is_remembered_and_not_waited_for(void **state)
{
    int64_t asked_ns, time_ns;

    (void)state;
    begin();
    node_cluster_write(&c, 100);
    c.nodes[1].ahead_ns = HOUR;
    wait_for(NS_PER_S);
    node_cluster_kill(&c, 2);
    wait_for(60 * NS_PER_S);
    check_is_now(node_cluster_write_through(&c, 1, "a"));
    node_cluster_kill(&c, 1); /* discards the member's clock samples */
    node_cluster_start(&c, 1);
    node_cluster_elect(&c);
    asked_ns = c.now_ns;
    time_ns = node_cluster_write_through(&c, 1, "b");
    assert_true(c.now_ns - asked_ns < NS_PER_S && time_ns > WALL_NS + asked_ns + HOUR - NS_PER_S);
    node_cluster_start(&c, 2);
    wait_for(5 * NS_PER_S);
    check_is_now(node_cluster_write_through(&c, 1, "c"));
    node_cluster_converge(&c);
    node_cluster_fini(&c);
}

static void a_leader_whose_clock_is_set_right_keeps_recent_history(void **state)
{
    const int64_t search_ns = 3 * NS_PER_S; /* after a start, the leader looks for expired history at each tenth of the retention */
    struct member_node *leader;
    int64_t started_ns;

    (void)state;
    begin();
    node_cluster_write(&c, 100);
    node_cluster_converge(&c);
    c.retention_ns = 10 * search_ns;
    started_ns = c.now_ns;
    node_cluster_restart(&c);
    leader = &c.nodes[node_cluster_elect(&c)];
    leader->ahead_ns = -HOUR;
    wait_for(started_ns + search_ns - 20 * MS - c.now_ns);
    assert_true(leader->told_ahead_ns < 0);
    leader->ahead_ns = 0;
    c.lost_percent = 100; /* the search comes before the responses of the other clocks */
    wait_for(40 * MS);
    c.lost_percent = 0;
    wait_for(search_ns);
    assert_true(mvcc_compact_revision(leader->store) <= 0);
    node_cluster_fini(&c);
}

static void on_added(void *arg, enum status st, struct slice answer)
{
    (void)answer;
    assert_int_equal(st, ST_OK);
    *(bool *)arg = true;
}

static void add_replica(struct node *leader, uint64_t id)
{
    char url[40], *urls[] = {url};
    bool is_added = false;

    snprintf(url, sizeof url, "http://replica%u:2380", (unsigned)id);
    assert_int_equal(
        node_change_members(leader, NULL, &(struct member_change){MEMBER_ADD_REPLICA, id, urls, 1}, INT64_MAX, on_added, &is_added, NULL),
        ST_OK);
    while (!is_added)
        node_cluster_step(&c);
}

static void replicas_cannot_outvote_the_clocks_of_the_voters(void **state)
{
    unsigned leader;

    (void)state;
    begin();
    leader = node_cluster_elect(&c);
    for (uint64_t id = NODES + 1; id <= 2 * NODES + 1; id++) {
        struct raft_message m = {.type = RAFT_MSG_CLOCK_RESPONSE, .from = id, .to = leader + 1};
        add_replica(c.nodes[leader].node, id);
        m.context = (uint64_t)(WALL_NS + c.now_ns);
        m.index = m.context + HOUR;
        node_step(c.nodes[leader].node, &m);
    }
    wait_for(NS_PER_S);
    check_is_now(node_cluster_write_through(&c, leader, "a"));
    assert_int_equal(c.nodes[leader].told_clock, 0);
    node_cluster_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_majority_of_clocks_decides),
        cmocka_unit_test(a_tie_keeps_the_local_clock),
        cmocka_unit_test(a_small_offset_is_not_corrected),
        cmocka_unit_test(invalid_samples_are_ignored),
        cmocka_unit_test(samples_expire_after_a_day_or_when_the_clock_is_set),
        cmocka_unit_test(a_member_whose_clock_is_wrong_writes_at_the_right_time),
        cmocka_unit_test(the_first_write_after_a_start_has_the_right_time),
        cmocka_unit_test(a_member_that_is_down_is_remembered_and_not_waited_for),
        cmocka_unit_test(a_leader_whose_clock_is_set_right_keeps_recent_history),
        cmocka_unit_test(replicas_cannot_outvote_the_clocks_of_the_voters),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
