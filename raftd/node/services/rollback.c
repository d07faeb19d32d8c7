/* SPDX-License-Identifier: Apache-2.0 */
/* Finds expired pending keys and proposes their transactions. */
#include "raftd/node/services/rollback.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/planted.h"
#include "proto/fields.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "proto/wire.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/lease/lessor.h"
#include "raftd/node/propose/index_limit.h"
#include "raftd/state/auth/rollback_rules.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/author.h"
#include "raftd/state/kv/kv_txn.h"

#define SCAN_INTERVAL_NS NS_PER_S /* at most; a scan is skipped if no pending key has changed or expired */
#define POLL_NS (5 * NS_PER_MS)   /* between ticks while a proposal is in flight */
#define DELETE_KEY_FIELD 1        /* of a DeleteRangeRequest */
#define LEASE_FAILURES_MAX 8u     /* after these, a rollback runs without its expiring files */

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

/* Encodes a transaction that, if the key is unchanged, deletes it unless keeps_key, and runs `txn`. `txn` may be NULL. */
static void write_payload(struct slice key, mvcc_rev rev, bool keeps_key, Etcdserverpb__TxnRequest *txn, struct buf *ret_payload)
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
    outer.success = ops + keeps_key;
    outer.n_success = (size_t)!keeps_key + (txn != NULL);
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
    h.budget = KV_BUDGET_FIXED;
    if (txn)
        st = kv_txn_evaluate(n->state.store, &h, (const Etcdserverpb__TxnRequest *)txn, &path);
    return st == ST_CORRUPT || st == ST_IO ? ST_OK : st;
}

/* ---- a staged rollback ---- */

/*
 * Encodes a commit that, if the key is unchanged, deletes it and runs or discards the chunks. Chunks that were written after the key are
 * not its author's, so they do not run.
 */
static void write_commit(const struct due_rollback *d, struct slice directory, Raftfs__Chunks *chunks, struct buf *ret_payload)
{
    Raftfs__CommitRequest r = RAFTFS__COMMIT_REQUEST__INIT;
    Raftfs__Step head = RAFTFS__STEP__INIT;
    Raftfs__Condition same_key = RAFTFS__CONDITION__INIT, same_chunks = RAFTFS__CONDITION__INIT, *conditions[] = {&same_key, &same_chunks};
    Raftfs__Write removal = RAFTFS__WRITE__INIT, *writes[] = {&removal};
    CLEANUP(buf_fini) struct buf first = {0}, end = {0};

    staging_key(directory, chunks->lease, chunks->first, &first);
    staging_key(directory, chunks->lease, chunks->first + chunks->count, &end);
    same_chunks.key = field_of_slice(buf_slice(&first));
    same_chunks.range_end = field_of_slice(buf_slice(&end));
    same_key.key = removal.key = field_of_slice(buf_slice(&d->key));
    same_key.min_rev = same_key.max_rev = same_chunks.max_rev = r.pending_rev = d->rev;
    removal.remove = head.required = true;
    r.discard = d->attempt != ROLLBACK_RUN;
    head.conditions = conditions;
    head.n_conditions = r.discard || PLANTED(rollback_runs_new_chunk) ? 1 : 2;
    head.success = writes;
    head.n_success = 1;
    r.directory = field_of_slice(directory);
    r.chunks = chunks;
    r.head = &head;
    buf_commit(ret_payload, raftfs__commit_request__pack(&r, buf_reserve(ret_payload, raftfs__commit_request__get_packed_size(&r))));
}

/* ---- proposing ---- */

/* Returns whether the state machine has rejected the command, so that a retry would fail too. */
static bool is_rejection(enum status st)
{
    bool is_invalid = status_grpc_code(st) == GRPC_INVALID_ARGUMENT && st != ST_USER_EMPTY; /* that one: this member lagged behind */

    return is_invalid || st == ST_STALE || st == ST_LEASE_NOT_FOUND || st == ST_NOT_A_RESTORE;
}

static void report_left_out(struct node *n, const struct due_rollback *d)
{
    for (struct slice rest = buf_slice(&d->leases.left_out); rest.len;) {
        const char *file = (const char *)slice_cut_at(&rest, 0).data;
        node_report_event(n, &(struct node_event){.kind = NODE_ROLLBACK_LEFT_OUT, .rev = d->rev, .file = file});
    }
}

/* Moves on to the next attempt if the current one has failed for good. The next attempt reports why, unless the key was confirmed. */
static bool next_attempt(struct node *n, struct due_rollback *d, enum status st)
{
    enum rollback_attempt last = st == ST_REQUEST_TOO_LARGE ? ROLLBACK_DELETE_LONG_KEY : ROLLBACK_DELETE_KEY;

    if (st != ST_OK && d->leases.has_any && d->lease_failures < LEASE_FAILURES_MAX) { /* a lease may have ended since the proposal */
        d->lease_failures++;
        return true;
    }
    if (d->is_prelude && is_rejection(st)) {
        report_left_out(n, d);
        d->is_prelude_done = true;
        return true;
    }
    if (!is_rejection(st) || d->attempt >= last)
        return false;
    if (d->attempt == ROLLBACK_RUN)
        d->why = status_text(st);
    d->attempt++;
    return true;
}

