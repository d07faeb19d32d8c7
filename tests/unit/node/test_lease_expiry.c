/* SPDX-License-Identifier: Apache-2.0 */
/* Lease expiry that coincides with reads, writes and leader changes. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "proto/attributes.h"
#include "proto/rpc.pb-c.h"
#include "raft/internal.h"
#include "raftd/node/internal.h"
#include "raftd/state/lease/leases.h"
#include "tests/unit/memory_disk.h"
#include "tests/unit/node_cluster.h"

#define ENOUGH 400 /* steps */
#define ROUNDS 40
static uint8_t key[] = "leased";

static struct node_cluster c; /* too large for the stack */

static void begin(uint64_t seed)
{
    node_cluster_init(&c, seed);
    node_cluster_restart(&c);
    node_cluster_steps(&c, ENOUGH);
}

static void on_done(void *arg, enum status st, struct slice answer)
{
    (void)answer;
    *(enum status *)arg = st;
}

static void offer(unsigned i, enum command_kind kind, const ProtobufCMessage *m, enum status *ret_status)
{
    uint8_t bytes[100];
    size_t len = protobuf_c_message_pack(m, bytes);

    assert_int_equal(node_propose(c.nodes[i].node, NULL, kind, slice_of(bytes, len), INT64_MAX, on_done, ret_status, NULL), ST_OK);
}

static void propose(unsigned i, enum command_kind kind, const ProtobufCMessage *m)
{
    enum status st = ST_UNKNOWN_ERROR;

    offer(i, kind, m, &st);
    for (unsigned steps = 0; steps < ENOUGH && st == ST_UNKNOWN_ERROR; steps++)
        node_cluster_step(&c);
    assert_int_equal(st, ST_OK);
}

/* Grants a lease of one second and attaches a key. */
static void lease_a_key(unsigned i, int64_t id)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

    grant.id = put.lease = id;
    grant.ttl = 1;
    put.key = (ProtobufCBinaryData){.len = sizeof key - 1, .data = key};
    propose(i, COMMAND_LEASE_GRANT, &grant.base);
    propose(i, COMMAND_PUT, &put.base);
}

/* Converts a time of a member's lease clock, which began later than the test's. */
static int64_t test_time_of(unsigned i, int64_t lease_ns)
{
    return lease_ns + c.now_ns - node_lease_clock(c.nodes[i].node);
}

static bool is_expired(unsigned leader, int64_t id)
{
    const struct lease *lease = leases_find(node_leases(c.nodes[leader].node), id);

    return !lease || lease_end(node_leases(c.nodes[leader].node), lease) <= node_lease_clock(c.nodes[leader].node);
}

struct reader {
    unsigned member;
    bool was_over;
    unsigned *done;
};

static void on_read(void *arg, enum status st, struct slice answer)
{
    struct reader *r = arg;
    mvcc_rev created, modified;

    (void)answer;
    assert_int_equal(st, ST_OK);
    if (r->was_over)
        assert_false(mvcc_revisions(node_store(c.nodes[r->member].node), slice_of(key, sizeof key - 1), &created, &modified));
    ++*r->done;
    free(r);
}

static void ask(unsigned member, bool was_over, unsigned *done)
{
    struct reader *r = malloc(sizeof *r);

    assert_non_null(r);
    *r = (struct reader){member, was_over, done};
    assert_int_equal(node_read(c.nodes[member].node, INT64_MAX, on_read, r, NULL), ST_OK);
}

static void no_read_returns_a_key_whose_lease_had_expired(void **state)
{
    unsigned asked = 0, done = 0;

    (void)state;
    begin(2);
    for (int64_t id = 1; id <= ROUNDS; id++) {
        unsigned leader = node_cluster_elect(&c);
        lease_a_key(leader, id);
        while (!is_expired(leader, id))
            node_cluster_step(&c);
        c.lost_percent = 40; /* so that some members learn of commits late */
        for (unsigned steps = 0; steps < 50; steps++) {
            for (unsigned i = 0; i < NODES; i++, asked++)
                ask(i, true, &done);
            node_cluster_step(&c);
        }
        c.lost_percent = 0;
        node_cluster_steps(&c, ENOUGH);
    }
    assert_int_equal(done, asked);
    node_cluster_fini(&c);
}

