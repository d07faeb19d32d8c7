/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster version during rolling upgrades and downgrades. */
#include <setjmp.h>
#include <string.h>

#include "common/clock.h"
#include "proto/state.pb-c.h"
#include "tests/unit/check.h"
#include "tests/unit/memory_disk.h"
#include "tests/unit/node_cluster.h"

#define ENOUGH 400 /* steps */

static struct node_cluster c; /* too large for the stack */

static void on_done(void *arg, enum status st, struct slice answer)
{
    enum status *ret = arg;

    (void)answer;
    if (ret)
        *ret = st;
}

static const struct members *table(unsigned i)
{
    return node_members(c.nodes[i].node);
}

static void start(unsigned i, unsigned level)
{
    c.nodes[i].level = level;
    if (!c.nodes[i].up)
        node_cluster_start(&c, i);
    node_cluster_publish(&c, i);
}

static void begin(unsigned first, unsigned second, unsigned third)
{
    const unsigned levels[NODES] = {first, second, third};

    node_cluster_init(&c, 5);
    for (unsigned i = 0; i < NODES; i++) {
        node_cluster_kill(&c, i);
        c.nodes[i].level = levels[i];
        node_cluster_start(&c, i);
    }
    for (unsigned i = 0; i < NODES; i++)
        start(i, levels[i]);
    node_cluster_steps(&c, ENOUGH);
}

static void replace(unsigned i, unsigned level)
{
    node_cluster_kill(&c, i);
    start(i, level);
    node_cluster_steps(&c, ENOUGH);
}

static void check_all_at(unsigned level)
{
    for (unsigned i = 0; i < NODES; i++) {
        assert_int_equal(table(i)->level, level);
        assert_int_equal(c.nodes[i].closed_to, level);
    }
}

static void version_is_raised_when_the_last_member_supports_it(void **state)
{
    (void)state;
    begin(0, 0, 0);
    check_all_at(0);
    replace(0, LEVEL_0_2);
    replace(1, LEVEL_0_2);
    check_all_at(0);
    replace(1, 0); /* a downgrade is still possible */
    replace(1, LEVEL_0_2);
    node_cluster_write(&c, 50);
    check_all_at(0);
    replace(2, LEVEL_0_2);
    check_all_at(LEVEL_0_2);
    node_cluster_write(&c, 50);
    node_cluster_converge(&c);
    node_cluster_fini(&c);
}

/* The new leader was running an old version when the other members announced their versions. */
static void an_upgraded_leader_learns_the_announcements_it_dropped(void **state)
{
    (void)state;
    begin(LEVEL_0_2, LEVEL_0_2, 0);
    node_cluster_write(&c, 200); /* forces checkpoints, so that the log does not replay the announcements */
    node_cluster_kill(&c, 2);
    c.nodes[2].level = LEVEL_0_2;
    start(2, LEVEL_0_2);
    for (unsigned i = 0; i < ENOUGH && node_cluster_elect(&c) != 2; i++) {
        enum status st = node_transfer_leader(c.nodes[node_cluster_elect(&c)].node, 3, INT64_MAX, on_done, NULL, NULL);
        assert_true(st == ST_OK || st == ST_NOT_LEADER);
        node_cluster_steps(&c, 20);
    }
    node_cluster_steps(&c, ENOUGH);
    check_all_at(LEVEL_0_2);
    node_cluster_fini(&c);
}

static void hold(unsigned i, bool is_on)
{
    static const struct principal who = {.place = PLACE_UNIX, .uid = 5};
    enum status st = ST_UNKNOWN_ERROR;

    assert_int_equal(node_hold_version(c.nodes[i].node, &who, is_on, INT64_MAX, on_done, &st, NULL), ST_OK);
    for (unsigned steps = 0; steps < ENOUGH && st == ST_UNKNOWN_ERROR; steps++)
        node_cluster_step(&c);
    assert_int_equal(st, ST_OK);
}

