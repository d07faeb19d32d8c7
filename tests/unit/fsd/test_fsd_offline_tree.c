/* SPDX-License-Identifier: Apache-2.0 */
/* The offline cache's tree: the reads that it serves, and that its file restores the same tree despite concurrent changes. */
#include <stdio.h>
#include <string.h>

#include "common/patch.h"
#include "common/rng.h"
#include "fsd/offline/offline_tree.h"
#include "fskeys/request.h"
#include "tests/unit/check.h"

#define NAMES 40
#define ROUNDS 400
#define REV 1000000

/* The reference model: the value of each name; empty if it is absent. */
struct model {
    char values[NAMES][8];
    int64_t rev;
};

static void name_of(unsigned n, char *ret_name)
{
    snprintf(ret_name, 8, "/%c/%02u", "abc"[n % 3], n);
}

static void change(struct offline_tree *t, struct model *m, struct rng *r, struct buf *file)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    unsigned n = (unsigned)rng_below(r, NAMES);
    bool gone = rng_below(r, 3) == 0;
    char name[8];

    name_of(n, name);
    snprintf(m->values[n], sizeof m->values[n], "%s", "");
    if (!gone)
        snprintf(m->values[n], sizeof m->values[n], "%u", 1 + (unsigned)rng_below(r, 1000));
    kv.key = (ProtobufCBinaryData){.data = (uint8_t *)name, .len = strlen(name)};
    kv.value = (ProtobufCBinaryData){.data = (uint8_t *)m->values[n], .len = strlen(m->values[n])};
    kv.mod_revision = ++m->rev;
    offline_tree_apply(t, &kv, gone);
    if (file)
        offline_encode_change(&kv, gone, file);
}

static Etcdserverpb__RangeResponse *read_range(struct offline_tree *t, const struct range_args *a)
{
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    struct buf request = {0}, answer = {0};
    Etcdserverpb__RangeResponse *r;

    header.revision = REV;
    request_range(&request, a);
    assert_true(offline_tree_serve(t, PATH_RANGE, buf_slice(&request), &header, &answer));
    r = etcdserverpb__range_response__unpack(NULL, buf_len(&answer), buf_slice(&answer).data);
    assert_non_null(r);
    assert_int_equal(r->header->revision, REV);
    buf_fini(&request);
    buf_fini(&answer);
    return r;
}

static bool is_at(const Mvccpb__KeyValue *kv, const char *name, const char *value)
{
    return slice_equal(slice_of(kv->key.data, kv->key.len), slice_of_text(name)) &&
           slice_equal(slice_of(kv->value.data, kv->value.len), slice_of_text(value)) && kv->value_size == strlen(value);
}

/* Compares a range read of a directory, and a read of each single key, with the model. */
static void compare(struct offline_tree *t, const struct model *m)
{
    for (unsigned directory = 0; directory < 3; directory++) {
        char from[] = "/a/", end[] = "/a0", name[8];
        struct range_args a = {.serializable = true};
        Etcdserverpb__RangeResponse *r;
        size_t at = 0;
        from[1] = end[1] = "abc"[directory];
        a.key = slice_of_text(from);
        a.end = slice_of_text(end);
        r = read_range(t, &a);
        for (unsigned n = directory; n < NAMES; n += 3) {
            name_of(n, name);
            if (*m->values[n])
                assert_true(at < r->n_kvs && is_at(r->kvs[at++], name, m->values[n]));
        }
        assert_true(at == r->n_kvs && r->count == (int64_t)at && !r->more);
        etcdserverpb__range_response__free_unpacked(r, NULL);
    }
}

static void reads_match_the_model(void **state)
{
    struct offline_tree t = {0};
    struct model m = {.rev = 1};
    struct rng r;

    (void)state;
    r = (struct rng){1};
    for (int n = 0; n < ROUNDS; n++) {
        change(&t, &m, &r, NULL);
        if (n % 7 == 0)
            offline_tree_drop_tombstones(&t);
        compare(&t, &m);
    }
    offline_tree_fini(&t);
}

