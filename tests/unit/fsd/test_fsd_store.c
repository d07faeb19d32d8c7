/* SPDX-License-Identifier: Apache-2.0 */
/* Which transactions a mount may send twice, and how it detects a restored store. */
#include "tests/unit/check.h"

#include "fsd/client/restore_check.h"
#include "fskeys/request.h"
#include "proto/arena.h"

static struct slice key(const char *text)
{
    return slice_of_text(text);
}

static bool happens_once(struct buf *txn)
{
    struct arena a;
    Etcdserverpb__TxnRequest *r;
    bool once;

    arena_init(&a);
    r = etcdserverpb__txn_request__unpack(&a.allocator, buf_len(txn), buf_slice(txn).data);
    assert_non_null(r);
    once = txn_happens_once(r);
    arena_fini(&a);
    buf_fini(txn);
    return once;
}

/* Covers an append, a write in place, a rename of a file or directory, and the removal of a specific file. */
static void a_txn_that_changes_its_compared_key_applies_once(void **state)
{
    struct buf txn = {0};

    (void)state;
    txn_if_mod(&txn, key("/f"), 7);
    txn_put(&txn, TXN_THEN, key("/f"), key("new"), LEASE_KEPT);
    assert_true(happens_once(&txn));
    txn_if_mod(&txn, key("/f"), 7);
    txn_put(&txn, TXN_THEN, key("/g"), key("moved"), 0);
    txn_delete(&txn, TXN_THEN, key("/f"), key(""));
    assert_true(happens_once(&txn));
    txn_if_mod(&txn, key("/d/f"), 7);
    txn_put(&txn, TXN_THEN, key("/e/f"), key("moved"), 0);
    txn_delete(&txn, TXN_THEN, key("/d/"), key("/d0"));
    assert_true(happens_once(&txn));
    txn_if_create(&txn, key("/f"), key(""), 5);
    txn_delete(&txn, TXN_THEN, key("/f"), key(""));
    assert_true(happens_once(&txn));
}

/* A delayed duplicate would do harm: it could recreate a lock, restore an old value or delete a new file. */
static void a_repeatable_txn_is_not_resent(void **state)
{
    struct buf txn = {0};

    (void)state;
    txn_if_create(&txn, key("/lock/"), key("/lock0"), 0);
    txn_put(&txn, TXN_THEN, key("/lock/"), key(""), 0);
    assert_false(happens_once(&txn));
    txn_if_mod(&txn, key("/f"), 0);
    txn_put(&txn, TXN_THEN, key("/f"), key("made"), 0);
    assert_false(happens_once(&txn));
    txn_if_create(&txn, key("/f"), key(""), 5);
    txn_put(&txn, TXN_THEN, key("/f"), key("replaced"), LEASE_KEPT);
    assert_false(happens_once(&txn));
    txn_delete(&txn, TXN_THEN, key("/f"), key(""));
    assert_false(happens_once(&txn));
    txn_if_mod(&txn, key("/f"), 7);
    txn_put(&txn, TXN_THEN, key("/g"), key("beside"), 0);
    assert_false(happens_once(&txn));
    txn_if_mod(&txn, key("/f"), 7);
    txn_put(&txn, TXN_ELSE, key("/f"), key("otherwise"), 0);
    assert_false(happens_once(&txn));
    txn_if_all_older(&txn, key("/f"), key("/g"), 7);
    txn_delete(&txn, TXN_THEN, key("/f"), key("/g"));
    assert_false(happens_once(&txn));
}

static Mvccpb__KeyValue kv_of(const char *name, const char *value, int64_t rev)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;

    kv.key = (ProtobufCBinaryData){strlen(name), (uint8_t *)(uintptr_t)name};
    kv.value = (ProtobufCBinaryData){strlen(value), (uint8_t *)(uintptr_t)value};
    kv.mod_revision = rev;
    return kv;
}

/* Checks a response in which the first and the second recorded change have these keys; NULL means absent. */
static bool agrees(const struct restore_check *p, Mvccpb__KeyValue *first, Mvccpb__KeyValue *second)
{
    Etcdserverpb__RangeResponse ranges[2];
    Etcdserverpb__ResponseOp ops[2], *list[2];
    Mvccpb__KeyValue *kvs[2] = {first, second};
    Etcdserverpb__TxnResponse r = ETCDSERVERPB__TXN_RESPONSE__INIT;

    for (int i = 0; i < 2; i++) {
        ranges[i] = (Etcdserverpb__RangeResponse)ETCDSERVERPB__RANGE_RESPONSE__INIT;
        ranges[i].kvs = &kvs[i];
        ranges[i].n_kvs = kvs[i] != NULL;
        ops[i] = (Etcdserverpb__ResponseOp)ETCDSERVERPB__RESPONSE_OP__INIT;
        ops[i].response_case = ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
        ops[i].response_range = &ranges[i];
        list[i] = &ops[i];
    }
    r.n_responses = 2;
    r.responses = list;
    return restore_check_matches(p, &r);
}