static void version_can_be_held_and_released_through_any_member(void **state)
{
    (void)state;
    begin(LEVEL_0_2, 0, 0);
    hold(0, true);
    replace(1, LEVEL_0_2);
    replace(2, LEVEL_0_2);
    check_all_at(0);
    for (unsigned i = 0; i < NODES; i++)
        assert_true(version_is_held(table(i)) && version_can_downgrade(table(i), LEVEL_0_2));
    replace(0, 0); /* the member that requested the hold is downgraded and upgraded again */
    replace(0, LEVEL_0_2);
    check_all_at(0);
    assert_true(version_is_held(table(0)));
    hold(0, false);
    node_cluster_steps(&c, ENOUGH);
    check_all_at(LEVEL_0_2);
    assert_false(version_can_downgrade(table(0), LEVEL_0_2));
    for (unsigned i = 0; i < NODES; i++)
        assert_null(c.nodes[i].act.act); /* an older version would have parsed the principal as part of the request */
    hold(1, false);
    node_cluster_steps(&c, ENOUGH);
    for (unsigned i = 0; i < NODES; i++) {
        assert_string_equal(c.nodes[i].act.act, "downgrade cancel");
        assert_true(c.nodes[i].act.asked == 2 && c.nodes[i].principal.uid == 5);
    }
    node_cluster_fini(&c);
}

/* A raise is validated before a member announces that it is not ready, but is committed after that announcement. */
static void a_later_announcement_invalidates_a_raise(void **state)
{
    static const uint8_t raise[] = {0x08, LEVEL_0_2, 0x10, 1}; /* validated at entry 1 */
    enum status st = ST_UNKNOWN_ERROR;
    unsigned leader;

    (void)state;
    begin(LEVEL_0_2, LEVEL_0_2, 0);
    c.nodes[2].level = LEVEL_0_2; /* only the log says that the member is not ready; it runs the new version */
    node_cluster_kill(&c, 2);
    node_cluster_start(&c, 2);
    leader = node_cluster_elect(&c);
    assert_int_equal(node_propose(c.nodes[leader].node, NULL, COMMAND_LEVEL, slice_of(raise, sizeof raise), INT64_MAX, on_done, &st, NULL),
                     ST_OK);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(st, ST_CONF_PENDING);
    check_all_at(0);
    node_cluster_fini(&c);
}

/*
 * A member, for example one with a restored data directory, pauses until the directory is marked as closed to older versions. It
 * reports no corruption while it waits.
 */
static void a_raise_waits_until_the_directory_rejects_old_versions(void **state)
{
    enum status st = ST_UNKNOWN_ERROR;
    struct member_node *m = &c.nodes[2];

    (void)state;
    begin(LEVEL_0_2, LEVEL_0_2, LEVEL_0_2);
    check_all_at(LEVEL_0_2);
    node_cluster_kill(&c, 2);
    m->closed_to = 0;
    m->stays_open = true;
    node_cluster_start(&c, 2);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(table(2)->level, 0);
    assert_int_equal(node_propose(m->node, NULL, COMMAND_PUT, slice_of("\x0a\x01k", 3), INT64_MAX, on_done, &st, NULL), ST_OK);
    node_cluster_step(&c);
    assert_int_equal(st, ST_UNKNOWN_ERROR);
    m->stays_open = false;
    node_voters_kept(m->node);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(st, ST_OK);
    check_all_at(LEVEL_0_2);
    node_cluster_fini(&c);
}

/* Member 2 is ready, and is cut off while member 1 runs release 0.3.0 again, which drops the memory sizes of all members. */
static void raise_without_a_ready_member(unsigned missed_writes)
{
    unsigned installed;

    begin(LEVEL_0_3, LEVEL_0_3, LEVEL_0_3);
    for (unsigned i = 0; i < NODES; i++)
        c.nodes[i].memory_bytes = (uint64_t)(NODES - i) << 30;
    replace(2, LEVEL_NOW);
    replace(0, LEVEL_NOW);
    c.nodes[1].stays_open = true;
    node_cluster_kill(&c, 1);
    node_cluster_steps(&c, ENOUGH); /* another member leads, and becomes ready first */
    start(1, LEVEL_NOW);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(c.nodes[2].closed_to, LEVEL_NOW);
    node_cluster_write(&c, 200); /* forces checkpoints, so that the log does not replay the announcements */
    replace(1, LEVEL_0_3);
    node_cluster_write(&c, 200);
    node_cluster_steps(&c, ENOUGH);
    c.cut[2] = true;
    installed = c.nodes[2].installed;
    c.nodes[1].stays_open = false;
    replace(1, LEVEL_NOW);
    assert_true(table(1)->level == LEVEL_NOW && !table(1)->list[2].memory_bytes);
    node_cluster_write(&c, missed_writes);
    c.cut[2] = false;
    node_cluster_steps(&c, 2 * ENOUGH);
    assert_int_equal(c.nodes[2].installed > installed, missed_writes > 0);
    for (unsigned i = 0; i < NODES; i++)
        for (unsigned k = 0; k < NODES; k++)
            assert_int_equal(table(i)->list[k].memory_bytes, c.nodes[k].memory_bytes);
    node_cluster_fini(&c);
}

