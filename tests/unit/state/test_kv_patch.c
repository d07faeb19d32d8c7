/* SPDX-License-Identifier: Apache-2.0 */
/* Patches: a patch has the same effect as a put of the whole value, and is rejected if it does not fit the current value. */
#include "tests/unit/check.h"

#include "common/limits.h"
#include "raftd/state/kv/kv.h"
#include "tests/unit/temp_dir.h"

#define LINE "a line\n"

static char dir[120];
static struct mvcc *s;
static uint64_t entry;
static struct kv_header header = {.answer_bytes_max = RESPONSE_BYTES_MAX, .level = LEVEL_0_2};

/* One patch of key "a", in a transaction. */
static struct {
    Etcdserverpb__PutRequest put;
    Etcdserverpb__PatchRequest patch;
    Etcdserverpb__PiecesRequest pieces;
    Etcdserverpb__RequestOp op, *ops;
    Etcdserverpb__TxnRequest txn;
} ask;

static ProtobufCBinaryData bytes(const char *text)
{
    return (ProtobufCBinaryData){strlen(text), (uint8_t *)(uintptr_t)text};
}

static Etcdserverpb__TxnRequest *patch_of(uint64_t size, uint64_t offset, uint64_t replaced, const char *value)
{
    etcdserverpb__put_request__init(&ask.put);
    etcdserverpb__patch_request__init(&ask.patch);
    etcdserverpb__request_op__init(&ask.op);
    etcdserverpb__txn_request__init(&ask.txn);
    ask.put.key = bytes("a");
    ask.put.value = bytes(value);
    ask.patch.put = &ask.put;
    ask.patch.size = size;
    ask.patch.offset = offset;
    ask.patch.replaced = replaced;
    ask.op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH;
    ask.op.request_patch = &ask.patch;
    ask.ops = &ask.op;
    ask.txn.n_success = 1;
    ask.txn.success = &ask.ops;
    return &ask.txn;
}

/* Patches LINE: replaces its first byte with 'A' and appends a line. */
static Etcdserverpb__TxnRequest *two_pieces(void)
{
    static uint8_t overwrite[] = {0, 0, 0, 0, 1, 0, 0, 0, 'A'};

    patch_of(7, 7, 0, LINE);
    etcdserverpb__pieces_request__init(&ask.pieces);
    ask.pieces.last = &ask.patch;
    ask.pieces.overwrites = (ProtobufCBinaryData){sizeof overwrite, overwrite};
    ask.op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES;
    ask.op.request_pieces = &ask.pieces;
    return &ask.txn;
}

static enum status run(const Etcdserverpb__TxnRequest *t, struct buf *out)
{
    enum status st;

    entry++;
    mvcc_begin(s, entry, 1, (int64_t)entry);
    st = kv_apply_txn(s, &header, t, out);
    mvcc_end(s);
    return st;
}

static void open_store(void)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true, .step_bytes = 1};

    assert_int_equal(mvcc_open(&o, &s, NULL), ST_OK);
}

static int set_up(void **state)
{
    (void)state;
    assert_true(temp_dir_make(dir, sizeof dir, "patch"));
    entry = 0;
    header.level = LEVEL_0_2;
    open_store();
    mvcc_begin(s, ++entry, 1, 1);
    assert_int_equal(mvcc_put(s, slice_of_text("a"), slice_of_text(LINE), 0), ST_OK);
    mvcc_end(s);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    mvcc_close(s);
    temp_dir_remove(dir);
    return 0;
}

static void check_value(const char *value, int64_t version)
{
    struct mvcc_kv kv;

    assert_int_equal(mvcc_get(s, slice_of_text("a"), 0, true, &kv), ST_OK);
    assert_true(slice_equal(kv.value, slice_of_text(value)));
    assert_int_equal(kv.value_len, strlen(value));
    assert_int_equal(kv.version, version);
}

