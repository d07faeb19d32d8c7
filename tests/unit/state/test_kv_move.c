/* SPDX-License-Identifier: Apache-2.0 */
/* Tree moves and exchanges: applied in batches, atomic for readers, and identical on every replica. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <string.h>

#include "proto/attributes.h"
#include "proto/attributes.pb-c.h"
#include "raftd/state/kv/kv_move.h"
#include "raftd/state/kv/kv_range.h"
#include "tests/unit/temp_dir.h"

#define KEYS 600 /* more than one batch */
#define OPTIONS(path) ((struct mvcc_options){.dir = (path), .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true})

static char dir[120], other_dir[120];
static struct mvcc *s;
static struct kv_header header = {.cluster_id = 1, .member_id = 2, .answer_bytes_max = RESPONSE_BYTES_MAX, .slice_keys = 100};
static struct buf out;
static struct arena arena;
static unsigned rests; /* pauses between the batches of the last move */

static int set_up(void **state)
{
    struct mvcc_options o = OPTIONS(dir);
    struct error error = {0};

    (void)state;
    header.level = LEVEL_0_2;
    assert_true(temp_dir_make(dir, sizeof dir, "move"));
    assert_true(temp_dir_make(other_dir, sizeof other_dir, "move"));
    arena_init(&arena);
    return mvcc_open(&o, &s, &error) == ST_OK ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    mvcc_close(s);
    buf_fini(&out);
    arena_fini(&arena);
    temp_dir_remove(dir);
    temp_dir_remove(other_dir);
    return 0;
}

/* ---- writing and reading ---- */

static ProtobufCBinaryData bytes(const char *text)
{
    return (ProtobufCBinaryData){strlen(text), (uint8_t *)(uintptr_t)text};
}

static void begin(struct mvcc *store)
{
    uint64_t index = mvcc_applied_index(store) + 1;

    mvcc_begin(store, index, 1, (int64_t)index * 1000);
}

static void put_in(struct mvcc *store, struct slice key, struct slice value, int64_t lease)
{
    begin(store);
    assert_int_equal(mvcc_put(store, key, value, lease), ST_OK);
    mvcc_end(store);
}

static void put(const char *key, const char *value)
{
    put_in(s, slice_of_text(key), slice_of_text(value), 0);
}

static void fill(struct mvcc *store, const char *directory, unsigned count, const char *value)
{
    char key[64];

    begin(store);
    for (unsigned i = 0; i < count; i++) {
        snprintf(key, sizeof key, "%s/%05u", directory, i);
        assert_int_equal(mvcc_put(store, slice_of_text(key), slice_of_text(value), i), ST_OK);
    }
    mvcc_end(store);
}

static int64_t count_below(struct mvcc *store, const char *directory)
{
    Etcdserverpb__RangeRequest r = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__RangeResponse *answer;
    char key[64], end[64];
    int64_t count;

    snprintf(key, sizeof key, "%s/", directory);
    snprintf(end, sizeof end, "%s0", directory);
    r.key = bytes(key);
    r.range_end = bytes(end);
    r.limit = 1; /* the count still covers all keys */
    buf_clear(&out);
    assert_int_equal(kv_range(store, &header, &r, &out), ST_OK);
    answer = etcdserverpb__range_response__unpack(NULL, buf_len(&out), out.data + out.start);
    count = answer->count;
    assert_int_equal(answer->header->revision, mvcc_revision(store));
    etcdserverpb__range_response__free_unpacked(answer, NULL);
    return count;
}

static void check_value(const char *key, const char *value)
{
    struct mvcc_kv kv;

    assert_int_equal(mvcc_get(s, slice_of_text(key), 0, true, &kv), value ? ST_OK : ST_NOT_FOUND);
    if (value)
        assert_true(slice_equal(kv.value, slice_of_text(value)));
}

/* ---- moving ---- */

typedef void (*rest_fn)(struct mvcc *store);

static enum status move_by(struct mvcc *store, const Raftfs__MoveRequest *r, rest_fn at_rest)
{
    struct kv_move *m = NULL;
    enum status st;

    begin(store);
    buf_clear(&out);
    st = kv_apply_move(store, &header, r, &m, &out);
    for (rests = 0; m; rests++) {
        mvcc_rest(store);
        if (at_rest)
            at_rest(store);
        mvcc_resume(store);
        buf_clear(&out);
        st = kv_apply_move(store, &header, r, &m, &out);
    }
    mvcc_end(store);
    arena_reset(&arena);
    return st;
}

