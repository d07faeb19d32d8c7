/* SPDX-License-Identifier: Apache-2.0 */
/* The write gate through a whole member. At cluster version 8 the apply rejects a command, and at version 7 its proposer does. */
#include "proto/attributes.h"
#include "proto/nesting.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "proto/wire.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "tests/unit/one_node.h"

#define RECORD_BYTES 200u
#define SECONDS 5
#define LEASE 7
#define TEXT(literal) slice_of((literal), sizeof(literal) - 1)

enum { SUCCESS = 2 };
enum { OP_PUT = 2, OP_DELETE = 3, OP_PATCH = 1000 };

static const uint8_t zeros[2 * RECORD_BYTES];
static int64_t now_ns;
static enum status answer_status;
static struct buf txn; /* of the next move or transaction */

static void on_done(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)answer;
    answer_status = st;
}

/* Runs a command as that user, and frees the payload. A rejected command must change nothing. */
static enum status run(const char *user, enum command_kind kind, struct buf *payload)
{
    struct principal who = {.user = slice_of_text(user), .auth_revision = auth_revision(&node->state.auth)};
    mvcc_rev before = mvcc_revision(store);
    enum status st = node_propose(node, &who, kind, buf_slice(payload), INT64_MAX, on_done, NULL, NULL);

    for (answer_status = st == ST_OK ? ST_BUSY : st; answer_status == ST_BUSY;)
        node_run(node);
    buf_fini(payload);
    assert_true(answer_status == ST_OK || mvcc_revision(store) == before);
    return answer_status;
}

static void pass(int64_t seconds)
{
    for (int64_t end_ns = now_ns + seconds * NS_PER_S; now_ns < end_ns; now_ns += NS_PER_S) {
        wall_clock_ns = 1000 * NS_PER_S + now_ns;
        node_tick(node, now_ns);
        node_run(node);
    }
}

static void add_user(const char *name, const char *from, const char *to)
{
    struct auth_permission p = {AUTH_READ_WRITE, slice_of_text(from), slice_of_text(to)};
    struct auth *a = &node->state.auth;

    assert_int_equal(auth_add_user(a, slice_of_text(name), TEXT("")), ST_OK);
    assert_int_equal(auth_add_role(a, slice_of_text(name)), ST_OK);
    assert_int_equal(auth_grant(a, slice_of_text(name), &p), ST_OK);
    assert_int_equal(auth_grant_role(a, slice_of_text(name), slice_of_text(name)), ST_OK);
}

static void begin(void **state)
{
    (void)state;
    now_ns = NS_PER_S;
    open_node(1, UINT64_MAX, false);
    node->state.record_bytes_max = RECORD_BYTES;
    node_run(node);
    pass(2);
    add_user("root", "/", "0");
    add_user("alice", "/app/", "/app0");
    add_user("bob", "/app/b/", "/app/b0");
    assert_int_equal(auth_enable(&node->state.auth), ST_OK);
}

static enum status put(const char *user, struct slice key, struct slice value, int64_t lease)
{
    struct buf b = {0};

    wire_bytes(&b, 1, key);
    wire_bytes(&b, 2, value);
    wire_int(&b, 3, lease);
    return run(user, COMMAND_PUT, &b);
}

static void remove_key(struct slice key)
{
    struct buf b = {0};

    wire_bytes(&b, 1, key);
    assert_int_equal(run("root", COMMAND_DELETE_RANGE, &b), ST_OK);
}

static enum status move(const char *user, struct slice from, struct slice to)
{
    struct buf b = {0};

    wire_bytes(&b, 1, from);
    wire_bytes(&b, 2, to);
    wire_bytes(&b, 4, buf_slice(&txn));
    buf_fini(&txn);
    return run(user, COMMAND_MOVE, &b);
}

static void grant(const char *user)
{
    struct buf b = {0};

    wire_int(&b, 1, 1000);
    wire_int(&b, 2, LEASE);
    assert_int_equal(run(user, COMMAND_LEASE_GRANT, &b), ST_OK);
}

