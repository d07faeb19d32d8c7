/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster version during rolling upgrades and downgrades. */
#include <setjmp.h>
#include <string.h>

#include "common/clock.h"
#include "proto/state.pb-c.h"
#include "tests/unit/check.h"
#include "tests/unit/memory_disk.h"
#include "tests/unit/node_cluster.h"

#define ENOUGH 400           /* steps */
#define NEXT (LEVEL_NOW + 1) /* the version of a pretended later release */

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
    begin(LEVEL_NOW, LEVEL_NOW, LEVEL_NOW);
    check_all_at(LEVEL_NOW);
    replace(0, NEXT);
    replace(1, NEXT);
    check_all_at(LEVEL_NOW);
    replace(1, LEVEL_NOW); /* a downgrade is still possible */
    replace(1, NEXT);
    node_cluster_write(&c, 50);
    check_all_at(LEVEL_NOW);
    replace(2, NEXT);
    check_all_at(NEXT);
    node_cluster_write(&c, 50);
    node_cluster_converge(&c);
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
    begin(NEXT, LEVEL_NOW, LEVEL_NOW);
    hold(0, true);
    replace(1, NEXT);
    replace(2, NEXT);
    check_all_at(LEVEL_NOW);
    for (unsigned i = 0; i < NODES; i++)
        assert_true(version_is_held(table(i)) && version_can_downgrade(table(i), NEXT));
    replace(0, LEVEL_NOW); /* the member that requested the hold is downgraded and upgraded again */
    replace(0, NEXT);
    check_all_at(LEVEL_NOW);
    assert_true(version_is_held(table(0)));
    hold(0, false);
    node_cluster_steps(&c, ENOUGH);
    check_all_at(NEXT);
    assert_false(version_can_downgrade(table(0), NEXT));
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
    static const uint8_t raise[] = {0x08, NEXT, 0x10, 1}; /* validated at entry 1 */
    enum status st = ST_UNKNOWN_ERROR;
    unsigned leader;

    (void)state;
    begin(NEXT, NEXT, LEVEL_NOW);
    c.nodes[2].level = NEXT; /* only the log says that the member is not ready; it runs the new version */
    node_cluster_kill(&c, 2);
    node_cluster_start(&c, 2);
    leader = node_cluster_elect(&c);
    assert_int_equal(node_propose(c.nodes[leader].node, NULL, COMMAND_LEVEL, slice_of(raise, sizeof raise), INT64_MAX, on_done, &st, NULL),
                     ST_OK);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(st, ST_CONF_PENDING);
    check_all_at(LEVEL_NOW);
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
    begin(NEXT, NEXT, NEXT);
    check_all_at(NEXT);
    node_cluster_kill(&c, 2);
    m->closed_to = LEVEL_NOW;
    m->stays_open = true;
    node_cluster_start(&c, 2);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(table(2)->level, LEVEL_NOW);
    assert_int_equal(node_propose(m->node, NULL, COMMAND_PUT, slice_of("\x0a\x01k", 3), INT64_MAX, on_done, &st, NULL), ST_OK);
    node_cluster_step(&c);
    assert_int_equal(st, ST_UNKNOWN_ERROR);
    m->stays_open = false;
    node_voters_kept(m->node);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(st, ST_OK);
    check_all_at(NEXT);
    node_cluster_fini(&c);
}

static void a_restart_after_the_raise_costs_one_announcement(void **state)
{
    unsigned leader;
    raft_index before;

    (void)state;
    begin(NEXT, NEXT, NEXT);
    leader = node_cluster_elect(&c);
    before = mvcc_applied_index(c.nodes[leader].store);
    replace((leader + 1) % NODES, NEXT); /* it replays the whole upgrade */
    assert_int_equal(mvcc_applied_index(c.nodes[leader].store), before + 1);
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
    begin(NEXT, NEXT, LEVEL_NOW);
    assert_false(is_any_member_busy());
    node_cluster_kill(&c, 2);
    c.nodes[2].level = NEXT;
    c.nodes[2].stays_open = true;
    node_cluster_start(&c, 2);
    node_cluster_steps(&c, ENOUGH);
    assert_true(is_any_member_busy());
    node_cluster_publish(&c, 2);
    node_cluster_steps(&c, ENOUGH);
    assert_true(is_any_member_busy());
    c.nodes[2].stays_open = false;
    node_cluster_steps(&c, ENOUGH);
    check_all_at(NEXT);
    assert_false(is_any_member_busy());
    node_cluster_fini(&c);
}

/* ---- below LEVEL_MIN ---- */

/* Member 3 stays down. */
static void begin_at_zero(void)
{
    node_cluster_init(&c, 5);
    c.starts_at_zero = true;
    for (unsigned i = 0; i < NODES; i++)
        node_cluster_kill(&c, i);
    node_cluster_start(&c, 0);
    node_cluster_start(&c, 1);
    node_cluster_elect(&c);
}

static void propose(enum command_kind kind, struct slice payload, enum status *ret_status)
{
    *ret_status = ST_COUNT;
    assert_int_equal(node_propose(c.nodes[0].node, NULL, kind, payload, INT64_MAX, on_done, ret_status, NULL), ST_OK);
}

