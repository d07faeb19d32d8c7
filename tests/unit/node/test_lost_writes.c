/* SPDX-License-Identifier: Apache-2.0 */
/* Proposals that are lost on the way to the leader, or when the leader fails. */
#include <setjmp.h>
#include <stdio.h>

#include "common/clock.h"
#include "proto/wire.h"
#include "tests/unit/check.h"
#include "tests/unit/memory_disk.h"
#include "tests/unit/node_cluster.h"

#define ENOUGH 400   /* steps; more than an election takes */
#define LONG_TRIP 60 /* steps */

static struct node_cluster c; /* too large for the stack */

static const struct principal somebody = {.place = PLACE_UNIX, .uid = 5};

static void begin(void)
{
    node_cluster_init(&c, 7);
    node_cluster_restart(&c);
    node_cluster_steps(&c, ENOUGH);
}

static void on_done(void *arg, enum status st, struct slice answer)
{
    enum status *ret = arg;

    (void)answer;
    assert_int_equal(*ret, ST_COUNT);
    *ret = st;
}

static enum status put(unsigned node, const char *key, enum status *ret)
{
    struct buf b = {0};
    enum status st;

    *ret = ST_COUNT;
    wire_text(&b, 1, key);
    st = node_propose(c.nodes[node].node, NULL, COMMAND_PUT, buf_slice(&b), INT64_MAX, on_done, ret, NULL);
    buf_fini(&b);
    return st;
}

static int64_t version(unsigned node, const char *key)
{
    struct mvcc_kv kv;

    return mvcc_get(c.nodes[node].store, slice_of_text(key), 0, false, &kv) == ST_OK ? kv.version : 0;
}

/* Silently drops the messages that the member sends in the next step. */
static void lose_a_step_of(unsigned node)
{
    c.cut[node] = true;
    node_run(c.nodes[node].node);
    while (c.pool_count)
        node_cluster_step(&c);
    c.cut[node] = false;
}

static raft_term term(unsigned node)
{
    struct raft_status st;

    node_get_raft_status(c.nodes[node].node, &st);
    return st.hard.term;
}

static void writes_in_flight_when_the_leader_dies_are_applied_once(void **state)
{
    (void)state;
    begin();
    for (unsigned round = 0; round < 20; round++) {
        unsigned leader = node_cluster_elect(&c), one = (leader + 1) % NODES, other = (leader + 2) % NODES;
        enum status first, second;
        char keys[2][16];
        snprintf(keys[0], sizeof keys[0], "one%u", round);
        snprintf(keys[1], sizeof keys[1], "other%u", round);
        assert_int_equal(put(one, keys[0], &first), ST_OK);
        assert_int_equal(put(other, keys[1], &second), ST_OK);
        node_cluster_steps(&c, round % 5); /* the write is unsent, in the leader's log, in the followers' logs, or committed */
        node_cluster_kill(&c, leader);
        node_cluster_steps(&c, ENOUGH);
        assert_int_equal(first, ST_OK);
        assert_int_equal(second, ST_OK);
        assert_int_equal(version(one, keys[0]), 1);
        assert_int_equal(version(one, keys[1]), 1);
        node_cluster_start(&c, leader);
        node_cluster_steps(&c, ENOUGH);
    }
    node_cluster_converge(&c);
    node_cluster_fini(&c);
}

static void a_lost_proposal_is_resent_to_the_same_leader(void **state)
{
    unsigned follower;
    enum status st;
    raft_term before;

    (void)state;
    begin();
    follower = (node_cluster_elect(&c) + 1) % NODES;
    before = term(follower);
    assert_int_equal(put(follower, "k", &st), ST_OK);
    lose_a_step_of(follower);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(st, ST_OK);
    assert_int_equal(version(follower, "k"), 1);
    assert_int_equal(term(follower), before);
    node_cluster_fini(&c);
}

static void keep_alive(unsigned node, enum status *ret)
{
    *ret = ST_COUNT;
    assert_int_equal(node_request_lease(c.nodes[node].node, LEASE_RENEW, 1, INT64_MAX, on_done, ret, NULL), ST_OK);
}