static void on_done(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;
    struct rollback *r = n->rollback;
    struct due_rollback *d = &r->due;

    (void)answer;
    r->is_in_flight = false;
    if (next_attempt(n, d, st))
        return;
    if (st == ST_OK)
        report_left_out(n, d);
    if (st == ST_OK && d->is_prelude) {
        d->is_prelude_done = true;
        return;
    }
    if (st == ST_OK)
        r->next_ns = n->now_ns;
    else if (!n->requests->stopping)
        node_report_event(n, &(struct node_event){.kind = NODE_ROLLBACK_FAILED, .rev = d->rev, .why = status_text(st)});
    buf_clear(&d->key);
}

/* Also fails if the disk is full, an alarm is on or a record is corrupt. A later scan then finds the key again. */
static enum status propose(struct node *n, struct due_rollback *d, const struct proposal *p, struct slice author)
{
    const struct command_row *row = command_row_of(p->kind);
    struct principal who = {.rollback_rev = d->rev, .rollback_author = author};
    bool runs = d->attempt == ROLLBACK_RUN;
    const struct principal *as = runs ? &who : NULL;
    struct node_request *request;

    if (command_is_blocked(&n->state, row))
        return ST_CORRUPT_CLUSTER;
    RETURN_IF_ERROR(space_admit(n, row, p->payload));
    RETURN_IF_ERROR(apply_foresee(n, p));
    request = request_new_write(n, as, p->kind, p->payload, INT64_MAX, on_done, n);
    if (!request)
        return ST_REQUEST_TOO_LARGE;
    if ((runs && !d->lease_failures && !d->is_prelude_done) || d->why)
        node_report_event(n,
                          &(struct node_event){.kind = runs ? NODE_ROLLBACK_STARTED : NODE_ROLLBACK_FAILED, .rev = d->rev, .why = d->why});
    d->why = NULL;
    n->rollback->is_in_flight = true;
    if (runs)
        index_limit_set_ceilings(n, &who, p, request);
    return ST_OK;
}

static enum status write_run(struct node *n, struct due_rollback *d, struct slice author, Etcdserverpb__TxnRequest *txn,
                             struct buf *ret_payload)
{
    set_revision(txn, d->rev);
    rollback_attach_leases(&n->state, author, d->lease_failures < LEASE_FAILURES_MAX, txn, &d->leases);
    write_payload(buf_slice(&d->key), d->rev, d->is_prelude, txn, ret_payload);
    return validate(n, buf_slice(ret_payload));
}

/* A commit cannot name a lease, so the expiring files of a staged rollback precede it. Their conditions make a repetition harmless. */
static bool write_prelude(struct node *n, struct due_rollback *d, struct slice directory, struct slice value, struct slice author,
                          struct buf *ret_payload)
{
    Etcdserverpb__TxnRequest *txn;

    if (d->attempt != ROLLBACK_RUN || d->is_prelude_done)
        return false;
    txn = rollback_parse_expiring(&n->state, directory, value, &n->arena);
    d->is_prelude = txn != NULL;
    if (txn && write_run(n, d, author, txn, ret_payload) == ST_OK)
        return true;
    d->is_prelude = false;
    buf_clear(ret_payload);
    return false;
}

/* Encodes the current attempt. If the rollback cannot run, this moves on to deleting its key. */
static enum command_kind write_attempt(struct node *n, struct due_rollback *d, struct slice directory, struct slice value,
                                       struct slice author, struct buf *ret_payload)
{
    struct stored_rollback stored = {0};
    enum status st;

    if (d->attempt == ROLLBACK_DELETE_LONG_KEY) {
        wire_bytes(ret_payload, DELETE_KEY_FIELD, buf_slice(&d->key));
        return COMMAND_DELETE_RANGE;
    }
    if (!rollback_parse(&n->state, directory, value, &n->arena, &stored)) {
        d->why = "the stored rollback transaction is invalid or was not written by raftctl";
    } else if (stored.chunks && d->attempt != ROLLBACK_DELETE_KEY) {
        if (write_prelude(n, d, directory, value, author, ret_payload))
            return COMMAND_TXN;
        write_commit(d, directory, stored.chunks, ret_payload);
        return COMMAND_COMMIT;
    } else if (d->attempt == ROLLBACK_RUN) {
        st = write_run(n, d, author, stored.txn, ret_payload);
        if (st == ST_OK)
            return COMMAND_TXN;
        d->why = status_text(st);
    }
    d->attempt = ROLLBACK_DELETE_KEY;
    buf_clear(ret_payload);
    write_payload(buf_slice(&d->key), d->rev, false, NULL, ret_payload);
    return COMMAND_TXN;
}