static void a_limited_range_sets_more(void **state)
{
    struct range_args a = {.key = slice_of_text("/"), .end = slice_of_text("0"), .limit = 2, .keys_only = true, .serializable = true};
    struct offline_tree t = {0};
    struct model m = {.rev = 1};
    Etcdserverpb__RangeResponse *r;
    struct rng rng;

    (void)state;
    rng = (struct rng){2};
    for (int n = 0; n < ROUNDS; n++)
        change(&t, &m, &rng, NULL);
    r = read_range(&t, &a);
    assert_true(r->n_kvs == 2 && r->more && r->count > 2 && !r->kvs[0]->value.len && r->kvs[0]->value_size);
    etcdserverpb__range_response__free_unpacked(r, NULL);
    a.count_only = true;
    r = read_range(&t, &a);
    assert_true(!r->n_kvs && !r->more && r->count > 2);
    etcdserverpb__range_response__free_unpacked(r, NULL);
    offline_tree_fini(&t);
}

static void other_requests_are_not_served(void **state)
{
    struct range_args now = {.key = slice_of_text("/a")}, before = {.key = slice_of_text("/a"), .rev = 5, .serializable = true};
    struct range_args plain = {.key = slice_of_text("/a"), .serializable = true};
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    struct buf request = {0}, answer = {0};
    struct offline_tree t = {0};

    (void)state;
    header.revision = REV;
    request_range(&request, &now);
    assert_false(offline_tree_serve(&t, PATH_RANGE, buf_slice(&request), &header, &answer));
    buf_clear(&request);
    request_range(&request, &before);
    assert_false(offline_tree_serve(&t, PATH_RANGE, buf_slice(&request), &header, &answer));
    buf_clear(&request);
    txn_range(&request, TXN_THEN, &plain);
    assert_true(offline_tree_serve(&t, PATH_TXN, buf_slice(&request), &header, &answer));
    txn_put(&request, TXN_THEN, slice_of_text("/a"), slice_of_text("1"), 0);
    assert_false(offline_tree_serve(&t, PATH_TXN, buf_slice(&request), &header, &answer));
    assert_false(offline_tree_serve(&t, PATH_STATUS, slice_of(NULL, 0), &header, &answer));
    buf_fini(&request);
    buf_fini(&answer);
    offline_tree_fini(&t);
}

static void apply_txn(struct offline_tree *t, const Etcdserverpb__TxnRequest *txn, int64_t rev)
{
    struct directory_ranges watched = directory_ranges_of(slice_of_text("/"));

    offline_tree_apply_txn(t, &watched, txn, rev);
    directory_ranges_fini(&watched);
}

/* The mount's transaction is visible at once; the watch event of the same revision overrides it. */
static void own_writes_are_visible_before_their_events(void **state)
{
    struct range_args all = {.key = slice_of_text("/"), .end = slice_of_text("0"), .serializable = true};
    Etcdserverpb__TxnRequest *txn;
    Etcdserverpb__RangeResponse *r;
    struct buf request = {0};
    struct offline_tree t = {0};
    struct model m = {.rev = 1};
    struct rng rng = (struct rng){5};
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    uint8_t name[] = "/new", value[] = "1";

    (void)state;
    for (int n = 0; n < 50; n++)
        change(&t, &m, &rng, NULL);
    txn_delete(&request, TXN_THEN, slice_of_text("/"), slice_of_text("0"));
    txn_put(&request, TXN_THEN, slice_of_text("/new"), slice_of_text("1"), 7);
    txn = etcdserverpb__txn_request__unpack(NULL, buf_len(&request), buf_slice(&request).data);
    apply_txn(&t, txn, m.rev + 1);
    r = read_range(&t, &all);
    assert_true(r->n_kvs == 1 && is_at(r->kvs[0], "/new", "1") && r->kvs[0]->lease == 7 && r->kvs[0]->mod_revision == m.rev + 1);
    etcdserverpb__range_response__free_unpacked(r, NULL);
    kv.key = (ProtobufCBinaryData){.data = name, .len = 4};
    kv.value = (ProtobufCBinaryData){.data = value, .len = 1};
    kv.mod_revision = m.rev + 1;
    kv.mod_time = 99;
    offline_tree_apply(&t, &kv, false);
    r = read_range(&t, &all);
    assert_true(r->n_kvs == 1 && r->kvs[0]->mod_time == 99);
    etcdserverpb__range_response__free_unpacked(r, NULL);
    etcdserverpb__txn_request__free_unpacked(txn, NULL);
    buf_fini(&request);
    offline_tree_fini(&t);
}