static void patch_replaces_a_byte_range(void **state)
{
    Etcdserverpb__TxnResponse *answer;
    struct buf out = {0};

    (void)state;
    patch_of(7, 7, 0, LINE);
    ask.put.prev_kv = true;
    assert_int_equal(run(&ask.txn, &out), ST_OK);
    check_value(LINE LINE, 2);
    answer = etcdserverpb__txn_response__unpack(NULL, buf_len(&out), out.data + out.start);
    assert_non_null(answer);
    assert_int_equal(answer->responses[0]->response_case, ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PATCH);
    assert_int_equal(answer->responses[0]->response_patch->prev_kv->value.len, 7);
    etcdserverpb__txn_response__free_unpacked(answer, NULL);
    buf_fini(&out);
    assert_int_equal(run(patch_of(14, 2, 4, "word"), NULL), ST_OK);
    check_value("a word\n" LINE, 3);
    assert_int_equal(run(patch_of(14, 1, 13, ""), NULL), ST_OK);
    check_value("a", 4);
}

static void mismatched_patch_changes_nothing(void **state)
{
    (void)state;
    assert_int_equal(run(patch_of(8, 8, 0, "x"), NULL), ST_STALE);
    patch_of(7, 7, 0, "x");
    ask.put.key = bytes("b");
    assert_int_equal(run(&ask.txn, NULL), ST_KEY_NOT_FOUND);
    assert_int_equal(run(patch_of(7, 5, 3, "x"), NULL), ST_BAD_ARGUMENT);
    assert_int_equal(run(patch_of(7, UINT64_MAX, 2, "x"), NULL), ST_BAD_ARGUMENT);
    patch_of(7, 0, 0, "");
    ask.put.ignore_value = true;
    assert_int_equal(run(&ask.txn, NULL), ST_BAD_ARGUMENT);
    patch_of(7, 0, 0, "");
    ask.patch.put = NULL;
    assert_int_equal(run(&ask.txn, NULL), ST_EMPTY_KEY);
    check_value(LINE, 1);
}

/* Members that do not know patches must reach the same state. */
static void patch_is_a_no_op_below_its_cluster_version(void **state)
{
    (void)state;
    for (header.level = 0; header.level < LEVEL_0_2; header.level++)
        assert_int_equal(run(patch_of(7, 7, 0, "x"), NULL), ST_KEY_NOT_FOUND);
    check_value(LINE, 1);
}

static void several_pieces_are_one_change_from_their_cluster_version(void **state)
{
    (void)state;
    for (header.level = 0; header.level < LEVEL_0_2; header.level++)
        assert_int_equal(run(two_pieces(), NULL), ST_KEY_NOT_FOUND);
    check_value(LINE, 1);
    assert_int_equal(run(two_pieces(), NULL), ST_OK);
    check_value("A line\n" LINE, 2);
}

static void pieces_that_do_not_fit_change_nothing(void **state)
{
    (void)state;
    header.level = LEVEL_0_2;
    two_pieces();
    ask.pieces.overwrites.len--;
    assert_int_equal(run(&ask.txn, NULL), ST_BAD_ARGUMENT);
    two_pieces();
    ask.patch.offset = 0;
    assert_int_equal(run(&ask.txn, NULL), ST_BAD_ARGUMENT);
    two_pieces();
    ask.patch.size = 8;
    assert_int_equal(run(&ask.txn, NULL), ST_STALE);
    ask.patch.put = NULL;
    assert_int_equal(run(&ask.txn, NULL), ST_EMPTY_KEY);
    ask.pieces.last = NULL;
    assert_int_equal(kv_foresee_txn(s, &ask.txn), ST_OK);
    assert_int_equal(run(&ask.txn, NULL), ST_EMPTY_KEY);
    check_value(LINE, 1);
}