static void a_member_that_missed_the_raise_announces_what_an_old_version_dropped(void **state)
{
    (void)state;
    raise_without_a_ready_member(0);
    raise_without_a_ready_member(300); /* the raise arrives in a snapshot */
}

static void a_restart_after_the_raise_costs_one_announcement(void **state)
{
    unsigned leader;
    raft_index before;

    (void)state;
    begin(LEVEL_NOW, LEVEL_NOW, LEVEL_NOW);
    leader = node_cluster_elect(&c);
    before = mvcc_applied_index(c.nodes[leader].store);
    replace((leader + 1) % NODES, LEVEL_NOW); /* it replays the whole upgrade */
    assert_int_equal(mvcc_applied_index(c.nodes[leader].store), before + 1);
    node_cluster_fini(&c);
}

static void timestamps_increase_across_keys_while_a_member_is_old(void **state)
{
    int64_t ahead;

    (void)state;
    begin(LEVEL_0_2, LEVEL_0_2, 0);
    c.nodes[1].ahead_ns = 3600 * NS_PER_S;
    ahead = node_cluster_write_through(&c, 1, "ahead");
    assert_int_equal(node_cluster_write_through(&c, 0, "a"), ahead + 1);
    replace(2, LEVEL_0_2);
    check_all_at(LEVEL_0_2);
    assert_true(node_cluster_write_through(&c, 0, "a") == ahead + 2 && node_cluster_write_through(&c, 0, "b") <= WALL_NS + c.now_ns);
    node_cluster_converge(&c);
    node_cluster_fini(&c);
}

static bool is_any_member_busy(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        struct node_activity now;

        node_get_activity(c.nodes[i].node, &now);
        if (now.applies)
            return true;
    }
    return false;
}

/* Between the entries of an upgrade, the logs are applied and only a proposal or the write of a file is in progress. */
static void members_are_not_idle_before_the_upgrade_is_complete(void **state)
{
    (void)state;
    begin(LEVEL_0_2, LEVEL_0_2, 0);
    assert_false(is_any_member_busy());
    node_cluster_kill(&c, 2);
    c.nodes[2].level = LEVEL_0_2;
    c.nodes[2].stays_open = true;
    node_cluster_start(&c, 2);
    node_cluster_steps(&c, ENOUGH);
    assert_true(is_any_member_busy());
    node_cluster_publish(&c, 2);
    node_cluster_steps(&c, ENOUGH);
    assert_true(is_any_member_busy());
    c.nodes[2].stays_open = false;
    node_cluster_steps(&c, ENOUGH);
    check_all_at(LEVEL_0_2);
    assert_false(is_any_member_busy());
    node_cluster_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(version_is_raised_when_the_last_member_supports_it),
        cmocka_unit_test(an_upgraded_leader_learns_the_announcements_it_dropped),
        cmocka_unit_test(version_can_be_held_and_released_through_any_member),
        cmocka_unit_test(a_raise_waits_until_the_directory_rejects_old_versions),
        cmocka_unit_test(a_later_announcement_invalidates_a_raise),
        cmocka_unit_test(a_member_that_missed_the_raise_announces_what_an_old_version_dropped),
        cmocka_unit_test(a_restart_after_the_raise_costs_one_announcement),
        cmocka_unit_test(timestamps_increase_across_keys_while_a_member_is_old),
        cmocka_unit_test(members_are_not_idle_before_the_upgrade_is_complete),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