/* `second` is the value of a put, or the range end of a delete. */
static void add_op(struct buf *to, unsigned kind, struct slice key, struct slice second)
{
    size_t op = wire_open(to, SUCCESS), request = wire_open(to, kind);

    wire_bytes(to, 1, key);
    wire_bytes(to, 2, second);
    wire_close(to, request);
    wire_close(to, op);
}

static void add_append(struct slice key, uint64_t size, size_t bytes)
{
    size_t op = wire_open(&txn, SUCCESS), patch = wire_open(&txn, OP_PATCH), request = wire_open(&txn, 1);

    wire_bytes(&txn, 1, key);
    wire_bytes(&txn, 2, slice_of(zeros, bytes));
    wire_close(&txn, request);
    wire_uint(&txn, 2, size);
    wire_uint(&txn, 4, size);
    wire_close(&txn, patch);
    wire_close(&txn, op);
}

static bool exists(struct slice key)
{
    return mvcc_count(store, &(struct mvcc_span){.from = key, .point = true});
}

/* ---- size ---- */

static void a_move_cannot_grow_a_record_beyond_the_limit(void **state)
{
    begin(state);
    assert_int_equal(put("root", TEXT("/a/f"), slice_of(zeros, RECORD_BYTES - 5), 0), ST_OK);
    assert_int_equal(move("root", TEXT("/a"), TEXT("/abc")), ST_MOVE_TOO_LARGE);
    assert_int_equal(move("root", TEXT("/a"), TEXT("/ab")), ST_OK);
    close_node();
}

static void a_patch_cannot_grow_a_record_beyond_the_limit(void **state)
{
    begin(state);
    assert_int_equal(put("root", TEXT("/f"), slice_of(zeros, RECORD_BYTES - 3), 0), ST_OK);
    add_append(TEXT("/f"), RECORD_BYTES - 3, 2);
    assert_int_equal(run("root", COMMAND_TXN, &txn), ST_RECORD_TOO_LARGE);
    add_append(TEXT("/f"), RECORD_BYTES - 3, 1);
    assert_int_equal(run("root", COMMAND_TXN, &txn), ST_OK);
    close_node();
}

static void an_oversized_record_can_be_shortened_or_deleted(void **state)
{
    begin(state);
    node->state.record_bytes_max = RECORD_BYTES_MAX;
    assert_int_equal(put("root", TEXT("/long/f"), slice_of(zeros, RECORD_BYTES - 4), 0), ST_OK);
    assert_int_equal(put("root", slice_of(zeros, sizeof zeros), TEXT(""), 0), ST_OK);
    node->state.record_bytes_max = RECORD_BYTES;
    assert_int_equal(move("root", TEXT("/long"), TEXT("/l")), ST_OK);
    remove_key(slice_of(zeros, sizeof zeros));
    assert_false(exists(slice_of(zeros, sizeof zeros)));
    close_node();
}

static void a_patch_does_not_meet_a_value_that_its_command_replaced(void **state)
{
    begin(state);
    assert_int_equal(put("root", TEXT("/a/f"), TEXT("long value"), 0), ST_OK);
    assert_int_equal(put("root", TEXT("/b/f"), TEXT("1"), 0), ST_OK);
    assert_int_equal(put("root", TEXT("/c"), TEXT("1"), 0), ST_OK);
    add_append(TEXT("/b/f"), 1, 1);
    assert_int_equal(move("root", TEXT("/a"), TEXT("/b")), ST_DUPLICATE_KEY);
    add_append(TEXT("/a/f"), 10, 1);
    assert_int_equal(move("root", TEXT("/a"), TEXT("/b")), ST_DUPLICATE_KEY);
    add_op(&txn, OP_DELETE, TEXT("/"), TEXT("\0"));
    add_append(TEXT("/c"), 1, 1);
    assert_int_equal(run("root", COMMAND_TXN, &txn), ST_DUPLICATE_KEY);
    add_append(TEXT("/c"), 1, 1);
    assert_int_equal(move("root", TEXT("/a"), TEXT("/b")), ST_OK);
    close_node();
}