/* Proposes the current attempt, unless the key has changed. */
static enum status try_attempt(struct node *n, struct due_rollback *d)
{
    CLEANUP(buf_fini) struct buf payload = {0}, author = {0};
    struct slice directory;
    struct mvcc_kv kv;
    enum command_kind kind;
    int64_t seconds;

    buf_clear(&d->leases.left_out);
    d->leases = (struct rollback_leases){.left_out = d->leases.left_out};
    d->is_prelude = false;
    if (!pending_parse(buf_slice(&d->key), &directory, &seconds) || mvcc_get(n->state.store, buf_slice(&d->key), 0, true, &kv) != ST_OK ||
        kv.mod_rev != d->rev)
        return ST_NOT_FOUND;
    buf_append_slice(&author, kv.author);
    kind = write_attempt(n, d, directory, kv.value, buf_slice(&author), &payload);
    arena_reset(&n->arena);
    return propose(n, d, &(struct proposal){.kind = kind, .payload = buf_slice(&payload)}, buf_slice(&author));
}

static void roll_back(struct node *n, struct due_rollback *d)
{
    while (next_attempt(n, d, try_attempt(n, d)))
        ;
}

/* ---- scanning ---- */

/* Users take turns in the circular order of their IDs. */
static bool runs_before(const struct due_rollback *d, uint64_t user, int64_t deadline_ns, uint64_t next_user)
{
    if (user == d->user)
        return deadline_ns < d->deadline_ns;
    return user - next_user < d->user - next_user;
}

static void scan_key(void *arg, const struct mvcc_kv *kv, struct slice directory, int64_t seconds)
{
    struct node *n = arg;
    struct due_rollback *d = &n->rollback->due;
    uint64_t user = author_user_id(kv->author), next_user = n->rollback->last_user + 1;
    int64_t deadline_ns = kv->mod_time_ns + seconds * NS_PER_S;

    (void)directory;
    if (deadline_ns < n->rollback->first_deadline_ns)
        n->rollback->first_deadline_ns = deadline_ns;
    if (deadline_ns > clocks_now(n) && !PLANTED(rollback_runs_early))
        return;
    if (!buf_len(&d->key) || runs_before(d, user, deadline_ns, next_user)) {
        *d = (struct due_rollback){.key = d->key, .leases = d->leases, .rev = kv->mod_rev, .user = user, .deadline_ns = deadline_ns};
        if (PLANTED(rollback_dropped))
            d->attempt = ROLLBACK_DELETE_KEY;
        buf_clear(&d->key);
        buf_append_slice(&d->key, kv->key);
    }
}

static void find_due(struct node *n)
{
    struct rollback *r = n->rollback;
    int64_t now_ns = clocks_now(n), wait_ns;

    if (r->scanned_changes != n->state.pending_changes || r->first_deadline_ns <= now_ns) {
        r->scanned_changes = n->state.pending_changes;
        r->first_deadline_ns = INT64_MAX;
        if (rollback_for_each(n->state.store, scan_key, n) != ST_OK || state_is_applying(&n->state))
            r->first_deadline_ns = 0; /* keys may be missing, so scan again */
    }
    wait_ns = r->first_deadline_ns - now_ns;
    r->last_user = r->due.user;
    r->next_ns = n->now_ns + (wait_ns > 0 && wait_ns < SCAN_INTERVAL_NS ? wait_ns : SCAN_INTERVAL_NS);
}

static int64_t stopwatch_ns(const struct node *n)
{
    return n->options.stopwatch_ns_fn ? n->options.stopwatch_ns_fn() : 0;
}

int64_t rollback_on_tick(struct node *n)
{
    struct rollback *r = n->rollback;
    int64_t start_ns;
    bool is_ready = !n->requests->stopping && version_allows_writes(n) && n->clocks->is_settled;

    if (!is_ready || !lessor_is_primary(n))
        return INT64_MAX;        /* a tick comes anyway */
    if (!buf_len(&r->due.key)) { /* rollbacks bypass the limiter, and one request can store 1,000 */
        if (r->next_ns < n->now_ns + node_pause_ns(r->work_ns))
            r->next_ns = n->now_ns + node_pause_ns(r->work_ns);
        r->work_ns = 0;
        if (n->now_ns < r->next_ns)
            return r->next_ns;
    }
    start_ns = stopwatch_ns(n);
    if (!buf_len(&r->due.key))
        find_due(n);
    if (buf_len(&r->due.key) && !r->is_in_flight)
        roll_back(n, &r->due);
    if (!r->is_in_flight)
        buf_clear(&r->due.key);
    r->work_ns += stopwatch_ns(n) - start_ns;
    return n->now_ns + POLL_NS;
}