/* Changes are appended while the rest is written, a few keys at a time. */
static void the_file_restores_the_tree(void **state)
{
    struct slice prefix = slice_of_text("/");
    struct offline_tree t = {0}, again = {0};
    struct model m = {.rev = 1};
    struct offline_key *next;
    struct buf file = {0};
    struct rng r;

    (void)state;
    r = (struct rng){3};
    for (int round = 0; round < ROUNDS / 10; round++) {
        buf_clear(&file);
        offline_encode_header(prefix, &file);
        for (next = t.keys; next; change(&t, &m, &r, &file))
            offline_encode_keys(&next, 1 + rng_below(&r, 200), &file);
        offline_tree_drop_tombstones(&t);
        for (int n = 0; n < 5; n++)
            change(&t, &m, &r, &file);
        offline_encode_position(&(struct offline_tree){.watch_rev = m.rev + 1, .cluster_id = UINT64_MAX}, OFFLINE_MARK_NONE, &file);
        assert_int_equal(offline_tree_load(&again, buf_slice(&file), prefix), ST_OK);
        compare(&again, &m);
        assert_int_equal(again.rev, m.rev);
        assert_int_equal(again.watch_rev, m.rev + 1);
        assert_int_equal(again.cluster_id, UINT64_MAX);
        offline_tree_fini(&again);
    }
    file.data[file.start + 7] = '1'; /* the format without deltas */
    assert_int_equal(offline_tree_load(&again, buf_slice(&file), prefix), ST_OK);
    compare(&again, &m);
    offline_tree_fini(&again);
    assert_int_equal(offline_tree_load(&again, buf_slice(&file), slice_of_text("/app/")), ST_BAD_ARGUMENT);
    assert_int_equal(offline_tree_load(&again, slice_of_text("RFTKEPT0"), prefix), ST_CORRUPT);
    buf_fini(&file);
    offline_tree_fini(&t);
}

/* Checks that the file loads as the state of that commit, whose number is its time. Commit 0 stands for none. */
static void assert_loads_commit(struct slice file, struct model *states, int number)
{
    struct offline_tree t = {0};

    assert_int_equal(offline_tree_load(&t, file, slice_of_text("/")), number ? ST_OK : ST_CORRUPT);
    assert_int_equal(t.fresh_ns, number);
    if (number)
        compare(&t, &states[number]);
    offline_tree_fini(&t);
}

static void a_file_loads_up_to_the_last_commit_before_the_corruption(void **state)
{
    enum { COMMITS = 4, CHANGES = 5 };
    struct offline_tree t = {0};
    struct model m = {.rev = 1}, states[COMMITS + 1];
    size_t ends[COMMITS + 1];
    struct buf file = {0};
    struct rng r = {4};

    (void)state;
    offline_encode_header(slice_of_text("/"), &file);
    ends[0] = buf_len(&file) + 1;
    offline_encode_position(&t, OFFLINE_MARK_BEGIN, &file);
    for (int number = 1; number <= COMMITS; number++) {
        for (int n = 0; n < CHANGES; n++)
            change(&t, &m, &r, &file);
        t.fresh_ns = number;
        offline_encode_position(&t, OFFLINE_MARK_COMMIT, &file);
        states[number] = m;
        ends[number] = buf_len(&file);
    }
    assert_loads_commit(buf_slice(&file), states, COMMITS);
    for (int number = 0; number < COMMITS; number++)
        for (size_t at = ends[number]; at < ends[number + 1]; at++) {
            assert_loads_commit(slice_of(file.data, at), states, number);
            file.data[at] ^= 1;
            assert_loads_commit(buf_slice(&file), states, number);
            file.data[at] ^= 1;
        }
    buf_fini(&file);
    offline_tree_fini(&t);
}

/* ---- deltas ---- */

#define LONG_NAMES 5
#define PIECE 20

/* Two trees with the same keys. The first receives whole values, the second deltas wherever a base value exists. */
struct twins {
    struct offline_tree whole, parts;
    struct buf values[LONG_NAMES];
    int64_t revs[LONG_NAMES], rev; /* 0: absent */
    struct buf frames;             /* the events that the second tree received */
};

static struct patch some_change(struct rng *r, size_t len, const uint8_t *bytes)
{
    struct patch p = {.offset = rng_below(r, len + 1), .bytes = slice_of(bytes, rng_below(r, PIECE + 1))};

    p.replaced = rng_below(r, len - p.offset < PIECE ? len - p.offset + 1 : PIECE);
    if (p.offset % 2)
        p.overwrites = slice_of("\0\0\0\0\1\0\0\0x", 9);
    return p;
}

