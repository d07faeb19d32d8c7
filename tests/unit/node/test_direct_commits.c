/* SPDX-License-Identifier: Apache-2.0 */
/* Direct commits on whole members. Time is counted in steps, and in the crossings of the network that they contain. */
#include "tests/unit/check.h"

#include <limits.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "proto/wire.h"
#include "raftd/node/internal.h"
#include "tests/unit/node_cluster.h"

#define CROSSING_STEPS 5u /* a tick */
#define FAST_SYNC_STEPS 1u
#define SLOW_SYNC_STEPS 30u
#define HUNG UINT_MAX
#define PENDING ST_COUNT
#define NEVER 30u /* crossings */
#define LEASE_ID 7u
#define LEASE_TTL_S 60u
#define LARGE_BYTES 10000u
#define SILENT_CROSSINGS 4u /* too few for the leader to stop streaming to the member */

static struct node_cluster c; /* too large for the stack */
static unsigned leader, writer, other;
static enum status write_status;

static void on_done(void *arg, enum status st, struct slice answer)
{
    (void)answer;
    *(enum status *)arg = st;
}

/* Runs until the messages that are in transit have arrived, and a fast disk has stored them. */
static void cross(void)
{
    node_cluster_steps(&c, CROSSING_STEPS);
}

static void settle(void)
{
    node_cluster_steps(&c, NEVER * CROSSING_STEPS);
}

/* Returns NEVER if the request is still pending after so many. */
static unsigned count_crossings(unsigned member, const enum status *st)
{
    unsigned crossings = 0;

    node_run(c.nodes[member].node);
    for (; *st == PENDING && crossings < NEVER; crossings++)
        cross();
    assert_true(*st == PENDING || *st == ST_OK);
    return crossings;
}

static void propose(unsigned member, enum command_kind kind, const struct buf *request)
{
    write_status = PENDING;
    assert_int_equal(node_propose(c.nodes[member].node, NULL, kind, buf_slice(request), INT64_MAX, on_done, &write_status, NULL), ST_OK);
    node_run(c.nodes[member].node);
}

static void start_put(unsigned member, size_t value_bytes)
{
    static char value[LARGE_BYTES + 1];
    CLEANUP(buf_fini) struct buf request = {0};

    memset(value, 'v', value_bytes);
    value[value_bytes] = 0;
    wire_text(&request, 1, "key");
    wire_text(&request, 2, value);
    propose(member, COMMAND_PUT, &request);
}

/* These four return the crossings until the response. */
static unsigned put(unsigned member, size_t value_bytes)
{
    start_put(member, value_bytes);
    return count_crossings(member, &write_status);
}

static unsigned grant(unsigned member)
{
    const uint8_t fields[] = {1 << 3, LEASE_TTL_S, 2 << 3, LEASE_ID};
    CLEANUP(buf_fini) struct buf request = {0};

    buf_append(&request, fields, sizeof fields);
    propose(member, COMMAND_LEASE_GRANT, &request);
    return count_crossings(member, &write_status);
}

static unsigned read_through(unsigned member)
{
    static enum status st;

    st = PENDING;
    assert_int_equal(node_read(c.nodes[member].node, INT64_MAX, on_done, &st, NULL), ST_OK);
    return count_crossings(member, &st);
}

static unsigned keep_alive(unsigned member)
{
    static enum status st;

    st = PENDING;
    assert_int_equal(node_request_lease(c.nodes[member].node, LEASE_RENEW, LEASE_ID, INT64_MAX, on_done, &st, NULL), ST_OK);
    return count_crossings(member, &st);
}

static void set_follower_syncs(unsigned steps)
{
    c.nodes[writer].sync_steps = c.nodes[other].sync_steps = steps;
}

static void start_cluster(void)
{
    node_cluster_init(&c, 1);
    for (unsigned i = 0; i < NODES; i++)
        c.nodes[i].sync_steps = FAST_SYNC_STEPS;
    node_cluster_restart(&c);
    c.in_order = true;
    c.trip_steps = CROSSING_STEPS;
    settle();
    while (c.now_ns / STEP_NS % CROSSING_STEPS != CROSSING_STEPS - 1)
        node_cluster_step(&c);
    leader = node_cluster_elect(&c);
    writer = (leader + 1) % NODES;
    other = (leader + 2) % NODES;
}

static int setup(void **state)
{
    (void)state;
    start_cluster();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    node_cluster_fini(&c);
    return 0;
}

static void a_put_takes_one_round_trip_from_every_member(void **state)
{
    (void)state;
    for (unsigned i = 0; i < NODES; i++) {
        assert_int_equal(put(i, 1), 2);
        settle();
    }
}

static void large_puts_and_other_commands_take_two_round_trips(void **state)
{
    (void)state;
    assert_int_equal(put(writer, LARGE_BYTES), 4);
    settle();
    assert_int_equal(grant(writer), 4);
}

static void set_index_limit(uint64_t bytes)
{
    for (unsigned i = 0; i < NODES; i++)
        c.nodes[i].node->options.index_bytes_max = bytes;
    settle();
}

