/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A cluster moves a tree that needs several loop iterations. The leader keeps its leadership, and members that are killed during the
 * move converge.
 */
#include <stdio.h>
#include <string.h>

#include "proto/tree.pb-c.h"
#include "proto/wire.h"
#include "raftd/node/internal.h"
#include "raftd/node/snapshot/backup.h"
#include "tests/unit/check.h"
#include "tests/unit/memory_disk.h"
#include "tests/unit/node_cluster.h"

#define TXNS 5
#define KEYS_EACH 100
#define ENOUGH 2000 /* steps */

static struct node_cluster c; /* too large for the stack */

static void on_done(void *arg, enum status st, struct slice answer)
{
    enum status *ret = arg;

    (void)answer;
    *ret = st;
}

static void await(const enum status *st)
{
    for (unsigned i = 0; i < ENOUGH && *st == ST_COUNT; i++)
        node_cluster_step(&c);
    assert_int_equal(*st, ST_OK);
}

static struct node *leader(void)
{
    return c.nodes[node_cluster_elect(&c)].node;
}

static void begin(void)
{
    node_cluster_init(&c, 11);
    node_cluster_restart(&c);
}

static void write_tree(int64_t lease)
{
    for (unsigned t = 0; t < TXNS; t++) {
        enum status st = ST_COUNT;
        struct buf txn = {0};
        for (unsigned i = 0; i < KEYS_EACH; i++) {
            size_t op = wire_open(&txn, 2), put = wire_open(&txn, 2);
            char key[32];
            snprintf(key, sizeof key, "a/%u/%u", t, i);
            wire_text(&txn, 1, key);
            wire_int(&txn, 3, lease);
            wire_close(&txn, put);
            wire_close(&txn, op);
        }
        assert_int_equal(node_propose(leader(), NULL, COMMAND_TXN, buf_slice(&txn), INT64_MAX, on_done, &st, NULL), ST_OK);
        buf_fini(&txn);
        await(&st);
    }
}

static void propose_move(struct node *n, enum status *ret_status)
{
    struct buf request = {0};

    *ret_status = ST_COUNT;
    wire_text(&request, 1, "a");
    wire_text(&request, 2, "b");
    assert_int_equal(node_propose(n, NULL, COMMAND_MOVE, buf_slice(&request), INT64_MAX, on_done, ret_status, NULL), ST_OK);
    buf_fini(&request);
}

static void check_moved(void)
{
    struct mvcc_span a = mvcc_span_of(slice_of_text("a/"), slice_of_text("a0")), b = mvcc_span_of(slice_of_text("b/"), slice_of_text("b0"));

    node_cluster_converge(&c);
    for (unsigned i = 0; i < NODES; i++) {
        assert_int_equal(mvcc_count(c.nodes[i].store, &a), 0);
        assert_int_equal(mvcc_count(c.nodes[i].store, &b), TXNS * KEYS_EACH);
    }
}

static void await_middle(unsigned i)
{
    for (unsigned k = 0; k < ENOUGH && !node_has_pending_work(c.nodes[i].node); k++)
        node_cluster_step(&c);
    assert_true(node_has_pending_work(c.nodes[i].node));
}

static void the_leader_keeps_leadership_during_a_move(void **state)
{
    struct raft_status before, after;
    enum status moved, written = ST_COUNT;
    unsigned first;

    (void)state;
    begin();
    write_tree(0);
    first = node_cluster_elect(&c);
    node_get_raft_status(c.nodes[first].node, &before);
    propose_move(c.nodes[first].node, &moved);
    await_middle(first);
    assert_int_equal(node_propose(c.nodes[first].node, NULL, COMMAND_PUT, slice_of("\n\1k", 3), c.now_ns + 1, on_done, &written, NULL),
                     ST_OK);
    await(&written); /* queued after the move */
    assert_int_equal(moved, ST_OK);
    node_get_raft_status(c.nodes[first].node, &after);
    assert_int_equal(after.hard.term, before.hard.term);
    check_moved();
    node_cluster_fini(&c);
}