static void flush(void)
{
    struct mvcc_seal *begun = mvcc_seal_begin(s, slice_of(NULL, 0));
    uint64_t index, term;

    assert_int_equal(mvcc_seal_write(begun, NULL), ST_OK);
    assert_int_equal(mvcc_seal_end(s, begun, &index, &term, NULL), ST_OK);
}

/* Changes the value of revision 2, which is the first one in the segment. */
static void corrupt(void)
{
    char path[200], bytes_there[1 << 16], *found;
    size_t len;
    FILE *f;

    snprintf(path, sizeof path, "%s/0000000000000001.tdb", dir);
    f = fopen(path, "r+");
    assert_non_null(f);
    len = fread(bytes_there, 1, sizeof bytes_there, f);
    found = memmem(bytes_there, len, LINE, strlen(LINE));
    assert_non_null(found);
    assert_int_equal(fseek(f, found - bytes_there, SEEK_SET), 0);
    fputc('A', f);
    assert_int_equal(fclose(f), 0);
}

static void flush_and_corrupt(void)
{
    flush();
    mvcc_close(s);
    corrupt();
    open_store();
}

/* Every part of the current value that a put needs is read before anything changes. */
static void corrupt_delta_is_detected_before_writing(void **state)
{
    Etcdserverpb__PutRequest first = ETCDSERVERPB__PUT_REQUEST__INIT, again = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp ops[2] = {ETCDSERVERPB__REQUEST_OP__INIT, ETCDSERVERPB__REQUEST_OP__INIT}, *both[2] = {&ops[0], &ops[1]};
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    struct buf out = {0};

    (void)state;
    assert_int_equal(run(patch_of(7, 7, 0, LINE), NULL), ST_OK);
    flush_and_corrupt();
    first.key = bytes("b");
    again.key = bytes("a");
    ops[0].request_case = ops[1].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    ops[0].request_put = &first;
    ops[1].request_put = &again;
    txn.success = both;
    txn.n_success = 2;
    for (int i = 0; i < 2; i++) {
        again.ignore_value = i;
        again.prev_kv = !i;
        mvcc_begin(s, entry + 1, 1, 1);
        assert_int_equal(kv_apply_txn(s, &header, &txn, &out), ST_CORRUPT);
        assert_false(mvcc_has_changes(s));
        mvcc_cancel(s);
    }
    buf_fini(&out);
}

/* A patch on top of a delta in memory reads nothing, but its response may need the base value from disk. */
static void corrupt_base_is_detected_before_writing(void **state)
{
    Etcdserverpb__PutRequest first = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT, *both[2] = {&op, &ask.op};
    struct buf out = {0};

    (void)state;
    flush();
    assert_int_equal(run(patch_of(7, 7, 0, "x"), NULL), ST_OK);
    corrupt();
    first.key = bytes("b");
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &first;
    patch_of(8, 8, 0, "y");
    ask.put.prev_kv = true;
    ask.txn.success = both;
    ask.txn.n_success = 2;
    mvcc_begin(s, entry + 1, 1, 1);
    assert_int_equal(kv_apply_txn(s, &header, &ask.txn, &out), ST_CORRUPT);
    assert_false(mvcc_has_changes(s));
    mvcc_cancel(s);
    buf_fini(&out);
}

/* One operation contains both a put and a patch field. Older versions execute the put. */
static void other_fields_apply_below_the_cluster_version_of_patches(void **state)
{
    static const uint8_t beside[] = {0x12, 11, 0x12, 6, 0x0a, 1, 'a', 0x12, 1, 'b', 0xc2, 0x3e, 0},
                         rubbish[] = {0x12, 12, 0x12, 6, 0x0a, 1, 'a', 0x12, 1, 'c', 0xc2, 0x3e, 1, 0xff};
    const struct slice both[] = {slice_of(beside, sizeof beside), slice_of(rubbish, sizeof rubbish)};
    struct arena arena;

    (void)state;
    arena_init(&arena);
    header.level = 0;
    for (unsigned i = 0; i < 2; i++) {
        const Etcdserverpb__TxnRequest *t = kv_unpack_txn(&arena, kv_hide_patches(&arena, &etcdserverpb__txn_request__descriptor, both[i]));
        assert_non_null(t);
        assert_int_equal(run(t, NULL), ST_OK);
        check_value(i ? "c" : "b", 2 + i);
        arena_reset(&arena);
    }
    arena_fini(&arena);
}