/* Returns attributes with so many empty extended attributes. */
static struct buf attributes_of_parts(unsigned count)
{
    struct buf b = {0};

    while (count--)
        buf_append(&b, "\x42", 2);
    return b;
}

static void a_move_does_not_decode_attributes_of_too_many_parts(void **state)
{
    struct buf value = attributes_of_parts(PROTO_PARTS_MAX + 1);

    begin(state);
    node->state.record_bytes_max = RECORD_BYTES_MAX;
    assert_int_equal(put("root", TEXT("/a/f"), TEXT(""), 0), ST_OK);
    assert_int_equal(put("root", TEXT("\0attr:/a/\0f"), buf_slice(&value), 0), ST_OK);
    assert_int_equal(move("root", TEXT("/a"), TEXT("/b")), ST_MOVE_TOO_LARGE);
    buf_consume(&value, 2);
    assert_int_equal(put("root", TEXT("\0attr:/a/\0f"), buf_slice(&value), 0), ST_OK);
    assert_int_equal(move("root", TEXT("/a"), TEXT("/b")), ST_OK);
    buf_fini(&value);
    close_node();
}

/* ---- reserved keys and leases ---- */

static void a_move_keeps_the_attributes_of_the_name_without_the_nul(void **state)
{
    begin(state);
    assert_int_equal(put("root", TEXT("\0attr:/app/\0x/"), TEXT(""), 0), ST_OK);
    assert_int_equal(put("root", TEXT("/app/y/"), TEXT(""), 0), ST_OK);
    assert_int_equal(move("alice", TEXT("/app/y"), TEXT("/app/\0x")), ST_OK);
    assert_true(exists(TEXT("\0attr:/app/\0x/")));
    assert_int_equal(move("alice", TEXT("/app/y"), TEXT("/app/\0z")), ST_OK);
    close_node();
}

static void a_move_needs_the_right_to_the_lease_of_each_key(void **state)
{
    begin(state);
    grant("bob");
    assert_int_equal(put("root", TEXT("/app/b/1/f"), TEXT(""), LEASE), ST_OK);
    assert_int_equal(put("root", TEXT("/app/b/2/f"), TEXT(""), LEASE), ST_OK);
    assert_int_equal(move("bob", TEXT("/app/b/2"), TEXT("/app/b/3")), ST_OK);
    assert_int_equal(put("root", TEXT("/elsewhere"), TEXT(""), LEASE), ST_OK);
    assert_int_equal(put("alice", TEXT("/app/a/f"), TEXT(""), LEASE), ST_PERMISSION_DENIED);
    assert_int_equal(move("alice", TEXT("/app/b/1"), TEXT("/app/a")), ST_PERMISSION_DENIED);
    assert_int_equal(move("root", TEXT("/app/b/1"), TEXT("/app/a")), ST_OK);
    close_node();
}

/* The check of the lease reads its lock, and both records come from a segment. The longer value makes them share a buffer. */
static void a_moved_key_on_the_lease_of_a_lock_keeps_its_value(void **state)
{
    struct mvcc_kv kv;

    begin(state);
    grant("alice");
    assert_int_equal(put("alice", TEXT("\0lock:/app/l\0f000000000000000700000000000000000000000000000000"), TEXT("x0-9"), LEASE), ST_OK);
    assert_int_equal(put("alice", TEXT("/app/a"), slice_of(zeros, RECORD_BYTES - 10), LEASE), ST_OK);
    node->disk->checkpoint.is_requested = true;
    assert_true(storage_seal_now(node));
    assert_int_equal(move("alice", TEXT("/app/a"), TEXT("/app/c")), ST_OK);
    assert_int_equal(mvcc_get(store, TEXT("/app/c"), 0, true, &kv), ST_OK);
    assert_true(slice_equal(kv.value, slice_of(zeros, RECORD_BYTES - 10)));
    close_node();
}