/* Logs what an earlier release has published as member 3. Release 0.1.0 sets no more than the incarnation. */
static void propose_old_record(Raftfs__State__LevelHold *hold, uint64_t memory_bytes, enum status *ret_status)
{
    Raftfs__State__Member m;
    uint8_t bytes[64];

    raftfs__state__member__init(&m);
    m.id = m.incarnation = 3;
    m.hold = hold;
    m.memory_bytes = memory_bytes;
    propose(COMMAND_MEMBER_PUBLISH, slice_of(bytes, raftfs__state__member__pack(&m, bytes)), ret_status);
}

static void publish_two(void)
{
    node_cluster_publish(&c, 0);
    node_cluster_publish(&c, 1);
    node_cluster_steps(&c, ENOUGH);
}

static void a_grant_waits_for_the_raise_but_not_for_an_absent_founder(void **state)
{
    enum status st;

    (void)state;
    begin_at_zero();
    propose(COMMAND_LEASE_GRANT, slice_of("\x08\x3c\x10\x07", 4), &st); /* ttl 60, id 7 */
    node_cluster_steps(&c, 50);
    assert_int_equal(st, ST_COUNT);
    publish_two();
    assert_int_equal(st, ST_OK);
    start(2, LEVEL_NOW);
    check_all_at(LEVEL_MIN);
    node_cluster_converge(&c);
    node_cluster_fini(&c);
}

static void a_new_replica_waits_for_the_raise(void **state)
{
    char url[] = "http://replica:2380", *urls[] = {url};
    struct member_change add = {.kind = MEMBER_ADD_REPLICA, .id = 4, .peer_urls = urls, .peer_url_count = 1};
    enum status st = ST_COUNT;

    (void)state;
    begin_at_zero();
    assert_int_equal(node_change_members(c.nodes[0].node, NULL, &add, INT64_MAX, on_done, &st, NULL), ST_OK);
    node_cluster_steps(&c, 50);
    assert_int_equal(st, ST_COUNT);
    publish_two();
    assert_true(st == ST_OK && members_is_replica(table(1), 4));
    node_cluster_fini(&c);
}

static void a_hold_below_the_minimum_ends(void **state)
{
    Raftfs__State__LevelHold hold = RAFTFS__STATE__LEVEL_HOLD__INIT;
    enum status st;

    (void)state;
    hold.number = hold.is_on = 1;
    begin_at_zero();
    propose_old_record(&hold, 1 << 30, &st);
    node_cluster_steps(&c, ENOUGH);
    assert_true(version_is_held(table(1)));
    publish_two();
    assert_true(table(1)->level == LEVEL_MIN && !version_is_held(table(1)));
    node_cluster_fini(&c);
}

static void writes_wait_until_a_member_of_the_first_release_is_removed(void **state)
{
    enum status st, removal = ST_COUNT;

    (void)state;
    begin_at_zero();
    propose_old_record(NULL, 0, &st);
    publish_two();
    propose(COMMAND_PUT, slice_of("\x0a\x01k", 3), &st);
    node_cluster_steps(&c, 50);
    assert_true(st == ST_COUNT && !table(0)->level && !table(1)->level);
    assert_int_equal(node_change_members(c.nodes[1].node, NULL, &(struct member_change){.kind = MEMBER_REMOVE, .id = 3}, INT64_MAX, on_done,
                                         &removal, NULL),
                     ST_OK);
    node_cluster_steps(&c, ENOUGH);
    assert_true(removal == ST_OK && st == ST_OK && table(1)->level == LEVEL_MIN);
    node_cluster_fini(&c);
}

static void the_first_release_stops_a_raise_that_is_already_proposed(void **state)
{
    char name[] = "n";
    struct member self = {.name = name, .incarnation = 1};
    enum status published = ST_COUNT, st;

    (void)state;
    begin_at_zero();
    c.in_order = true;
    assert_int_equal(node_publish(c.nodes[0].node, &self, INT64_MAX, on_done, &published), ST_OK);
    node_cluster_step(&c);
    propose_old_record(NULL, 0, &st);
    while (published == ST_COUNT)
        node_cluster_step(&c);
    assert_int_equal(st, ST_COUNT); /* member 1 has proposed the raise without knowing of it */
    node_cluster_steps(&c, ENOUGH);
    assert_true(st == ST_OK && !table(0)->level && !table(1)->level);
    node_cluster_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(version_is_raised_when_the_last_member_supports_it),
        cmocka_unit_test(version_can_be_held_and_released_through_any_member),
        cmocka_unit_test(a_raise_waits_until_the_directory_rejects_old_versions),
        cmocka_unit_test(a_later_announcement_invalidates_a_raise),
        cmocka_unit_test(a_restart_after_the_raise_costs_one_announcement),
        cmocka_unit_test(members_are_not_idle_before_the_upgrade_is_complete),
        cmocka_unit_test(a_grant_waits_for_the_raise_but_not_for_an_absent_founder),
        cmocka_unit_test(a_new_replica_waits_for_the_raise),
        cmocka_unit_test(a_hold_below_the_minimum_ends),
        cmocka_unit_test(writes_wait_until_a_member_of_the_first_release_is_removed),
        cmocka_unit_test(the_first_release_stops_a_raise_that_is_already_proposed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