/* A member forwards a write when the leader has noticed the expiry but has not yet acted on it. */
static void no_write_attaches_to_an_expired_lease(void **state)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    enum status st = ST_UNKNOWN_ERROR;
    unsigned leader, other;

    (void)state;
    begin(2);
    leader = node_cluster_elect(&c);
    other = (leader + 1) % NODES;
    lease_a_key(leader, 1);
    put.lease = 1;
    put.key = (ProtobufCBinaryData){.len = sizeof key - 1, .data = key};
    c.now_ns = test_time_of(leader, lease_end(node_leases(c.nodes[leader].node), leases_find(node_leases(c.nodes[leader].node), 1)));
    offer(other, COMMAND_PUT, &put.base, &st);
    node_run(c.nodes[other].node);
    node_tick(c.nodes[leader].node, c.now_ns);
    for (size_t i = 0; i < c.pool_count; i++)
        if (c.pool[i].message.type == RAFT_MSG_PROPOSE)
            node_step(c.nodes[leader].node, &c.pool[i].message);
    for (unsigned steps = 0; steps < ENOUGH && st == ST_UNKNOWN_ERROR; steps++)
        node_cluster_step(&c);
    assert_int_equal(st, ST_LEASE_NOT_FOUND);
    node_cluster_fini(&c);
}

/* Drops all entries that the leader sends. Other messages arrive. */
static void lose_entries(void)
{
    for (size_t i = 0; i < c.pool_count; i++)
        if (c.pool[i].message.type == RAFT_MSG_APPEND && c.pool[i].message.entry_count)
            c.pool[i].message.to = NODES + 1; /* no member */
}

/* The read may be waiting for entries that were lost with the leader. */
static void a_read_survives_a_leader_change_during_expiry(void **state)
{
    Etcdserverpb__LeaseRevokeRequest nothing = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    enum status lost[3];
    unsigned leader, other, done = 0;

    (void)state;
    begin(2);
    leader = node_cluster_elect(&c);
    other = (leader + 1) % NODES;
    lease_a_key(leader, 1);
    while (!is_expired(leader, 1)) {
        node_cluster_step(&c);
        lose_entries();
    }
    for (unsigned i = 0; i < 3; i++)
        offer(leader, COMMAND_LEASE_REVOKE, &nothing.base, &lost[i]);
    for (unsigned steps = 0; steps < 20; steps++) {
        if (steps == 5)
            ask(other, false, &done); /* the lease has not expired on the next leader */
        node_cluster_step(&c);
        lose_entries();
    }
    assert_int_equal(done, 0);
    node_cluster_kill(&c, leader);
    for (unsigned steps = 0; steps < ENOUGH && !done; steps++)
        node_cluster_step(&c);
    assert_int_equal(done, 1);
    node_cluster_fini(&c);
}

static raft_index last_index(unsigned i)
{
    struct raft_status st;

    node_get_raft_status(c.nodes[i].node, &st);
    return st.last;
}

/* The renewal gets the very index that the lease had in the old cluster, and is still uncommitted when the old TTL ends. */
static void no_expiry_overtakes_the_first_renewal_of_a_restored_lease(void **state)
{
    enum status st = ST_UNKNOWN_ERROR;
    const struct leases *leases;
    raft_index old_index;
    unsigned leader;
    int64_t end_ns;

    (void)state;
    begin(2);
    leader = node_cluster_elect(&c);
    lease_a_key(leader, 1);
    leases = node_leases(c.nodes[leader].node);
    end_ns = test_time_of(leader, lease_end(leases, leases_find(leases, 1)));
    while (c.now_ns < end_ns - 300 * NS_PER_MS)
        node_cluster_step(&c);
    old_index = last_index(leader) + 1;
    for (unsigned i = 0; i < NODES; i++) {
        struct leases *l = &c.nodes[i].node->state.leases;
        struct lease restored = {.id = 1, .ttl_s = 1, .renewed = old_index, .ends_ns = end_ns - test_time_of(i, 0), .is_restored = true};
        leases_remove(l, 1);
        assert_int_equal(leases_add(l, &restored, c.now_ns), ST_OK);
    }
    assert_int_equal(node_request_lease(c.nodes[leader].node, LEASE_RENEW, 1, INT64_MAX, on_done, &st, NULL), ST_OK);
    while (c.now_ns < end_ns + 100 * NS_PER_MS) {
        node_cluster_step(&c);
        lose_entries();
    }
    assert_int_equal(st, ST_UNKNOWN_ERROR);
    while (c.now_ns < end_ns + 600 * NS_PER_MS)
        node_cluster_step(&c);
    assert_int_equal(st, ST_OK);
    assert_non_null(leases_find(leases, 1));
    assert_int_equal(leases_find(leases, 1)->renewed, old_index);
    node_cluster_fini(&c);
}

