/* SPDX-License-Identifier: Apache-2.0 */
/* From a key whose time is over to a proposal. */
#include "raftd/node/services/rollback.h"

#include "common/clock.h"
#include "proto/attributes.h"
#include "proto/pending.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/lease/lessor.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/kv_txn.h"

#define LOOK_NS NS_PER_S /* it costs next to nothing: mostly there is no such key */

/* ---- does it reach further than its directory? Whoever may write there may have written it ---- */

struct reach {
    struct slice prefix; /* of the directory */
    bool is_further;
};

static bool is_below(struct slice prefix, const struct mvcc_span *span)
{
    return !span->open && slice_has_prefix(span->from, prefix) &&
           (span->point || slice_has_prefix(span->to, prefix) ||
            (span->to.len == prefix.len && memcmp(span->to.data, prefix.data, prefix.len - 1) == 0 &&
             span->to.data[prefix.len - 1] == '/' + 1));
}

static void look_at_span(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct reach *r = arg;
    struct buf from = {0}, to = {0};
    bool is_within = use != KEYS_OF_LEASE && is_below(r->prefix, span);

    (void)lease;
    if (use != KEYS_OF_LEASE && !is_within && !span->open &&
        attributes_owners(span->from, span->point ? slice_of(NULL, 0) : span->to, &from, &to)) {
        struct mvcc_span owners = mvcc_span_of(buf_slice(&from), buf_slice(&to));
        is_within = is_below(r->prefix, &owners);
    }
    r->is_further |= !is_within;
    buf_fini(&from);
    buf_fini(&to);
}

/* ---- the transaction ---- */

static void set_revision(Etcdserverpb__TxnRequest *txn, mvcc_rev rev);

static void set_revisions(Etcdserverpb__RequestOp *const *ops, size_t count, mvcc_rev rev)
{
    for (size_t i = 0; i < count; i++)
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            set_revision(ops[i]->request_txn, rev);
}

/* It could not be known when this was written. */
static void set_revision(Etcdserverpb__TxnRequest *txn, mvcc_rev rev)
{
    for (size_t i = 0; i < txn->n_compare; i++)
        if (txn->compare[i]->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION &&
            txn->compare[i]->mod_revision == PENDING_REV)
            txn->compare[i]->mod_revision = rev;
    set_revisions(txn->success, txn->n_success, rev);
    set_revisions(txn->failure, txn->n_failure, rev);
}

/* If the key is there as it was: it goes, and txn is done; NULL: nothing. */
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

/* Why it would be refused where it is applied. What cannot be read is no reason: it may be healed. */
static enum status judge(struct node *n, struct slice payload)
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

/* ---- proposing ---- */

static void on_done(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)answer;
    n->rollback->is_under_way = false;
    n->rollback->next_ns = n->now_ns + (st == ST_OK ? 0 : LOOK_NS);
    if (st != ST_OK && !n->requests->stopping)
        node_report_event(n, &(struct node_event){.kind = NODE_ROLLBACK_FAILED, .rev = n->rollback->rev, .why = status_text(st)});
}

/* why: nothing is taken back, and only the key goes; NULL: all is well. */
static void propose(struct node *n, struct slice payload, mvcc_rev rev, const char *why)
{
    const struct command_row *row = command_row_of(COMMAND_TXN);

    /* A full disk, an alarm, damage: later. */
    if (space_admit(n, row, payload) != ST_OK || command_is_blocked(&n->state, row) ||
        apply_foresee(n, &(struct proposal){.kind = COMMAND_TXN, .payload = payload}) != ST_OK)
        return;
    node_report_event(n, &(struct node_event){.kind = why ? NODE_ROLLBACK_FAILED : NODE_ROLLBACK_STARTED, .rev = rev, .why = why});
    n->rollback->is_under_way = true;
    n->rollback->rev = rev;
    request_new_write(n, NULL, COMMAND_TXN, payload, INT64_MAX, on_done, n);
}

static void take_back(struct node *n, struct slice key)
{
    struct reach reach = {0};
    struct mvcc_kv kv;
    struct buf payload = {0};
    Etcdserverpb__TxnRequest *txn;
    const char *why = NULL;
    int64_t seconds;
    enum status st;

    if (!pending_parse(key, &reach.prefix, &seconds) || mvcc_get(n->state.store, key, 0, true, &kv) != ST_OK)
        return;
    txn = kv_unpack_txn(&n->arena, kv.value);
    if (txn)
        kv_txn_spans(txn, look_at_span, &reach);
    if (!txn || reach.is_further) {
        why = "what would do it is none of raftctl's making";
    } else {
        set_revision(txn, kv.mod_rev);
        write_payload(key, kv.mod_rev, txn, &payload);
        st = judge(n, buf_slice(&payload));
        why = st == ST_OK ? NULL : status_text(st);
    }
    if (why) { /* it would be so again, and others wait behind it */
        buf_clear(&payload);
        write_payload(key, kv.mod_rev, NULL, &payload);
    }
    arena_reset(&n->arena);
    propose(n, buf_slice(&payload), kv.mod_rev, why);
    buf_fini(&payload);
}

/* ---- looking ---- */

struct looking {
    int64_t now_ns;  /* by the clock of writes */
    int64_t wait_ns; /* until the next one is due */
    struct buf key;  /* that is */
};

static bool look_at_key(const struct mvcc_kv *kv, void *arg)
{
    struct looking *l = arg;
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
    struct looking l = {.wait_ns = LOOK_NS};
    struct buf from = {0}, end = {0};
    struct mvcc_query query = {0};
    struct mvcc_range_result result;

    if (t->is_under_way || n->requests->stopping || n->state.members.level < LEVEL_0_2 || !n->clocks->is_settled || !lessor_is_primary(n))
        return INT64_MAX; /* a tick comes anyway */
    if (n->now_ns < t->next_ns)
        return t->next_ns;
    l.now_ns = clocks_now(n);
    pending_range(slice_of(NULL, 0), &from, &end);
    query.span = mvcc_span_of(buf_slice(&from), buf_slice(&end));
    if (mvcc_count(n->state.store, &query.span) && mvcc_range(n->state.store, &query, look_at_key, &l, &result) == ST_OK && buf_len(&l.key))
        take_back(n, buf_slice(&l.key));
    t->next_ns = n->now_ns + l.wait_ns;
    buf_fini(&from);
    buf_fini(&end);
    buf_fini(&l.key);
    return t->next_ns;
}
