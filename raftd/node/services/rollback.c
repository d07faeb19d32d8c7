/* SPDX-License-Identifier: Apache-2.0 */
/* Finds expired pending keys and proposes their transactions. */
#include "raftd/node/services/rollback.h"

#include "common/clock.h"
#include "proto/fields.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/lease/lessor.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/kv_commit.h"
#include "raftd/state/kv/kv_txn.h"

#define SCAN_INTERVAL_NS NS_PER_S /* cheap, because there is usually no pending key */

/* ---- scope: any user who may write the directory may have written the transaction, so it must stay inside ---- */

struct scope {
    struct slice prefix; /* of the directory */
    bool is_exceeded;
};

static void check_span(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct scope *r = arg;

    (void)lease;
    r->is_exceeded |= use == KEYS_OF_LEASE || !kv_span_is_in_directory(span, r->prefix);
}

/* ---- the transaction ---- */

static void set_revision(Etcdserverpb__TxnRequest *txn, mvcc_rev rev);

static void set_revisions(Etcdserverpb__RequestOp *const *ops, size_t count, mvcc_rev rev)
{
    for (size_t i = 0; i < count; i++)
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            set_revision(ops[i]->request_txn, rev);
}

/* Replaces the placeholder PENDING_REV: the revision was unknown when the transaction was written. */
static void set_revision(Etcdserverpb__TxnRequest *txn, mvcc_rev rev)
{
    for (size_t i = 0; i < txn->n_compare; i++)
        if (txn->compare[i]->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION &&
            txn->compare[i]->mod_revision == PENDING_REV)
            txn->compare[i]->mod_revision = rev;
    set_revisions(txn->success, txn->n_success, rev);
    set_revisions(txn->failure, txn->n_failure, rev);
}

/* Encodes a transaction that, if the key is unchanged, deletes it and runs `txn`. `txn` may be NULL. */
static void write_payload(struct slice key, mvcc_rev rev, Etcdserverpb__TxnRequest *txn, struct buf *ret_payload)
{
    ProtobufCBinaryData name = {.len = key.len, .data = (uint8_t *)(uintptr_t)key.data};
    Etcdserverpb__TxnRequest outer = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT, *compares[] = {&compare};
    Etcdserverpb__DeleteRangeRequest gone = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__RequestOp first = ETCDSERVERPB__REQUEST_OP__INIT, second = ETCDSERVERPB__REQUEST_OP__INIT, *ops[] = {&first, &second};

    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    compare.mod_revision = rev;
    compare.key = gone.key = name;
    first.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    first.request_delete_range = &gone;
    second.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
    second.request_txn = txn;
    outer.compare = compares;
    outer.n_compare = 1;
    outer.success = ops;
    outer.n_success = txn ? 2 : 1;
    buf_commit(ret_payload,
               etcdserverpb__txn_request__pack(&outer, buf_reserve(ret_payload, etcdserverpb__txn_request__get_packed_size(&outer))));
}

/* Returns the error that applying would give. An unreadable record is no error here, because it may be repaired. */
static enum status validate(struct node *n, struct slice payload)
{
    const ProtobufCMessage *txn = command_decode(command_row_of(COMMAND_TXN), &n->arena, payload);
    struct kv_header h;
    struct kv_path path;
    enum status st = ST_BAD_MESSAGE;

    node_get_header(n, &h);
    if (txn)
        st = kv_txn_evaluate(n->state.store, &h, (const Etcdserverpb__TxnRequest *)txn, &path);
    return st == ST_CORRUPT || st == ST_IO ? ST_OK : st;
}

/* ---- a staged rollback ---- */

/* Encodes a commit that, if the key is unchanged, deletes it and runs the chunks. The commit itself confines them to the directory. */
static void write_commit(struct slice key, mvcc_rev rev, struct slice prefix, Raftfs__Chunks *chunks, struct buf *ret_payload)
{
    Raftfs__CommitRequest r = RAFTFS__COMMIT_REQUEST__INIT;
    Raftfs__Step head = RAFTFS__STEP__INIT;
    Raftfs__Condition condition = RAFTFS__CONDITION__INIT, *conditions[] = {&condition};
    Raftfs__Write removal = RAFTFS__WRITE__INIT, *writes[] = {&removal};

    condition.key = removal.key = field_of_slice(key);
    condition.min_rev = condition.max_rev = r.pending_rev = rev;
    removal.remove = head.required = true;
    head.conditions = conditions;
    head.success = writes;
    head.n_conditions = head.n_success = 1;
    r.directory = field_of_slice(prefix);
    r.chunks = chunks;
    r.head = &head;
    buf_commit(ret_payload, raftfs__commit_request__pack(&r, buf_reserve(ret_payload, raftfs__commit_request__get_packed_size(&r))));
}

/* Returns whether kv_apply_commit has rejected the commit, so that a retry would fail too. */
static bool is_rejection(enum status st)
{
    return st == ST_STALE || st == ST_LEASE_NOT_FOUND || st == ST_BAD_ARGUMENT || st == ST_DUPLICATE_KEY || st == ST_REQUEST_TOO_LARGE ||
           st == ST_OVER_MEMORY;
}

/* ---- proposing ---- */