static Raftfs__MoveRequest request(const char *from, const char *to, bool exchange)
{
    Raftfs__MoveRequest r = RAFTFS__MOVE_REQUEST__INIT;

    r.from = bytes(from);
    r.to = bytes(to);
    r.exchange = exchange;
    return r;
}

static enum status move(const char *from, const char *to, bool exchange)
{
    Raftfs__MoveRequest r = request(from, to, exchange);

    return move_by(s, &r, NULL);
}

static void tree_is_renamed_in_one_revision(void **state)
{
    struct mvcc_kv kv;
    mvcc_rev before;

    (void)state;
    put("a", "own");
    put("a/", "");
    put("a/x/y", "deep");
    put("a-b", "beside");
    put("a0", "behind");
    put("b/", "");
    put_in(s, slice_of_text("a/leased"), slice_of_text("v"), 77);
    before = mvcc_revision(s);
    assert_int_equal(move("a", "b", false), ST_OK);
    assert_int_equal(mvcc_revision(s), before + 1);
    check_value("b", "own");
    check_value("b/", "");
    check_value("b/x/y", "deep");
    check_value("a", NULL);
    check_value("a/x/y", NULL);
    check_value("a-b", "beside");
    check_value("a0", "behind");
    assert_int_equal(mvcc_get(s, slice_of_text("b/leased"), 0, true, &kv), ST_OK);
    assert_int_equal(kv.lease, 77);
    assert_int_equal(kv.create_rev, before + 1);
    assert_int_equal(kv.mod_rev, before + 1);
    assert_int_equal(kv.version, 1);
    assert_int_equal(mvcc_get(s, slice_of_text("a/x/y"), before, true, &kv), ST_OK); /* history is preserved */
}

static void trees_and_single_keys_are_exchanged(void **state)
{
    struct mvcc_kv kv;

    (void)state;
    put("a/1", "a1");
    put("a/both", "a");
    put("b/2", "b2");
    put("b/both", "b");
    put("file", "f");
    assert_int_equal(move("a", "b", true), ST_OK);
    check_value("b/1", "a1");
    check_value("a/2", "b2");
    check_value("a/1", NULL);
    check_value("b/both", "a");
    check_value("a/both", "b");
    assert_int_equal(mvcc_get(s, slice_of_text("a/both"), 0, false, &kv), ST_OK);
    assert_int_equal(kv.version, 1); /* a moved key is a new key */
    assert_int_equal(kv.create_rev, mvcc_revision(s));
    assert_int_equal(move("file", "a", true), ST_OK);
    check_value("a", "f");
    check_value("file/2", "b2");
    check_value("file", NULL);
    assert_int_equal(count_below(s, "a"), 0);
}

/* ---- atomicity ---- */

static void see_all_of_a(struct mvcc *store)
{
    struct mvcc_kv kv;

    assert_int_equal(count_below(store, "a"), KEYS);
    assert_int_equal(count_below(store, "b"), 10);
    assert_int_equal(mvcc_get(store, slice_of_text("a/00000"), 0, true, &kv), ST_OK);
    assert_int_equal(mvcc_get(store, slice_of_text("a/00599"), 0, true, &kv), ST_OK);
    assert_int_equal(mvcc_get(store, slice_of_text("b/00100"), 0, true, &kv), ST_NOT_FOUND);
    assert_int_equal(mvcc_get(store, slice_of_text("b/00100"), mvcc_revision(store) + 1, true, &kv), ST_FUTURE_REV);
    assert_false(mvcc_wants_seal(store));
    assert_null(mvcc_seal_begin(store, slice_of(NULL, 0)));
}

static void readers_see_old_state_during_move(void **state)
{
    Raftfs__MoveRequest r = request("a", "b", true);
    uint64_t index;

    (void)state;
    fill(s, "a", KEYS, "v");
    fill(s, "b", 10, "w");
    index = mvcc_applied_index(s);
    assert_int_equal(move_by(s, &r, see_all_of_a), ST_OK);
    assert_true(rests > 5);
    assert_int_equal(mvcc_applied_index(s), index + 1);
    assert_int_equal(count_below(s, "a"), 10);
    assert_int_equal(count_below(s, "b"), KEYS);
}

/* ---- replicas ---- */

static void flush(struct mvcc *store)
{
    struct mvcc_seal *flush = mvcc_seal_begin(store, slice_of_text("state"));
    struct error error = {0};
    uint64_t index, term;

    assert_non_null(flush);
    assert_int_equal(mvcc_seal_write(flush, &error), ST_OK);
    assert_int_equal(mvcc_seal_end(store, flush, &index, &term, &error), ST_OK);
}

