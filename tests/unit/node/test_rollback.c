/* SPDX-License-Identifier: Apache-2.0 */
/* An unconfirmed publish is rolled back once when its deadline passes. Keys that have changed since are left alone. */
#include "proto/pending.h"
#include "proto/staging.h"
#include "proto/wire.h"
#include "raftd/node/internal.h"
#include "raftd/node/services/rollback.h"
#include "tests/unit/one_node.h"

#define SECONDS 300
#define LEASE 7

static int64_t now_ns;
static enum status answer_status;
static unsigned applied_version; /* of the test's own commands: a log can hold what today's rules reject */

static void on_done(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)answer;
    answer_status = st;
}

static void propose(enum command_kind kind, struct slice payload)
{
    assert_int_equal(node_propose(node, NULL, kind, payload, INT64_MAX, on_done, NULL, NULL), ST_OK);
    node->state.members.level = applied_version;
    node_run(node);
    node->state.members.level = LEVEL_NOW;
    assert_int_equal(answer_status, ST_OK);
}

/* Advances time in steps of one second. */
static void pass(int64_t seconds)
{
    for (int64_t end_ns = now_ns + seconds * NS_PER_S; now_ns < end_ns; now_ns += NS_PER_S) {
        wall_clock_ns = 1000 * NS_PER_S + now_ns;
        node_tick(node, now_ns);
        node_run(node);
    }
}

static void begin(void)
{
    applied_version = LEVEL_NOW;
    now_ns = NS_PER_S;
    open_node(1, UINT64_MAX, false);
    node_run(node);
    pass(2);
}

static bool has(const char *key, const char *value)
{
    struct mvcc_kv kv;

    return mvcc_get(store, slice_of_text(key), 0, true, &kv) == ST_OK && slice_equal(kv.value, slice_of_text(value));
}

static int64_t count_pending(void)
{
    struct buf from = {0}, end = {0};
    struct mvcc_span span;
    int64_t count;

    pending_range(slice_of(NULL, 0), &from, &end);
    span = mvcc_span_of(buf_slice(&from), buf_slice(&end));
    count = mvcc_count(store, &span);
    buf_fini(&from);
    buf_fini(&end);
    return count;
}

/* Appends a put to a TxnRequest. */
enum { COMPARE = 1, SUCCESS = 2, COMPARE_MOD = 2, OP_PUT = 2, OP_TXN = 4 };

static void add_put(struct buf *txn, struct slice key, struct slice value)
{
    size_t op = wire_open(txn, SUCCESS), put = wire_open(txn, OP_PUT);

    wire_bytes(txn, 1, key);
    wire_bytes(txn, 2, value);
    wire_close(txn, put);
    wire_close(txn, op);
}

/* Appends an operation that puts "old" to the key, if the key is unchanged since the publish. */
static void add_undo(struct buf *txn, const char *key)
{
    size_t op = wire_open(txn, SUCCESS), one = wire_open(txn, OP_TXN), compare = wire_open(txn, COMPARE);

    wire_uint(txn, 2, COMPARE_MOD);
    wire_text(txn, 3, key);
    wire_int(txn, 6, PENDING_REV);
    wire_close(txn, compare);
    add_put(txn, slice_of_text(key), slice_of_text("old"));
    wire_close(txn, one);
    wire_close(txn, op);
}

/* Sets /app/a and /app/b to "new" and stores the rollback for /app/. also: another key for the rollback to write, or NULL. */
static void publish(const char *also)
{
    struct buf undo = {0}, key = {0}, txn = {0};

    add_undo(&undo, "/app/a");
    add_undo(&undo, "/app/b");
    if (also)
        add_put(&undo, slice_of_text(also), slice_of_text("stolen"));
    pending_key(slice_of_text("/app/"), SECONDS, &key);
    add_put(&txn, slice_of_text("/app/a"), slice_of_text("new"));
    add_put(&txn, slice_of_text("/app/b"), slice_of_text("new"));
    add_put(&txn, buf_slice(&key), buf_slice(&undo));
    propose(COMMAND_TXN, buf_slice(&txn));
    buf_fini(&undo);
    buf_fini(&key);
    buf_fini(&txn);
}

static void put(const char *key, const char *value)
{
    struct buf b = {0};

    wire_text(&b, 1, key);
    wire_text(&b, 2, value);
    propose(COMMAND_PUT, buf_slice(&b));
    buf_fini(&b);
}