/* ---- rollbacks ---- */

/* Runs `txn` as alice, together with a pending key for /app/. */
static void publish(struct buf *rollback)
{
    struct buf key = {0};

    pending_key(TEXT("/app/"), SECONDS, &key);
    add_op(&txn, OP_PUT, buf_slice(&key), buf_slice(rollback));
    assert_int_equal(run("alice", COMMAND_TXN, &txn), ST_OK);
    buf_fini(&key);
    buf_fini(rollback);
}

static void remove_alice_and_wait(void)
{
    assert_int_equal(auth_delete_user(&node->state.auth, TEXT("alice")), ST_OK);
    pass(2ll * SECONDS);
    assert_int_equal(mvcc_count(store, &(struct mvcc_span){.from = TEXT("\0pending:"), .to = TEXT("\0pending;")}), 0);
    assert_non_null(event_of(NODE_ROLLBACK_FAILED));
}

static void a_removed_user_does_not_revive_a_deleted_key(void **state)
{
    struct buf rollback = {0};

    begin(state);
    assert_int_equal(put("root", TEXT("/app/f"), TEXT("old"), 0), ST_OK);
    add_op(&rollback, OP_PUT, TEXT("/app/f"), TEXT("old"));
    publish(&rollback);
    remove_key(TEXT("/app/f"));
    remove_alice_and_wait();
    assert_false(exists(TEXT("/app/f")));
    close_node();
}

static void a_removed_user_does_not_revive_a_deleted_key_from_a_chunk(void **state)
{
    enum { STEPS = 1, CHUNKS = 1000 };
    struct buf key = {0}, chunk = {0}, rollback = {0};
    size_t step = wire_open(&chunk, STEPS), write = wire_open(&chunk, SUCCESS), chunks = wire_open(&rollback, CHUNKS);

    wire_text(&chunk, 1, "/app/f");
    wire_close(&chunk, write);
    wire_close(&chunk, step);
    wire_int(&rollback, 1, LEASE);
    wire_uint(&rollback, 3, 1);
    wire_close(&rollback, chunks);
    staging_key(TEXT("/app/"), LEASE, 0, &key);
    begin(state);
    grant("alice");
    assert_int_equal(put("alice", buf_slice(&key), buf_slice(&chunk), LEASE), ST_OK);
    assert_int_equal(put("root", TEXT("/app/f"), TEXT(""), 0), ST_OK);
    publish(&rollback);
    remove_key(TEXT("/app/f"));
    remove_alice_and_wait();
    assert_false(exists(TEXT("/app/f")) || exists(buf_slice(&key)));
    buf_fini(&key);
    buf_fini(&chunk);
    close_node();
}

static void a_removed_user_does_not_restore_the_mode_of_a_rewritten_file(void **state)
{
    struct buf rollback = {0};

    begin(state);
    assert_int_equal(put("root", TEXT("/app/f"), TEXT("public"), 0), ST_OK);
    add_op(&txn, OP_PUT, TEXT("\0attr:/app/\0f"), TEXT("\x10\x80\x03")); /* mode 600 */
    add_op(&rollback, OP_DELETE, TEXT("\0attr:/app/\0f"), TEXT(""));
    publish(&rollback);
    assert_int_equal(put("root", TEXT("/app/f"), TEXT("secret"), 0), ST_OK);
    remove_alice_and_wait();
    assert_true(exists(TEXT("\0attr:/app/\0f")));
    close_node();
}

/* The old attributes are older than their file, so deleting their key would count as restoring. */
static void a_rollback_does_not_decode_attributes_of_too_many_parts(void **state)
{
    struct buf rollback = {0}, value = attributes_of_parts(PROTO_PARTS_MAX + 1);

    begin(state);
    node->state.record_bytes_max = RECORD_BYTES_MAX;
    assert_int_equal(put("root", TEXT("\0attr:/app/\0f"), buf_slice(&value), 0), ST_OK);
    assert_int_equal(put("root", TEXT("/app/f"), TEXT(""), 0), ST_OK);
    add_op(&rollback, OP_DELETE, TEXT("\0attr:/app/\0f"), TEXT(""));
    publish(&rollback);
    remove_alice_and_wait();
    assert_true(exists(TEXT("\0attr:/app/\0f")));
    buf_fini(&value);
    close_node();
}