/* The lease expires while the leader's limit on uncommitted entries is reached. A request timeout is far longer than ENOUGH steps. */
static void a_rejected_expiry_is_soon_proposed_again(void **state)
{
    Etcdserverpb__LeaseRevokeRequest nothing = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    enum status st;
    unsigned leader;
    struct raft *core;
    raft_index last;
    int64_t end_ns;

    (void)state;
    begin(2);
    leader = node_cluster_elect(&c);
    lease_a_key(leader, 1);
    end_ns = lease_end(node_leases(c.nodes[leader].node), leases_find(node_leases(c.nodes[leader].node), 1));
    while (node_lease_clock(c.nodes[leader].node) < end_ns - c.nodes[leader].node->options.tick_ns)
        node_cluster_step(&c); /* a longer wait for a commit would stop the lease clock */
    core = c.nodes[leader].node->raft;
    core->options.uncommitted_bytes_max = 1;
    last = raft_log_last(&core->log) + 1;
    offer(leader, COMMAND_LEASE_REVOKE, &nothing.base, &st);
    for (unsigned steps = 0; steps < 10; steps += is_expired(leader, 1)) {
        node_cluster_step(&c);
        lose_entries();
    }
    assert_int_equal(raft_log_last(&core->log), last);
    node_cluster_kill(&c, (leader + 1) % NODES); /* a follower that has restarted does not propose the expiry */
    node_cluster_start(&c, (leader + 1) % NODES);
    node_cluster_kill(&c, (leader + 2) % NODES);
    node_cluster_steps(&c, ENOUGH / 2);
    assert_int_equal(node_cluster_leader(&c), leader);
    assert_null(leases_find(node_leases(c.nodes[leader].node), 1));
    node_cluster_fini(&c);
}

/* The leader is paused and another is elected. The old leader resumes and gets a renewal before it learns of the election. */
static void a_deposed_leader_cannot_renew_a_lease(void **state)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    enum status st = ST_UNKNOWN_ERROR;
    const struct leases *leases;
    int64_t asked_ns;
    unsigned former, leader;

    (void)state;
    begin(4);
    former = node_cluster_elect(&c);
    grant.id = 1;
    grant.ttl = 100;
    propose(former, COMMAND_LEASE_GRANT, &grant.base);
    c.nodes[former].up = false;
    leader = node_cluster_elect(&c);
    leases = node_leases(c.nodes[leader].node);
    node_cluster_steps(&c, ENOUGH);
    c.nodes[former].up = true;
    asked_ns = c.now_ns;
    assert_int_equal(node_request_lease(c.nodes[former].node, LEASE_RENEW, 1, INT64_MAX, on_done, &st, NULL), ST_OK);
    node_run(c.nodes[former].node);
    for (unsigned steps = 0; steps < ENOUGH && st == ST_UNKNOWN_ERROR; steps++)
        node_cluster_step(&c);
    assert_int_equal(st, ST_OK);
    assert_true(test_time_of(leader, lease_end(leases, leases_find(leases, 1))) >= asked_ns + grant.ttl * NS_PER_S);
    node_cluster_fini(&c);
}

#define MANY 170 /* keys: more than fit in three loop iterations (node_cluster.c) */

/* Checks that the lease and all its keys exist, or none of them. The attributes of one key are attached to the lease too. */
static bool lease_exists(unsigned i)
{
    const struct lease *lease = leases_find(node_leases(c.nodes[i].node), 1);
    struct mvcc_query many = {.span = mvcc_span_of(slice_of_text("many/"), slice_of_text("many0")), .count_only = true};
    struct mvcc_range_result found;

    assert_int_equal(mvcc_range(node_store(c.nodes[i].node), &many, NULL, NULL, &found), ST_OK);
    assert_int_equal(found.count, lease ? MANY : 0);
    assert_int_equal(lease ? lease->key_count - 1 : 0, found.count);
    return lease;
}

static void put_attributes(unsigned leader, struct slice file, int64_t lease, struct buf *ret_key)
{
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

    attributes_key(false, file, ret_key);
    put.lease = lease;
    put.key = (ProtobufCBinaryData){.len = buf_len(ret_key), .data = ret_key->data + ret_key->start};
    propose(leader, COMMAND_PUT, &put.base);
}

static void many_keys_are_deleted_in_one_revision_and_several_batches(void **state)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    enum status st = ST_UNKNOWN_ERROR;
    unsigned leader, turns = 0;
    mvcc_rev before, created, modified;
    struct buf attributes = {0}, leased = {0};

    (void)state;
    begin(6);
    leader = node_cluster_elect(&c);
    grant.id = put.lease = revoke.id = 1;
    grant.ttl = 100000;
    propose(leader, COMMAND_LEASE_GRANT, &grant.base);
    for (unsigned k = 0; k < MANY; k++) {
        char name[20];
        put.key = (ProtobufCBinaryData){.len = (size_t)snprintf(name, sizeof name, "many/%u", k), .data = (uint8_t *)name};
        propose(leader, COMMAND_PUT, &put.base);
    }
    put_attributes(leader, slice_of_text("many/0"), 0, &attributes);
    put_attributes(leader, slice_of_text("many/1"), 1, &leased);
    before = mvcc_revision(node_store(c.nodes[leader].node));
    offer(leader, COMMAND_LEASE_REVOKE, &revoke.base, &st);
    for (unsigned steps = 0; steps < ENOUGH && st == ST_UNKNOWN_ERROR; steps++) {
        node_cluster_step(&c);
        for (unsigned i = 0; i < NODES; i++)
            lease_exists(i);
        turns += node_has_pending_work(c.nodes[leader].node);
    }
    assert_int_equal(st, ST_OK);
    assert_true(turns >= 3);
    assert_int_equal(mvcc_revision(node_store(c.nodes[leader].node)), before + 1);
    node_cluster_converge(&c);
    for (unsigned i = 0; i < NODES; i++)
        assert_false(lease_exists(i) || mvcc_revisions(node_store(c.nodes[i].node), buf_slice(&attributes), &created, &modified) ||
                     mvcc_revisions(node_store(c.nodes[i].node), buf_slice(&leased), &created, &modified));
    buf_fini(&attributes);
    buf_fini(&leased);
    node_cluster_fini(&c);
}