static void an_unconfirmed_publish_is_rolled_back_on_time(void **state)
{
    mvcc_rev rev;

    (void)state;
    begin();
    publish(NULL);
    pass(SECONDS - 2);
    assert_true(has("/app/a", "new") && has("/app/b", "new") && count_pending() == 1);
    put("/app/b", "newer");
    rev = mvcc_revision(store);
    pass(4);
    assert_true(has("/app/a", "old") && has("/app/b", "newer") && !count_pending());
    assert_int_equal(mvcc_revision(store), rev + 1);
    pass(10);
    assert_int_equal(mvcc_revision(store), rev + 1);
    close_node();
}

static void a_confirmed_publish_stays(void **state)
{
    struct buf key = {0}, request = {0};

    (void)state;
    begin();
    publish(NULL);
    pass(SECONDS - 2);
    pending_key(slice_of_text("/app/"), SECONDS, &key);
    wire_bytes(&request, 1, buf_slice(&key));
    propose(COMMAND_DELETE_RANGE, buf_slice(&request));
    pass(SECONDS);
    assert_true(has("/app/a", "new") && has("/app/b", "new"));
    buf_fini(&key);
    buf_fini(&request);
    close_node();
}

static void a_rollback_outside_its_directory_does_nothing(void **state)
{
    static const char *const elsewhere[] = {"/other", "/app", "/app0", "/"};

    (void)state;
    begin();
    applied_version = LEVEL_0_3;
    for (size_t i = 0; i < sizeof elsewhere / sizeof *elsewhere; i++) {
        publish(elsewhere[i]);
        pass(SECONDS + 2);
        assert_true(has("/app/a", "new") && !count_pending() && !has(elsewhere[i], "stolen"));
        assert_non_null(event_of(NODE_ROLLBACK_FAILED));
    }
    publish("/app/c");
    pass(SECONDS + 2);
    assert_true(has("/app/a", "old") && has("/app/c", "stolen"));
    close_node();
}

/* Any client can store an invalid rollback for a directory. The key of this one sorts first. */
static void an_invalid_rollback_does_not_block_others(void **state)
{
    struct buf undo = {0}, key = {0}, txn = {0};

    (void)state;
    begin();
    add_put(&undo, slice_of_text("/aaa/x"), slice_of_text("one"));
    add_put(&undo, slice_of_text("/aaa/x"), slice_of_text("other"));
    pending_key(slice_of_text("/aaa/"), SECONDS, &key);
    add_put(&txn, buf_slice(&key), buf_slice(&undo));
    propose(COMMAND_TXN, buf_slice(&txn));
    publish(NULL);
    pass(SECONDS + 5);
    assert_true(has("/app/a", "old") && has("/app/b", "old") && !count_pending());
    assert_non_null(event_of(NODE_ROLLBACK_FAILED));
    buf_fini(&undo);
    buf_fini(&key);
    buf_fini(&txn);
    close_node();
}

/* Appends an operation that restores an absent file with the lease LEASE, in the form of proto/pending.h. */
static void add_expiring(struct buf *txn, const char *key)
{
    size_t op = wire_open(txn, SUCCESS), step = wire_open(txn, OP_TXN);
    size_t inner_op = wire_open(txn, SUCCESS), file = wire_open(txn, OP_TXN), compare = wire_open(txn, COMPARE);

    wire_uint(txn, 2, ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE);
    wire_text(txn, 3, key);
    wire_int(txn, 8, LEASE);
    wire_close(txn, compare);
    add_put(txn, slice_of_text(key), slice_of_text("old"));
    wire_close(txn, file);
    wire_close(txn, inner_op);
    wire_close(txn, step);
    wire_close(txn, op);
}

static void a_lease_that_ends_after_the_proposal_does_not_fail_the_rest(void **state)
{
    struct buf undo = {0}, key = {0}, txn = {0}, grant = {0}, revoke = {0};

    (void)state;
    begin();
    wire_int(&grant, 1, 10ll * SECONDS);
    wire_int(&grant, 2, LEASE);
    propose(COMMAND_LEASE_GRANT, buf_slice(&grant));
    add_expiring(&undo, "/app/web");
    add_undo(&undo, "/app/a");
    pending_key(slice_of_text("/app/"), SECONDS, &key);
    add_put(&txn, slice_of_text("/app/a"), slice_of_text("new"));
    add_put(&txn, buf_slice(&key), buf_slice(&undo));
    propose(COMMAND_TXN, buf_slice(&txn));
    pass(SECONDS - 1);
    wire_int(&revoke, 1, LEASE);
    assert_int_equal(node_propose(node, NULL, COMMAND_LEASE_REVOKE, buf_slice(&revoke), INT64_MAX, on_done, NULL, NULL), ST_OK);
    pass(4); /* its first tick is at the deadline, and still finds the lease */
    assert_int_equal(node->rollback->due.lease_failures, 1);
    assert_true(has("/app/a", "old") && !has("/app/web", "old") && !count_pending());
    assert_non_null(event_of(NODE_ROLLBACK_LEFT_OUT));
    buf_fini(&undo);
    buf_fini(&key);
    buf_fini(&txn);
    buf_fini(&grant);
    buf_fini(&revoke);
    close_node();
}