static void write_trees(struct mvcc *store)
{
    fill(store, "a", KEYS, "some value");
    fill(store, "b", KEYS / 2, "another value");
}

/* One replica stops twice in the middle of the move and replays the entry from its log. */
static void interrupted_replica_converges(void **state)
{
    Raftfs__MoveRequest r = request("a", "b", true);
    struct mvcc_options o = OPTIONS(other_dir);
    uint32_t hash, other_hash;
    struct error error = {0};
    struct mvcc *other;

    (void)state;
    write_trees(s);
    assert_int_equal(move_by(s, &r, NULL), ST_OK);
    assert_int_equal(mvcc_open(&o, &other, &error), ST_OK);
    write_trees(other);
    flush(other);
    for (unsigned stop = 3; stop <= rests; stop += 5) {
        struct kv_move *m = NULL;
        begin(other);
        for (unsigned i = 0; i < stop; i++) {
            assert_int_equal(kv_apply_move(other, &header, &r, &m, NULL), ST_OK);
            assert_non_null(m);
            mvcc_rest(other);
            if (i + 1 < stop)
                mvcc_resume(other);
        }
        kv_move_free(m);
        mvcc_close(other);
        assert_int_equal(mvcc_open(&o, &other, &error), ST_OK);
    }
    assert_int_equal(move_by(other, &r, NULL), ST_OK);
    assert_int_equal(mvcc_hash(s, 0, &hash), ST_OK);
    assert_int_equal(mvcc_hash(other, 0, &other_hash), ST_OK);
    assert_int_equal(hash, other_hash);
    flush(other); /* a revision of this size survives a flush */
    mvcc_close(other);
    assert_int_equal(mvcc_open(&o, &other, &error), ST_OK);
    assert_int_equal(mvcc_hash(other, 0, &other_hash), ST_OK);
    assert_int_equal(hash, other_hash);
    assert_int_equal(count_below(other, "a"), KEYS / 2);
    mvcc_close(other);
}

/* Flips one bit of the given text in the first segment. */
static void damage(const char *text)
{
    static uint8_t bytes[4 << 20];
    char path[200];
    uint8_t *at;
    size_t len;
    FILE *file;

    snprintf(path, sizeof path, "%s/0000000000000001.tdb", dir);
    file = fopen(path, "r+b");
    assert_non_null(file);
    len = fread(bytes, 1, sizeof bytes, file);
    at = memmem(bytes, len, text, strlen(text));
    assert_non_null(at);
    assert_int_equal(fseek(file, at - bytes, SEEK_SET), 0);
    assert_int_equal(fputc(*at ^ 1, file), *at ^ 1);
    assert_int_equal(fclose(file), 0);
}

/* A replica that cannot read the whole tree changes nothing, because its result would differ from that of the others. */
static void unreadable_tree_is_not_moved(void **state)
{
    Raftfs__MoveRequest r = request("a", "b", false);
    struct kv_move *m = NULL;
    enum status st = ST_OK;
    mvcc_rev before;

    (void)state;
    fill(s, "a", KEYS, "v");
    put("a/last", "damaged soon");
    flush(s);
    damage("damaged soon");
    assert_int_equal(kv_foresee_move(s, &r), ST_CORRUPT);
    before = mvcc_revision(s);
    begin(s);
    for (bool more = true; more; more = m) {
        st = kv_apply_move(s, &header, &r, &m, &out);
        if (m) {
            mvcc_rest(s);
            mvcc_resume(s);
        }
    }
    assert_int_equal(st, ST_CORRUPT);
    assert_false(mvcc_has_changes(s));
    mvcc_cancel(s);
    assert_int_equal(mvcc_revision(s), before);
    assert_int_equal(count_below(s, "a"), KEYS + 1);
    assert_int_equal(count_below(s, "b"), 0);
    put("a/more", "v"); /* the store is still usable */
}

/* ---- the accompanying transaction ---- */