static void a_lost_keep_alive_is_resent_while_others_arrive(void **state)
{
    enum status lost, other = ST_OK;
    unsigned follower;

    (void)state;
    begin();
    follower = (node_cluster_elect(&c) + 1) % NODES;
    keep_alive(follower, &lost);
    lose_a_step_of(follower);
    for (unsigned i = 0; i < ENOUGH; i++) {
        if (other == ST_OK)
            keep_alive(follower, &other);
        node_cluster_step(&c);
    }
    assert_int_equal(lost, ST_OK);
    node_cluster_fini(&c);
}

/* The round trip takes longer than a member's initial timeout for detecting a lost write. */
static void a_lost_proposal_is_resent_over_a_slow_link(void **state)
{
    unsigned follower;
    enum status st;
    raft_term before;

    (void)state;
    begin();
    c.election_ticks = 50;
    for (unsigned i = 0; i < NODES; i++) {
        node_cluster_kill(&c, i);
        node_cluster_start(&c, i);
    }
    follower = (node_cluster_elect(&c) + 1) % NODES;
    node_cluster_steps(&c, ENOUGH); /* until the cluster is idle */
    assert_int_equal(put(follower, "k", &st), ST_OK);
    lose_a_step_of(follower);
    c.trip_steps = LONG_TRIP;
    c.in_order = true;
    before = term(follower);
    node_cluster_steps(&c, 4 * ENOUGH);
    assert_int_equal(st, ST_OK);
    assert_int_equal(version(follower, "k"), 1);
    assert_int_equal(term(follower), before);
    node_cluster_fini(&c);
}

/* Checks that all members have reported the action. */
static void check_reported(const char *act, uint64_t member, unsigned asked)
{
    char text[PRINCIPAL_TEXT_BYTES];

    for (unsigned i = 0; i < NODES; i++) {
        const struct member_node *m = &c.nodes[i];
        assert_string_equal(m->act.act, act);
        assert_true(m->act.member == member && m->act.asked == asked + 1);
        principal_format(&m->principal, text);
        assert_string_equal(text, "unix uid=5");
    }
}

static void a_lost_membership_change_is_resent(void **state)
{
    char url[] = "http://new", *urls[] = {url};
    struct member_change change = {.kind = MEMBER_ADD_LEARNER, .id = 9, .peer_urls = urls, .peer_url_count = 1};
    enum status st = ST_COUNT;
    unsigned follower;

    (void)state;
    begin();
    follower = (node_cluster_elect(&c) + 1) % NODES;
    assert_int_equal(node_change_members(c.nodes[follower].node, &somebody, &change, INT64_MAX, on_done, &st, NULL), ST_OK);
    lose_a_step_of(follower);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(st, ST_OK);
    assert_non_null(members_look_up(node_members(c.nodes[follower].node), 9));
    check_reported("member add --learner", 9, follower);
    node_cluster_fini(&c);
}

static void a_resent_write_keeps_its_principal(void **state)
{
    static const uint8_t disarm[] = {0x08, 2, 0x10, 2, 0x18, 1}; /* member 2, NOSPACE */
    enum status st = ST_COUNT;
    unsigned follower;

    (void)state;
    begin();
    follower = (node_cluster_elect(&c) + 1) % NODES;
    assert_int_equal(
        node_propose(c.nodes[follower].node, &somebody, COMMAND_ALARM, slice_of(disarm, sizeof disarm), INT64_MAX, on_done, &st, NULL),
        ST_OK);
    lose_a_step_of(follower);
    node_cluster_steps(&c, ENOUGH);
    assert_int_equal(st, ST_OK);
    check_reported("alarm disarm NOSPACE", 2, follower);
    node_cluster_fini(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(writes_in_flight_when_the_leader_dies_are_applied_once),
        cmocka_unit_test(a_lost_proposal_is_resent_to_the_same_leader),
        cmocka_unit_test(a_lost_proposal_is_resent_over_a_slow_link),
        cmocka_unit_test(a_lost_keep_alive_is_resent_while_others_arrive),
        cmocka_unit_test(a_lost_membership_change_is_resent),
        cmocka_unit_test(a_resent_write_keeps_its_principal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