/* Stores one chunk for /app/, which puts "old" to /app/a. */
static void put_chunk(void)
{
    enum { STEPS = 1 };
    struct buf key = {0}, chunk = {0}, request = {0};
    size_t step = wire_open(&chunk, STEPS), write = wire_open(&chunk, SUCCESS);

    wire_text(&chunk, 1, "/app/a");
    wire_text(&chunk, 2, "old");
    wire_close(&chunk, write);
    wire_close(&chunk, step);
    staging_key(slice_of_text("/app/"), LEASE, 0, &key);
    wire_bytes(&request, 1, buf_slice(&key));
    wire_bytes(&request, 2, buf_slice(&chunk));
    wire_int(&request, 3, LEASE);
    propose(COMMAND_PUT, buf_slice(&request));
    buf_fini(&key);
    buf_fini(&chunk);
    buf_fini(&request);
}

static void stage_undo(void)
{
    struct buf request = {0};

    wire_int(&request, 1, 2 * (int64_t)SECONDS);
    wire_int(&request, 2, LEASE);
    propose(COMMAND_LEASE_GRANT, buf_slice(&request));
    put_chunk();
    buf_fini(&request);
}

/* Appends the put of a pending key that refers to one chunk. */
static void add_staged_pending(struct buf *txn, const char *directory)
{
    enum { CHUNKS = 1000 };
    struct buf key = {0}, value = {0};
    size_t chunks = wire_open(&value, CHUNKS);

    wire_int(&value, 1, LEASE);
    wire_uint(&value, 3, 1);
    wire_close(&value, chunks);
    pending_key(slice_of_text(directory), SECONDS, &key);
    add_put(txn, buf_slice(&key), buf_slice(&value));
    buf_fini(&key);
    buf_fini(&value);
}

static void a_rejected_staged_rollback_does_not_drop_another_of_its_revision(void **state)
{
    struct buf txn = {0};

    (void)state;
    begin();
    stage_undo();
    add_put(&txn, slice_of_text("/app/a"), slice_of_text("new"));
    add_staged_pending(&txn, "/aaa/"); /* its chunk is missing */
    add_staged_pending(&txn, "/app/");
    propose(COMMAND_TXN, buf_slice(&txn));
    pass(SECONDS + 10);
    assert_true(has("/app/a", "old") && !count_pending());
    assert_non_null(event_of(NODE_ROLLBACK_FAILED));
    buf_fini(&txn);
    close_node();
}

static void publish_with_staged_undo(void)
{
    struct buf txn = {0};

    begin();
    stage_undo();
    add_put(&txn, slice_of_text("/app/a"), slice_of_text("new"));
    add_staged_pending(&txn, "/app/");
    propose(COMMAND_TXN, buf_slice(&txn));
    buf_fini(&txn);
}

static void a_staged_rollback_gets_a_budget(void **state)
{
    (void)state;
    publish_with_staged_undo();
    pass(SECONDS + 10);
    assert_true(has("/app/a", "old") && !count_pending());
    close_node();
}

static void a_chunk_that_was_written_after_the_pending_key_does_not_run(void **state)
{
    (void)state;
    publish_with_staged_undo();
    put_chunk();
    pass(SECONDS + 10);
    assert_true(has("/app/a", "new") && !count_pending());
    assert_non_null(event_of(NODE_ROLLBACK_FAILED));
    close_node();
}