#define HOURS 5
#define A_WHILE_NS (600 * NS_PER_S)

/* After all members restart, only the log records how old the lease is. */
static void a_long_lease_expires_despite_cluster_restarts(void **state)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    int64_t granted_ns;
    unsigned leader;

    (void)state;
    begin(8);
    grant.id = 1;
    grant.ttl = HOURS * 3600;
    propose(node_cluster_elect(&c), COMMAND_LEASE_GRANT, &grant.base);
    granted_ns = c.now_ns;
    for (unsigned hour = 0; hour < 2 * HOURS; hour++) {
        for (unsigned i = 0; i < NODES; i++)
            node_cluster_kill(&c, i);
        for (unsigned i = 0; i < NODES; i++)
            node_cluster_start(&c, i);
        leader = node_cluster_elect(&c);
        for (unsigned i = 0; i < 6; i++) {
            c.now_ns += A_WHILE_NS;
            node_cluster_steps(&c, ENOUGH);
        }
        if (c.now_ns < granted_ns + grant.ttl * NS_PER_S)
            assert_false(is_expired(leader, 1));
    }
    assert_null(leases_find(node_leases(c.nodes[leader].node), 1));
    node_cluster_fini(&c);
}

/* Every leader has started recently. One member runs all the time but never leads. Returns whether a lease expires in three TTLs. */
static bool witness_expires_lease(bool has_caught_up)
{
    Etcdserverpb__LeaseGrantRequest grant = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    unsigned leader, witness;
    bool has_expired;

    begin(10);
    grant.id = 1;
    grant.ttl = 300; /* too short to be checkpointed in the log */
    leader = node_cluster_elect(&c);
    witness = (leader + 1) % NODES;
    c.nodes[witness].node->options.catch_up = has_caught_up ? CATCH_UP_DONE : CATCH_UP_REPAIRING;
    propose(leader, COMMAND_LEASE_GRANT, &grant.base);
    for (unsigned round = 0; round < 5; round++) {
        for (unsigned i = 0; i < NODES; i++)
            if (i != witness)
                node_cluster_kill(&c, i);
        for (unsigned i = 0; i < NODES; i++)
            if (i != witness)
                node_cluster_start(&c, i);
        c.nodes[witness].up = false;
        leader = node_cluster_elect(&c);
        c.nodes[witness].up = true;
        node_cluster_steps(&c, ENOUGH);
        assert_true(round >= 2 || !is_expired(leader, 1));
        c.now_ns += 200 * NS_PER_S;
        node_cluster_steps(&c, ENOUGH);
    }
    has_expired = !leases_find(node_leases(c.nodes[leader].node), 1);
    node_cluster_fini(&c);
    return has_expired;
}

static void a_lease_expires_although_no_leader_knows_its_age(void **state)
{
    (void)state;
    assert_true(witness_expires_lease(true));
}

static void a_member_that_has_not_caught_up_expires_no_lease(void **state)
{
    (void)state;
    assert_false(witness_expires_lease(false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_read_returns_a_key_whose_lease_had_expired),
        cmocka_unit_test(no_write_attaches_to_an_expired_lease),
        cmocka_unit_test(a_read_survives_a_leader_change_during_expiry),
        cmocka_unit_test(no_expiry_overtakes_the_first_renewal_of_a_restored_lease),
        cmocka_unit_test(a_rejected_expiry_is_soon_proposed_again),
        cmocka_unit_test(many_keys_are_deleted_in_one_revision_and_several_batches),
        cmocka_unit_test(a_deposed_leader_cannot_renew_a_lease),
        cmocka_unit_test(a_long_lease_expires_despite_cluster_restarts),
        cmocka_unit_test(a_lease_expires_although_no_leader_knows_its_age),
        cmocka_unit_test(a_member_that_has_not_caught_up_expires_no_lease),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