/* Returns a transaction with one compare, or a chunk with one step, in which a known field repeats. */
static struct buf message_with_repeats(bool is_chunk)
{
    struct buf b = {0};
    size_t opened = wire_open(&b, 1);

    if (!is_chunk)
        wire_text(&b, 3, "/app/f");
    for (unsigned i = 0; i < PROTO_PARTS_MAX + 100; i++)
        buf_append(&b, is_chunk ? "\x20" : "\x08", 2);
    wire_close(&b, opened);
    return b;
}

static void a_stored_request_cannot_repeat_a_field_without_limit(void **state)
{
    struct buf rollback = message_with_repeats(false), chunk = message_with_repeats(true), key = {0}, commit = {0};
    size_t chunks;

    begin(state);
    node->state.record_bytes_max = RECORD_BYTES_MAX;
    pending_key(TEXT("/app/"), SECONDS, &key);
    assert_int_equal(put("root", buf_slice(&key), buf_slice(&rollback), 0), ST_RESERVED_KEY);
    grant("root");
    staging_key(TEXT("/app/"), LEASE, 0, &key);
    assert_int_equal(put("root", buf_slice(&key), buf_slice(&chunk), LEASE), ST_OK);
    wire_text(&commit, 1, "/app/");
    chunks = wire_open(&commit, 2);
    wire_int(&commit, 1, LEASE);
    wire_uint(&commit, 3, 1);
    wire_close(&commit, chunks);
    assert_int_equal(run("root", COMMAND_COMMIT, &commit), ST_TOO_MANY_OPS);
    buf_fini(&rollback);
    buf_fini(&chunk);
    buf_fini(&key);
    close_node();
}

static void a_rollback_beyond_the_size_of_a_command_is_dropped(void **state)
{
    struct buf directory = {0}, key = {0};

    begin(state);
    while (buf_len(&directory) < RECORD_BYTES)
        buf_append(&directory, "/app/", 5);
    pending_key(buf_slice(&directory), SECONDS, &key);
    assert_int_equal(put("root", buf_slice(&key), TEXT(""), 0), ST_RECORD_TOO_LARGE);
    node->state.record_bytes_max = RECORD_BYTES_MAX; /* an earlier release accepted it */
    node->options.bounds.command_bytes_max = 2 * buf_len(&key);
    assert_int_equal(put("root", buf_slice(&key), TEXT(""), 0), ST_OK);
    assert_int_equal(put("root", slice_of(zeros, sizeof zeros), TEXT(""), 0), ST_REQUEST_TOO_LARGE);
    remove_alice_and_wait();
    assert_null(event_of(NODE_ROLLBACK_STARTED));
    buf_fini(&directory);
    buf_fini(&key);
    close_node();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_move_cannot_grow_a_record_beyond_the_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_patch_cannot_grow_a_record_beyond_the_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_oversized_record_can_be_shortened_or_deleted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_patch_does_not_meet_a_value_that_its_command_replaced, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_does_not_decode_attributes_of_too_many_parts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_keeps_the_attributes_of_the_name_without_the_nul, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_needs_the_right_to_the_lease_of_each_key, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_moved_key_on_the_lease_of_a_lock_keeps_its_value, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removed_user_does_not_revive_a_deleted_key, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removed_user_does_not_revive_a_deleted_key_from_a_chunk, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removed_user_does_not_restore_the_mode_of_a_rewritten_file, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rollback_does_not_decode_attributes_of_too_many_parts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_stored_request_cannot_repeat_a_field_without_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rollback_beyond_the_size_of_a_command_is_dropped, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