static void change_twins(struct twins *t, struct rng *r)
{
    uint8_t bytes[PIECE], name[] = "/0";
    unsigned n = (unsigned)rng_below(r, LONG_NAMES);
    bool gone = t->revs[n] && rng_below(r, 10) == 0;
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    Mvccpb__Part part = MVCCPB__PART__INIT;
    struct patch patch;

    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)rng_below(r, 256);
    patch = some_change(r, buf_len(&t->values[n]), bytes);
    patch_apply(&patch, &t->values[n], 0);
    if (gone)
        buf_clear(&t->values[n]);
    name[1] = (uint8_t)('0' + n);
    kv.key = (ProtobufCBinaryData){.data = name, .len = 2};
    kv.value = (ProtobufCBinaryData){.data = t->values[n].data, .len = buf_len(&t->values[n])};
    kv.mod_revision = ++t->rev;
    assert_true(offline_tree_apply(&t->whole, &kv, gone));
    if (t->revs[n] && !gone) {
        part.of = t->revs[n];
        part.offset = patch.offset;
        part.replaced = patch.replaced;
        part.overwrites = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)patch.overwrites.data, .len = patch.overwrites.len};
        kv.part = &part;
        kv.value = (ProtobufCBinaryData){.data = bytes, .len = patch.bytes.len};
    }
    assert_true(offline_tree_apply(&t->parts, &kv, gone));
    offline_encode_change(&kv, gone, &t->frames);
    t->revs[n] = gone ? 0 : t->rev;
}

static void end_twins(struct twins *t)
{
    offline_tree_fini(&t->whole);
    offline_tree_fini(&t->parts);
    for (unsigned n = 0; n < LONG_NAMES; n++)
        buf_fini(&t->values[n]);
    buf_fini(&t->frames);
}

static void assert_same(struct offline_tree *a, struct offline_tree *b)
{
    struct range_args all = {.key = slice_of_text("/"), .end = slice_of_text("0"), .serializable = true};
    Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
    struct buf request = {0}, answers[2] = {0};

    request_range(&request, &all);
    assert_true(offline_tree_serve(a, PATH_RANGE, buf_slice(&request), &header, &answers[0]));
    assert_true(offline_tree_serve(b, PATH_RANGE, buf_slice(&request), &header, &answers[1]));
    assert_true(slice_equal(buf_slice(&answers[0]), buf_slice(&answers[1])));
    buf_fini(&request);
    buf_fini(&answers[0]);
    buf_fini(&answers[1]);
}

static void deltas_rebuild_the_value(void **state)
{
    struct offline_tree again = {0};
    struct buf file = {0};
    struct twins t = {0};
    struct rng r = (struct rng){6};

    (void)state;
    for (int n = 0; n < ROUNDS; n++) {
        change_twins(&t, &r);
        assert_same(&t.whole, &t.parts);
        assert_true(t.whole.bytes == t.parts.bytes && t.whole.rev == t.parts.rev);
    }
    offline_encode_header(slice_of_text("/"), &file);
    buf_append_slice(&file, buf_slice(&t.frames));
    assert_int_equal(offline_tree_load(&again, buf_slice(&file), slice_of_text("/")), ST_OK);
    assert_same(&t.whole, &again);
    offline_tree_fini(&again);
    buf_fini(&file);
    end_twins(&t);
}

/* While the tree is being downloaded, a delta may arrive before its base value. */
static void a_delta_may_precede_its_base(void **state)
{
    struct rng r = (struct rng){7};

    (void)state;
    for (int round = 0; round < ROUNDS / 4; round++) {
        struct buf copied = {0}, untaken = {0}, left = {0};
        struct offline_tree again = {0};
        struct offline_key *next;
        struct twins t = {0};
        for (int n = 0; n < 30; n++)
            change_twins(&t, &r);
        buf_clear(&t.frames);
        for (uint64_t n = rng_below(&r, 10); n; n--)
            change_twins(&t, &r);
        for (next = t.whole.keys; next;)
            offline_encode_keys(&next, 100, &copied);
        for (int n = 0; n < 30; n++)
            change_twins(&t, &r);
        assert_true(offline_tree_apply_frames(&again, buf_slice(&t.frames), &untaken));
        assert_true(offline_tree_apply_frames(&again, buf_slice(&copied), NULL));
        assert_true(offline_tree_apply_frames(&again, buf_slice(&untaken), &left));
        assert_int_equal(buf_len(&left), 0);
        assert_same(&t.whole, &again);
        offline_tree_fini(&again);
        buf_fini(&copied);
        buf_fini(&untaken);
        end_twins(&t);
    }
}