static void nothing_is_moved_unless_the_compares_hold(void **state)
{
    Raftfs__MoveRequest r = request("a", "b", false);
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT, *compares[] = {&compare};
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT, *ops[] = {&op};
    Etcdserverpb__PutRequest marker = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__TxnResponse *answer;
    mvcc_rev before;

    (void)state;
    put("dir/a/1", "v");
    r.from = bytes("dir/a");
    compare.key = bytes("b/");
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE; /* the key does not exist */
    marker.key = bytes("dir/");
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &marker;
    txn.n_compare = txn.n_success = 1;
    txn.compare = compares;
    txn.success = ops;
    r.txn = &txn;
    put("b/", "");
    before = mvcc_revision(s);
    assert_int_equal(move_by(s, &r, NULL), ST_OK);
    assert_int_equal(mvcc_revision(s), before);
    check_value("dir/a/1", "v");
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL;
    assert_int_equal(move_by(s, &r, NULL), ST_OK);
    answer = etcdserverpb__txn_response__unpack(NULL, buf_len(&out), out.data + out.start);
    assert_true(answer->succeeded);
    assert_int_equal(answer->n_responses, 1);
    assert_int_equal(answer->header->revision, before + 1);
    etcdserverpb__txn_response__free_unpacked(answer, NULL);
    check_value("dir/", "");
    check_value("b/1", "v");
    assert_int_equal(mvcc_revision(s), before + 1);
}

static void invalid_names_are_rejected(void **state)
{
    static const char *const pairs[][2] = {{"", "b"}, {"a", ""}, {"a", "a"}, {"a", "a/b"}, {"a/b", "a"}, {"a/", "b"}, {"a", "b/"}};

    (void)state;
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        Raftfs__MoveRequest r = request(pairs[i][0], pairs[i][1], false);
        assert_int_equal(kv_check_move(&r, &KV_LIMITS), ST_BAD_ARGUMENT);
    }
    assert_int_equal(kv_check_move(&(Raftfs__MoveRequest){0}, &KV_LIMITS), ST_BAD_ARGUMENT);
    assert_int_equal(move("a", "ab", false), ST_OK); /* siblings, and neither exists */
}

/* ---- attributes ---- */

static bool is_directory(const char *name)
{
    return name[strlen(name) - 1] == '/';
}

static void put_attributes(const char *file, mvcc_rev create_rev, mvcc_rev mtime_rev)
{
    Raftfs__Attributes a = RAFTFS__ATTRIBUTES__INIT;
    Raftfs__Time mtime = RAFTFS__TIME__INIT;
    struct buf key = {0};
    uint8_t message[100];

    a.create_rev = create_rev;
    a.mode = 0100600;
    a.mtime = &mtime;
    a.mtime_rev = mtime_rev;
    mtime.is_commit = true;
    attributes_key(is_directory(file), slice_of_text(file), &key);
    put_in(s, buf_slice(&key), slice_of(message, raftfs__attributes__pack(&a, message)), 0);
    buf_fini(&key);
}

/* Returns the attributes, or NULL. */
static Raftfs__Attributes *attributes_of(const char *file)
{
    struct buf key = {0};
    struct mvcc_kv kv;
    enum status st;

    attributes_key(is_directory(file), slice_of_text(file), &key);
    st = mvcc_get(s, buf_slice(&key), 0, true, &kv);
    buf_fini(&key);
    return st == ST_OK ? raftfs__attributes__unpack(&arena.allocator, kv.value.len, kv.value.data) : NULL;
}

static void attributes_go_with_their_files(void **state)
{
    const Raftfs__Attributes *a;
    mvcc_rev created;

    (void)state;
    put("a/f", "v");
    created = mvcc_revision(s);
    put_attributes("a/f", created, created);
    put("a/written", "v");
    put_attributes("a/written", mvcc_revision(s), mvcc_revision(s));
    put("a/written", "w"); /* written after its mtime was set */
    put("a/anew", "v");
    put_attributes("a/anew", 1, 1); /* stale: from an earlier file of that name */
    assert_int_equal(move("a", "b", false), ST_OK);
    a = attributes_of("b/f");
    assert_non_null(a);
    assert_int_equal(a->create_rev, 0); /* created in this same revision */
    assert_int_equal(a->mtime_rev, 0);
    assert_int_equal(a->mode, 0100600);
    assert_false(a->mtime->is_commit);
    assert_int_equal(a->mtime->nanoseconds, 2000); /* the second entry */
    a = attributes_of("b/written");
    assert_non_null(a);
    assert_null(a->mtime);
    assert_null(attributes_of("b/anew"));
    assert_null(attributes_of("a/f"));
    assert_null(attributes_of("a/anew"));
}

static void put_stamp(const char *prefix)
{
    struct buf key = {0};

    attributes_stamp_key(slice_of_text(prefix), &key);
    put_in(s, buf_slice(&key), slice_of(NULL, 0), 0);
    buf_fini(&key);
}

static mvcc_rev stamp_of(const char *prefix)
{
    mvcc_rev created, rev = 0;
    struct buf key = {0};

    attributes_stamp_key(slice_of_text(prefix), &key);
    mvcc_revisions(s, buf_slice(&key), &created, &rev);
    buf_fini(&key);
    return rev;
}