/* The leader would limit its own writes by an index that lacks the follower's deletes. */
static void offers_end_when_the_index_is_half_full(void **state)
{
    uint64_t used;

    (void)state;
    assert_int_equal(put(writer, 1), 2);
    used = node_index_bytes(c.nodes[writer].node);
    set_index_limit(used * 3 / 2);
    assert_int_equal(put(writer, 1), 4);
    set_index_limit(used * 10);
    assert_int_equal(put(writer, 1), 2);
}

static void reads_beside_an_offer_take_one_round_trip(void **state)
{
    (void)state;
    for (unsigned i = 0; i < NODES; i++) {
        start_put(writer, 1);
        cross();
        assert_int_equal(read_through(i), 2);
        settle();
    }
}

static void reads_do_not_wait_for_slow_followers(void **state)
{
    (void)state;
    set_follower_syncs(SLOW_SYNC_STEPS);
    assert_true(put(leader, 1) < NEVER);
    settle();
    for (unsigned i = 0; i < NODES; i++) {
        start_put(writer, 1);
        cross();
        assert_int_equal(read_through(i), 2);
        settle();
    }
    set_follower_syncs(FAST_SYNC_STEPS);
    assert_int_equal(put(writer, 1), 4);
    settle();
    assert_int_equal(put(writer, 1), 2);
}

/* The leader makes no offer although the living follower was prompt until now. */
static void reads_do_not_wait_for_a_slow_follower_if_the_other_is_dead(void **state)
{
    (void)state;
    c.cut[other] = true;
    for (unsigned i = 0; i < SILENT_CROSSINGS; i++)
        cross();
    c.nodes[writer].sync_steps = HUNG;
    start_put(writer, 1);
    cross();
    assert_int_equal(read_through(leader), 2);
    assert_int_equal(read_through(writer), 2);
}

static void reads_go_on_if_both_followers_stall_on_a_write_through_the_leader(void **state)
{
    (void)state;
    set_follower_syncs(HUNG);
    start_put(leader, 1);
    start_put(writer, 1);
    cross();
    for (unsigned i = 0; i < NODES; i++)
        assert_int_equal(read_through(i), 2);
}

static void a_follower_with_a_stalled_disk_ends_the_offers(void **state)
{
    (void)state;
    c.nodes[other].sync_steps = HUNG;
    assert_int_equal(put(writer, 1), 2);
    settle();
    set_follower_syncs(HUNG);
    assert_int_equal(put(writer, 1), NEVER);
    assert_int_equal(read_through(leader), 2);
}

static void a_lease_is_kept_if_one_follower_freezes_and_the_other_stalls(void **state)
{
    (void)state;
    assert_true(grant(leader) < NEVER);
    assert_true(keep_alive(leader) < NEVER);
    settle();
    c.cut[other] = true;
    c.nodes[writer].sync_steps = HUNG;
    start_put(leader, 1);
    for (unsigned i = 0; i < NEVER; i++) {
        assert_int_equal(keep_alive(leader), 2);
        assert_int_equal(keep_alive(writer), 4);
        assert_int_equal(read_through(writer), 2);
    }
    assert_int_equal(write_status, PENDING);
}

static void keep_alives_do_not_wait_for_an_offer(void **state)
{
    (void)state;
    assert_true(grant(leader) < NEVER);
    assert_true(keep_alive(leader) < NEVER);
    settle();
    set_follower_syncs(HUNG);
    assert_int_equal(put(writer, 1), NEVER);
    assert_int_equal(read_through(leader), NEVER);
    c.cut[other] = true;
    assert_int_equal(keep_alive(leader), 2);
    assert_int_equal(keep_alive(writer), 4);
}

/* A holder may need a read before it sends a keep-alive. */
static void the_lease_clock_stands_while_an_offer_blocks_reads(void **state)
{
    int64_t before_ns;

    (void)state;
    set_follower_syncs(HUNG);
    assert_int_equal(put(writer, 1), NEVER);
    settle();
    before_ns = node_lease_clock(c.nodes[leader].node);
    settle();
    assert_int_equal(node_cluster_leader(&c), leader);
    assert_int_equal(node_lease_clock(c.nodes[leader].node), before_ns);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_put_takes_one_round_trip_from_every_member, setup, teardown),
        cmocka_unit_test_setup_teardown(large_puts_and_other_commands_take_two_round_trips, setup, teardown),
        cmocka_unit_test_setup_teardown(offers_end_when_the_index_is_half_full, setup, teardown),
        cmocka_unit_test_setup_teardown(reads_beside_an_offer_take_one_round_trip, setup, teardown),
        cmocka_unit_test_setup_teardown(reads_do_not_wait_for_slow_followers, setup, teardown),
        cmocka_unit_test_setup_teardown(reads_do_not_wait_for_a_slow_follower_if_the_other_is_dead, setup, teardown),
        cmocka_unit_test_setup_teardown(reads_go_on_if_both_followers_stall_on_a_write_through_the_leader, setup, teardown),
        cmocka_unit_test_setup_teardown(a_follower_with_a_stalled_disk_ends_the_offers, setup, teardown),
        cmocka_unit_test_setup_teardown(a_lease_is_kept_if_one_follower_freezes_and_the_other_stalls, setup, teardown),
        cmocka_unit_test_setup_teardown(keep_alives_do_not_wait_for_an_offer, setup, teardown),
        cmocka_unit_test_setup_teardown(the_lease_clock_stands_while_an_offer_blocks_reads, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