static void members_killed_during_a_move_converge(void **state)
{
    enum status moved;

    (void)state;
    begin();
    write_tree(0);
    propose_move(leader(), &moved);
    for (unsigned i = 0; i < NODES; i++) {
        await_middle(i);
        node_cluster_kill(&c, i);
        node_cluster_start(&c, i);
    }
    check_moved();
    node_cluster_fini(&c);
}

static void ignore(void *arg)
{
    (void)arg;
}

static bool contains(const struct buf *b, const char *text)
{
    return buf_len(b) && memmem(buf_slice(b).data, buf_len(b), text, strlen(text));
}

/* A snapshot takes the leases in the same way. */
static void a_backup_during_a_move_has_the_leases_from_before_it(void **state)
{
    enum status granted = ST_COUNT, moved;
    struct buf records = {0}, rest = {0};
    struct backup *backup;
    bool is_last = false;
    struct node *n;

    (void)state;
    begin();
    n = leader();
    /* a LeaseGrantRequest for 100 seconds, with the ID 1 */
    assert_int_equal(node_propose(n, NULL, COMMAND_LEASE_GRANT, slice_of_text("\10\144\20\1"), INT64_MAX, on_done, &granted, NULL), ST_OK);
    await(&granted);
    write_tree(1);
    backup = backup_begin(n, ignore, NULL);
    for (unsigned i = 0; i < ENOUGH && !contains(&records, "a/4/99"); i++) {
        assert_int_equal(backup_step(backup, &records, &is_last), ST_OK);
        node_cluster_step(&c);
    }
    propose_move(n, &moved);
    for (unsigned i = 0; i < ENOUGH && !mvcc_has_changes(node_store(n)); i++)
        node_cluster_step(&c);
    assert_true(mvcc_has_changes(node_store(n)));
    assert_int_equal(backup_step(backup, &rest, &is_last), ST_OK);
    assert_true(is_last);
    assert_true(contains(&rest, "a/0/0"));
    backup_end(backup);
    buf_fini(&records);
    buf_fini(&rest);

    check_moved();
    assert_ptr_equal(node_leases(n), &n->state.leases);
    node_cluster_fini(&c);
}

/* Only the member that responds sees the failure. node_cluster_converge compares the counters. */
static void a_write_whose_response_is_too_large_counts_as_growth(void **state)
{
    enum status st = ST_COUNT;
    struct buf request = {0};
    size_t txn, op, range;
    struct node *n;

    (void)state;
    begin();
    write_tree(0);
    n = leader();
    wire_text(&request, 1, "a");
    wire_text(&request, 2, "b");
    txn = wire_open(&request, 4);
    op = wire_open(&request, 2);
    range = wire_open(&request, 1);
    wire_text(&request, 1, "b/");
    wire_text(&request, 2, "b0");
    wire_close(&request, range);
    wire_close(&request, op);
    wire_close(&request, txn);
    assert_int_equal(node_propose(n, NULL, COMMAND_MOVE, buf_slice(&request), INT64_MAX, on_done, &st, NULL), ST_OK);
    buf_fini(&request);
    n->memory = (struct memory_plan){.clients_bytes = 1000, .keys_bytes = n->memory.keys_bytes};
    for (unsigned i = 0; i < ENOUGH && st == ST_COUNT; i++)
        node_cluster_step(&c);
    assert_int_equal(st, ST_ANSWER_TOO_LARGE);
    check_moved();
    assert_true(node_members(n)->index_growth > 0);
    node_cluster_fini(&c);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_leader_keeps_leadership_during_a_move),
        cmocka_unit_test(members_killed_during_a_move_converge),
        cmocka_unit_test(a_backup_during_a_move_has_the_leases_from_before_it),
        cmocka_unit_test(a_write_whose_response_is_too_large_counts_as_growth),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