static void directory_keeps_explicit_mtime(void **state)
{
    static const char *const all[] = {"a/", "a/changed/", "a/set/"};

    (void)state;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        mvcc_rev created;
        put(all[i], "");
        created = mvcc_revision(s);
        if (i != 1)
            put_stamp(all[i]);
        put_attributes(all[i], created, 0);
        if (i == 1)
            put_stamp(all[i]);
    }
    assert_int_equal(move("a", "b", false), ST_OK);
    assert_non_null(attributes_of("b/")->mtime);
    assert_null(attributes_of("b/changed/")->mtime);
    assert_non_null(attributes_of("b/set/")->mtime);
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        assert_int_equal(stamp_of(all[i]), 0);
    assert_int_equal(stamp_of("b/"), mvcc_revision(s));
    assert_int_equal(stamp_of("b/changed/"), mvcc_revision(s));
}

/* ---- names with a leading NUL ---- */

#define NUL_X ((ProtobufCBinaryData){4, (uint8_t *)(uintptr_t) "d/\0x"})

static void put_directory(const char *prefix)
{
    put(prefix, "");
    put_attributes(prefix, mvcc_revision(s), 0);
    put_stamp(prefix);
}

static enum status move_bytes(ProtobufCBinaryData from, ProtobufCBinaryData to)
{
    Raftfs__MoveRequest r = RAFTFS__MOVE_REQUEST__INIT;

    r.from = from;
    r.to = to;
    return move_by(s, &r, NULL);
}

static void a_directory_moves_to_its_name_after_a_nul_and_back(void **state)
{
    (void)state;
    header.level = LEVEL_0_6;
    put_directory("d/x/");
    put_directory("d/x/\1/");
    assert_int_equal(move_bytes(bytes("d/x"), NUL_X), ST_OK);
    assert_null(attributes_of("d/x/"));
    assert_int_equal(move_bytes(NUL_X, bytes("d/x")), ST_OK);
    assert_int_equal(attributes_of("d/x/")->mode, 0100600);
    assert_int_equal(attributes_of("d/x/\1/")->mode, 0100600);
    assert_int_equal(stamp_of("d/x/"), mvcc_revision(s));
}

static void a_move_leaves_the_name_without_the_nul_alone(void **state)
{
    mvcc_rev stamped;

    (void)state;
    header.level = LEVEL_0_6;
    put_directory("d/x/");
    stamped = stamp_of("d/x/");
    put_directory("d/y/");
    assert_int_equal(move_bytes(bytes("d/y"), NUL_X), ST_OK);
    assert_int_equal(move_bytes(NUL_X, bytes("d/z")), ST_OK);
    assert_non_null(attributes_of("d/x/"));
    assert_int_equal(stamp_of("d/x/"), stamped);
}

static void an_old_entry_replays_as_it_did_unless_it_aborted(void **state)
{
    mvcc_rev before;

    (void)state;
    header.level = LEVEL_0_5;
    put_directory("d/x/");
    put_directory("d/y/");
    before = mvcc_revision(s);
    assert_int_equal(move_bytes(bytes("d/x"), NUL_X), ST_MOVE_OVERLAPS);
    assert_int_equal(move_bytes(NUL_X, bytes("d/x")), ST_MOVE_OVERLAPS);
    assert_int_equal(mvcc_revision(s), before);
    assert_int_equal(move_bytes(bytes("d/y"), NUL_X), ST_OK);
    assert_null(attributes_of("d/x/")); /* as on a member of release 0.5.0 */
    assert_int_equal(move_bytes(bytes("d/x"), NUL_X), ST_OK);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(tree_is_renamed_in_one_revision, set_up, tear_down),
        cmocka_unit_test_setup_teardown(trees_and_single_keys_are_exchanged, set_up, tear_down),
        cmocka_unit_test_setup_teardown(readers_see_old_state_during_move, set_up, tear_down),
        cmocka_unit_test_setup_teardown(interrupted_replica_converges, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unreadable_tree_is_not_moved, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nothing_is_moved_unless_the_compares_hold, set_up, tear_down),
        cmocka_unit_test_setup_teardown(invalid_names_are_rejected, set_up, tear_down),
        cmocka_unit_test_setup_teardown(attributes_go_with_their_files, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_directory_moves_to_its_name_after_a_nul_and_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_leaves_the_name_without_the_nul_alone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_old_entry_replays_as_it_did_unless_it_aborted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(directory_keeps_explicit_mtime, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