static void a_key_that_a_scan_missed_during_its_commit_is_rolled_back(void **state)
{
    enum { CHUNKS = 2, HEAD = 3 };
    struct buf key = {0}, request = {0};
    size_t opened, write;

    (void)state;
    begin();
    stage_undo();
    node->options.slice_keys = 1;
    wire_text(&request, 1, "/app/");
    opened = wire_open(&request, CHUNKS);
    wire_int(&request, 1, LEASE);
    wire_uint(&request, 3, 1);
    wire_close(&request, opened);
    opened = wire_open(&request, HEAD);
    write = wire_open(&request, SUCCESS);
    pending_key(slice_of_text("/app/"), SECONDS, &key);
    wire_bytes(&request, 1, buf_slice(&key));
    wire_close(&request, write);
    wire_close(&request, opened);
    answer_status = ST_BUSY;
    assert_int_equal(node_propose(node, NULL, COMMAND_COMMIT, buf_slice(&request), INT64_MAX, on_done, NULL, NULL), ST_OK);
    while (answer_status == ST_BUSY)
        pass(1);
    assert_int_equal(answer_status, ST_OK);
    assert_int_equal(count_pending(), 1);
    pass(SECONDS + 10);
    assert_int_equal(count_pending(), 0);
    buf_fini(&key);
    buf_fini(&request);
    close_node();
}

/* Everything that is timed takes a second. */
static int64_t slow_stopwatch_ns(void)
{
    static int64_t time_ns;

    return time_ns += NS_PER_S;
}

static void store_rollback_as(const char *user, const char *directory, int64_t seconds)
{
    struct principal who = {.user = slice_of_text(user)};
    struct buf key = {0}, txn = {0};

    pending_key(slice_of_text(directory), seconds, &key);
    add_put(&txn, buf_slice(&key), slice_of(NULL, 0));
    assert_int_equal(node_propose(node, &who, COMMAND_TXN, buf_slice(&txn), INT64_MAX, on_done, NULL, NULL), ST_OK);
    node_run(node);
    assert_int_equal(answer_status, ST_OK);
    buf_fini(&key);
    buf_fini(&txn);
}

static void users_take_turns_and_a_costly_rollback_causes_a_pause(void **state)
{
    struct buf key = {0};

    (void)state;
    begin();
    node->options.stopwatch_ns_fn = slow_stopwatch_ns;
    store_rollback_as("greedy", "/app/1/", SECONDS);
    store_rollback_as("greedy", "/app/2/", SECONDS);
    store_rollback_as("other", "/other/", SECONDS);
    while (count_pending() == 3)
        pass(1);
    pass(2);
    assert_int_equal(count_pending(), 2);
    while (count_pending() == 2)
        pass(1);
    pending_key(slice_of_text("/app/2/"), SECONDS, &key);
    assert_true(count_pending() == 1 && mvcc_count(node_store(node), &(struct mvcc_span){.from = buf_slice(&key), .point = true}));
    pass(4);
    assert_int_equal(count_pending(), 0);
    buf_fini(&key);
    close_node();
}

static void the_key_encodes_directory_and_deadline(void **state)
{
    static const struct slice bad[] = {{(const uint8_t *)"\0pending:/app/\0", 15},
                                       {(const uint8_t *)"\0pending:/app\0001", 15},
                                       {(const uint8_t *)"\0pending:\0001", 11},
                                       {(const uint8_t *)"\0pending:/app/\0000", 16},
                                       {(const uint8_t *)"\0pending:/app/1", 15},
                                       {(const uint8_t *)"\0pending:", 9},
                                       {(const uint8_t *)"\0pending:/\00099999999999", 22},
                                       {(const uint8_t *)"/app/\0001", 7}};
    struct slice prefix;
    struct buf key = {0};
    int64_t seconds = 0;

    (void)state;
    pending_key(slice_of_text("/a\001/"), 7, &key);
    assert_true(pending_parse(buf_slice(&key), &prefix, &seconds) && seconds == 7 && slice_equal(prefix, slice_of_text("/a\001/")));
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_false(pending_parse(bad[i], &prefix, &seconds));
    buf_fini(&key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_unconfirmed_publish_is_rolled_back_on_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_confirmed_publish_stays, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rollback_outside_its_directory_does_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_invalid_rollback_does_not_block_others, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lease_that_ends_after_the_proposal_does_not_fail_the_rest, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rejected_staged_rollback_does_not_drop_another_of_its_revision, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_staged_rollback_gets_a_budget, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_chunk_that_was_written_after_the_pending_key_does_not_run, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_key_that_a_scan_missed_during_its_commit_is_rolled_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(users_take_turns_and_a_costly_rollback_causes_a_pause, set_up, tear_down),
        cmocka_unit_test(the_key_encodes_directory_and_deadline),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