/* One operation contains a field for multiple pieces, and a put or a patch. The patch applies from its own cluster version on. */
static void other_fields_apply_below_the_cluster_version_of_pieces(void **state)
{
    static const uint8_t beside[] = {0x12, 27,   0x12, 6,    0x0a, 1,    'a', 0x12, 1,    'b', /* a put */
                                     0xc2, 0x3e, 12,   0x0a, 6,    0x0a, 1,   'a',  0x12, 1,
                                     'c',  0x10, 1,    0x20, 1, /* a patch that appends */
                                     0xd2, 0x3e, 1,    0xff};
    const Etcdserverpb__TxnRequest *t;
    struct arena arena;

    (void)state;
    arena_init(&arena);
    header.level = 0;
    t = kv_unpack_txn(&arena, kv_hide_patches(&arena, &etcdserverpb__txn_request__descriptor, slice_of(beside, sizeof beside)));
    assert_non_null(t);
    assert_int_equal(run(t, NULL), ST_OK);
    check_value("b", 2);
    arena_fini(&arena);
}

/* The limit includes the key, which is stored in the same record. */
static void a_value_is_no_longer_than_a_request_may_be(void **state)
{
    struct kv_limits limits = KV_LIMITS;

    (void)state;
    limits.level = LEVEL_0_2;
    assert_int_equal(kv_check_txn(patch_of(REQUEST_BYTES_MAX - 2, 0, 0, "x"), &limits), ST_OK);
    assert_int_equal(kv_check_txn(patch_of(REQUEST_BYTES_MAX - 1, 0, 0, "x"), &limits), ST_REQUEST_TOO_LARGE);
    assert_int_equal(kv_check_txn(patch_of(UINT64_MAX, 0, 0, "x"), &limits), ST_REQUEST_TOO_LARGE);
    assert_int_equal(kv_check_txn(patch_of(REQUEST_BYTES_MAX, 0, 2, "x"), &limits), ST_OK);
}

static void note_use(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    unsigned *uses = arg;

    (void)span;
    (void)lease;
    *uses |= 1u << use;
}

/* A successful patch reveals the length of the value. */
static void patch_needs_read_and_write_permission(void **state)
{
    unsigned uses = 0;

    (void)state;
    kv_txn_spans(patch_of(7, 7, 0, "x"), note_use, &uses);
    assert_int_equal(uses, 1u << KEYS_READ | 1u << KEYS_PUT);
    uses = 0;
    kv_txn_spans(two_pieces(), note_use, &uses);
    assert_int_equal(uses, 1u << KEYS_READ | 1u << KEYS_PUT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(patch_replaces_a_byte_range, set_up, tear_down),
        cmocka_unit_test_setup_teardown(mismatched_patch_changes_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(patch_is_a_no_op_below_its_cluster_version, set_up, tear_down),
        cmocka_unit_test_setup_teardown(corrupt_delta_is_detected_before_writing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(corrupt_base_is_detected_before_writing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(other_fields_apply_below_the_cluster_version_of_patches, set_up, tear_down),
        cmocka_unit_test_setup_teardown(several_pieces_are_one_change_from_their_cluster_version, set_up, tear_down),
        cmocka_unit_test_setup_teardown(pieces_that_do_not_fit_change_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(other_fields_apply_below_the_cluster_version_of_pieces, set_up, tear_down),
        cmocka_unit_test(a_value_is_no_longer_than_a_request_may_be),
        cmocka_unit_test(patch_needs_read_and_write_permission),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