static void a_different_value_reveals_a_restore(void **state)
{
    struct restore_check p = {0};
    Mvccpb__KeyValue a = kv_of("/a", "old", 7), b = kv_of("/b", "new", 9), unasked = kv_of("/c", "", 11), other = kv_of("/b", "now", 9);
    Mvccpb__KeyValue nameless = kv_of("", "damaged", 12);

    (void)state;
    assert_true(agrees(&p, NULL, NULL));
    restore_check_record(&p, &b);
    restore_check_record(&p, &a);
    restore_check_record(&p, &unasked);
    restore_check_record(&p, &nameless); /* a key without a name cannot be read back */
    assert_int_equal(p.probes[RESTORE_PROBE_PUT].rev, 9);
    assert_true(slice_equal(buf_slice(&p.keys[RESTORE_PROBE_PUT]), key("/b")));
    assert_true(agrees(&p, &b, NULL));
    assert_false(agrees(&p, NULL, NULL));
    assert_false(agrees(&p, &other, NULL));
    b.mod_revision = 8;
    assert_false(agrees(&p, &b, NULL));
    restore_check_forget(&p);
    assert_true(agrees(&p, NULL, NULL));
    restore_check_fini(&p);
}

static void changes_during_the_check_are_not_compared(void **state)
{
    struct restore_check p = {0};
    Mvccpb__KeyValue a = kv_of("/a", "old", 7), b = kv_of("/b", "new", 9);

    (void)state;
    restore_check_record(&p, &a);
    p.is_frozen = true;
    restore_check_record(&p, &b);
    assert_true(agrees(&p, &a, NULL));
    assert_false(agrees(&p, &b, NULL));
    restore_check_fini(&p);
}

static void a_compacted_change_is_compared_with_the_current_key(void **state)
{
    struct restore_check p = {0};
    Mvccpb__KeyValue put = kv_of("/a", "lost", 9), older = kv_of("/a", "old", 5), newer = kv_of("/a", "new", 12);
    Mvccpb__KeyValue deleted = kv_of("/b", "", 7), back = kv_of("/b", "back", 3), again = kv_of("/b", "again", 11);
    Mvccpb__Event removal = MVCCPB__EVENT__INIT;

    (void)state;
    removal.type = MVCCPB__EVENT__EVENT_TYPE__DELETE;
    removal.kv = &deleted;
    restore_check_record_event(&p, &removal);
    restore_check_record(&p, &put);
    assert_true(restore_check_note_compaction(&p));
    assert_true(agrees(&p, &put, &again));
    assert_false(agrees(&p, &put, &back));
    assert_false(agrees(&p, NULL, NULL)); /* the newer change is still read at its revision */
    assert_true(restore_check_note_compaction(&p));
    assert_true(agrees(&p, NULL, NULL));
    assert_true(agrees(&p, &newer, NULL));
    assert_false(agrees(&p, &older, NULL));
    assert_false(restore_check_note_compaction(&p));
    restore_check_fini(&p);
}

static void a_missing_delta_reveals_a_restore(void **state)
{
    struct restore_check p = {0};
    Mvccpb__KeyValue delta = kv_of("/a", "line", 9), whole = kv_of("/a", "", 9), older = kv_of("/a", "", 8);
    Mvccpb__Part part = MVCCPB__PART__INIT;
    Mvccpb__Event e = MVCCPB__EVENT__INIT;

    (void)state;
    delta.part = &part;
    e.kv = &delta;
    restore_check_record_event(&p, &e);
    assert_true(agrees(&p, &whole, NULL));
    assert_false(agrees(&p, &older, NULL));
    restore_check_fini(&p);
}

static void a_reappearing_key_or_value_reveals_a_restore(void **state)
{
    struct restore_check p = {0};
    Mvccpb__KeyValue a = kv_of("/a", "", 7), full = kv_of("/a", "full", 7), b = kv_of("/b", "", 9), there = kv_of("/b", "there", 3);
    Mvccpb__Event put = MVCCPB__EVENT__INIT, removal = MVCCPB__EVENT__INIT;

    (void)state;
    put.kv = &a;
    removal.type = MVCCPB__EVENT__EVENT_TYPE__DELETE;
    removal.kv = &b;
    restore_check_record_event(&p, &put);
    restore_check_record_event(&p, &removal);
    assert_true(agrees(&p, &a, NULL));
    assert_false(agrees(&p, &full, NULL));
    assert_false(agrees(&p, &a, &there));
    restore_check_fini(&p);
}

static void a_cluster_is_known_by_its_id(void **state)
{
    struct restore_check p = {0};
    Etcdserverpb__ResponseHeader h = ETCDSERVERPB__RESPONSE_HEADER__INIT;

    (void)state;
    assert_true(restore_check_same_cluster(&p, &h)); /* a proxy may omit the ID */
    h.cluster_id = 5;
    assert_true(restore_check_same_cluster(&p, &h));
    h.cluster_id = 6;
    assert_false(restore_check_same_cluster(&p, &h));
    h.cluster_id = 0;
    assert_true(restore_check_same_cluster(&p, &h));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_txn_that_changes_its_compared_key_applies_once),
        cmocka_unit_test(a_repeatable_txn_is_not_resent),
        cmocka_unit_test(a_different_value_reveals_a_restore),
        cmocka_unit_test(changes_during_the_check_are_not_compared),
        cmocka_unit_test(a_compacted_change_is_compared_with_the_current_key),
        cmocka_unit_test(a_missing_delta_reveals_a_restore),
        cmocka_unit_test(a_reappearing_key_or_value_reveals_a_restore),
        cmocka_unit_test(a_cluster_is_known_by_its_id),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