static void a_mismatched_delta_changes_nothing(void **state)
{
    uint8_t name[] = "/a", value[] = "value";
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    Mvccpb__Part part = MVCCPB__PART__INIT;
    struct offline_tree t = {0};

    (void)state;
    kv.key = (ProtobufCBinaryData){.data = name, .len = 2};
    kv.value = (ProtobufCBinaryData){.data = value, .len = 5};
    kv.mod_revision = 7;
    kv.part = &part;
    part.of = 6;
    assert_false(offline_tree_apply(&t, &kv, false)); /* no base value */
    kv.part = NULL;
    kv.mod_revision = 5;
    assert_true(offline_tree_apply(&t, &kv, false));
    kv.part = &part;
    kv.mod_revision = 7;
    assert_false(offline_tree_apply(&t, &kv, false)); /* based on revision 6 */
    part.of = 5;
    part.offset = 6;
    assert_false(offline_tree_apply(&t, &kv, false)); /* reaches past the end of the value */
    part.offset = 5;
    part.replaced = UINT64_MAX;
    assert_false(offline_tree_apply(&t, &kv, false));
    assert_true(t.rev == 5 && t.bytes == 7);
    part.replaced = 0;
    part.overwrites = kv.value;
    assert_false(offline_tree_apply(&t, &kv, false)); /* invalid extents */
    part.overwrites.len = 0;
    assert_true(offline_tree_apply(&t, &kv, false));
    assert_true(t.rev == 7 && t.bytes == 12);
    assert_true(offline_tree_apply(&t, &kv, false)); /* outdated, so ignored */
    assert_int_equal(t.bytes, 12);
    offline_tree_fini(&t);
}

/* The value is already there; the event adds its commit time. */
static void an_own_delta_is_not_applied_twice(void **state)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;
    Mvccpb__Part part = MVCCPB__PART__INIT;
    Etcdserverpb__RangeResponse *r;
    Etcdserverpb__TxnRequest *txn;
    struct range_args a = {.key = slice_of_text("/a"), .serializable = true};
    struct buf request = {0};
    struct offline_tree t = {0};
    uint8_t name[] = "/a";

    (void)state;
    txn_put(&request, TXN_THEN, a.key, slice_of_text("value"), 0);
    txn = etcdserverpb__txn_request__unpack(NULL, buf_len(&request), buf_slice(&request).data);
    apply_txn(&t, txn, 7);
    kv.key = (ProtobufCBinaryData){.data = name, .len = 2};
    kv.mod_revision = 7;
    kv.mod_time = 99;
    kv.part = &part;
    part.of = 6;
    assert_true(offline_tree_apply(&t, &kv, false));
    r = read_range(&t, &a);
    assert_true(r->n_kvs == 1 && is_at(r->kvs[0], "/a", "value") && r->kvs[0]->mod_time == 99);
    etcdserverpb__range_response__free_unpacked(r, NULL);
    etcdserverpb__txn_request__free_unpacked(txn, NULL);
    buf_fini(&request);
    offline_tree_fini(&t);
}

static void files_of_earlier_versions_are_read(void **state)
{
    struct buf file = {0};

    (void)state;
    offline_encode_header(slice_of_text("/"), &file);
    for (int version = '1'; version <= '4'; version++) {
        struct offline_tree t = {0};
        file.data[7] = (uint8_t)version;
        assert_int_equal(offline_tree_load(&t, buf_slice(&file), slice_of_text("/")), version < '4' ? ST_OK : ST_CORRUPT);
        offline_tree_fini(&t);
    }
    buf_fini(&file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_match_the_model),
        cmocka_unit_test(a_limited_range_sets_more),
        cmocka_unit_test(other_requests_are_not_served),
        cmocka_unit_test(own_writes_are_visible_before_their_events),
        cmocka_unit_test(the_file_restores_the_tree),
        cmocka_unit_test(a_file_loads_up_to_the_last_commit_before_the_corruption),
        cmocka_unit_test(deltas_rebuild_the_value),
        cmocka_unit_test(a_delta_may_precede_its_base),
        cmocka_unit_test(a_mismatched_delta_changes_nothing),
        cmocka_unit_test(an_own_delta_is_not_applied_twice),
        cmocka_unit_test(files_of_earlier_versions_are_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