static void on_done(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)answer;
    n->rollback->is_in_flight = false;
    n->rollback->next_ns = n->now_ns + (st == ST_OK ? 0 : SCAN_INTERVAL_NS);
    if (is_rejection(st)) { /* reported by the next scan, unless a confirmation has deleted the key */
        n->rollback->rejection = st;
    } else if (st != ST_OK && !n->requests->stopping) {
        node_report_event(n, &(struct node_event){.kind = NODE_ROLLBACK_FAILED, .rev = n->rollback->rev, .why = status_text(st)});
    }
}

/* `why` is NULL for a rollback, or else the reason why the payload only deletes the key. */
static void propose(struct node *n, enum command_kind kind, struct slice payload, struct slice key, mvcc_rev rev, const char *why)
{
    const struct command_row *row = command_row_of(kind);

    /* Retry later if the disk is full, an alarm is on or a record is corrupt. */
    if (space_admit(n, row, payload) != ST_OK || command_is_blocked(&n->state, row) ||
        apply_foresee(n, &(struct proposal){.kind = kind, .payload = payload}) != ST_OK)
        return;
    node_report_event(n, &(struct node_event){.kind = why ? NODE_ROLLBACK_FAILED : NODE_ROLLBACK_STARTED, .rev = rev, .why = why});
    n->rollback->is_in_flight = true;
    buf_clear(&n->rollback->key);
    buf_append_slice(&n->rollback->key, key);
    n->rollback->rev = rev;
    n->rollback->rejection = ST_OK;
    command_set_budget(request_new_write(n, NULL, kind, payload, INT64_MAX, on_done, n)->entry, node_command_memory(n),
                       node_command_disk(n));
}

/* The revision alone is not enough: one transaction can write several pending keys. */
static bool was_rejected(const struct rollback *r, struct slice key, mvcc_rev rev)
{
    return r->rejection != ST_OK && r->rev == rev && slice_equal(buf_slice(&r->key), key);
}

static void roll_back(struct node *n, struct slice key)
{
    struct scope scope = {0};
    struct mvcc_kv kv;
    struct buf payload = {0};
    Etcdserverpb__TxnRequest *txn;
    Raftfs__Chunks *chunks;
    const char *why = NULL;
    int64_t seconds;
    enum status st;

    if (!pending_parse(key, &scope.prefix, &seconds) || mvcc_get(n->state.store, key, 0, true, &kv) != ST_OK)
        return;
    txn = kv_unpack_txn(&n->arena, kv.value);
    if (txn)
        kv_txn_spans(txn, check_span, &scope);
    chunks = n->state.members.level >= LEVEL_0_3 ? staging_parse_rollback(kv.value, &n->arena) : NULL;
    if (chunks && was_rejected(n->rollback, key, kv.mod_rev)) {
        why = status_text(n->rollback->rejection);
    } else if (chunks) {
        write_commit(key, kv.mod_rev, scope.prefix, chunks, &payload);
    } else if (!txn || scope.is_exceeded) {
        why = "the stored rollback transaction is invalid or was not written by raftctl";
    } else {
        set_revision(txn, kv.mod_rev);
        write_payload(key, kv.mod_rev, txn, &payload);
        st = validate(n, buf_slice(&payload));
        why = st == ST_OK ? NULL : status_text(st);
    }
    if (why) { /* a retry would fail too, and would block the other keys */
        buf_clear(&payload);
        write_payload(key, kv.mod_rev, NULL, &payload);
    }
    arena_reset(&n->arena);
    propose(n, chunks && !why ? COMMAND_COMMIT : COMMAND_TXN, buf_slice(&payload), key, kv.mod_rev, why);
    buf_fini(&payload);
}

/* ---- scanning ---- */

struct scan {
    int64_t now_ns;  /* the corrected wall time */
    int64_t wait_ns; /* until the next one is due */
    struct buf key;  /* the first key that is due */
};

static bool scan_key(const struct mvcc_kv *kv, void *arg)
{
    struct scan *l = arg;
    struct slice prefix;
    int64_t seconds, left_ns;

    if (!pending_parse(kv->key, &prefix, &seconds))
        return true;
    left_ns = kv->mod_time_ns + seconds * NS_PER_S - l->now_ns;
    if (left_ns <= 0)
        buf_append_slice(&l->key, kv->key);
    else if (left_ns < l->wait_ns)
        l->wait_ns = left_ns;
    return left_ns > 0;
}

int64_t rollback_on_tick(struct node *n)
{
    struct rollback *t = n->rollback;
    struct scan l = {.wait_ns = SCAN_INTERVAL_NS};
    struct buf from = {0}, end = {0};
    struct mvcc_query query = {0};
    struct mvcc_range_result result;

    if (t->is_in_flight || n->requests->stopping || n->state.members.level < LEVEL_0_2 || !n->clocks->is_settled || !lessor_is_primary(n))
        return INT64_MAX; /* a tick comes anyway */
    if (n->now_ns < t->next_ns)
        return t->next_ns;
    l.now_ns = clocks_now(n);
    pending_range(slice_of(NULL, 0), &from, &end);
    query.span = mvcc_span_of(buf_slice(&from), buf_slice(&end));
    if (mvcc_count(n->state.store, &query.span) && mvcc_range(n->state.store, &query, scan_key, &l, &result) == ST_OK && buf_len(&l.key))
        roll_back(n, buf_slice(&l.key));
    t->next_ns = n->now_ns + l.wait_ns;
    buf_fini(&from);
    buf_fini(&end);
    buf_fini(&l.key);
    return t->next_ns;
}

void rollback_fini(struct node *n)
{
    buf_fini(&n->rollback->key);
}
