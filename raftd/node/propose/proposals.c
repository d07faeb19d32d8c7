/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and linearizable reads, from admission to Raft. */
#include "raftd/node/propose/proposals.h"

#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "common/planted.h"
#include "proto/staging.h"
#include "raftd/node/core/ahead.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/lease/lease_renewals.h"
#include "raftd/node/lease/lessor.h"
#include "raftd/node/propose/index_limit.h"
#include "raftd/state/commands/command_table.h"

#define READ_RETRY_NS (500 * NS_PER_MS) /* as in etcd */

#define PUT_BYTES_MAX (REQUEST_BYTES_CEILING + KV_CEILING_EXTRA_BYTES + STAGING_EXTRA_BYTES)
_Static_assert(PUT_BYTES_MAX <= RECORD_BYTES_MAX, "the write gate must accept the largest put");
_Static_assert(PUT_BYTES_MAX + COMMAND_HEADER_BYTES + COMMAND_BUDGET_BYTES + COMMAND_CEILING_BYTES + PRINCIPAL_BYTES_MAX <=
                   COMMAND_BYTES_MAX,
               "the largest put must fit into a command");

static uint64_t apply_lag(const struct node *n)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st.hard.commit > st.applied ? st.hard.commit - st.applied : 0;
}

bool node_has_capacity(const struct node *n, bool is_vital)
{
    const struct node_bounds *b = &n->options.bounds;

    if (is_vital)
        return n->requests->waiting < b->pending_max / 2 && n->requests->queued_bytes < b->uncommitted_bytes_max / 2;
    if (n->requests->waiting >= NODE_BUSY_REQUESTS || n->requests->queued_operations >= NODE_BUSY_OPERATIONS)
        return false;
    if (n->requests->queued_bytes >= space_in_flight_share(n))
        return false;
    return apply_lag(n) <= b->apply_lag_max / 2;
}

enum status node_propose(struct node *n, const struct principal *who, enum command_kind kind, struct slice payload, int64_t deadline_ns,
                         node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    return node_submit_proposal(n, who, &(struct proposal){.kind = kind, .payload = payload}, deadline_ns, done_fn, arg, ret_request);
}

enum status propose_message(struct node *n, enum command_kind kind, const ProtobufCMessage *message, node_done_fn done_fn)
{
    uint8_t bytes[64];

    INVARIANT(protobuf_c_message_get_packed_size(message) <= sizeof bytes);
    return node_propose(n, NULL, kind, slice_of(bytes, protobuf_c_message_pack(message, bytes)), INT64_MAX, done_fn, n, NULL);
}

static size_t payload_bytes_max(const struct node *n, const struct proposal *p)
{
    const Etcdserverpb__PutRequest *put = p->kind == COMMAND_PUT ? (const Etcdserverpb__PutRequest *)p->request : NULL;
    struct slice directory;
    bool is_chunk = put && staging_parse(bytes_of(&put->key), &directory);

    return kv_request_bytes_max(&n->options.limits) + (is_chunk ? STAGING_EXTRA_BYTES : 0);
}

static bool is_overloaded(const struct node *n)
{
    const struct node_bounds *bounds = &n->options.bounds;

    if (n->requests->waiting >= bounds->pending_max && !PLANTED(requests_unbounded))
        return true;
    if (n->requests->queued_bytes > bounds->uncommitted_bytes_max || stall_is_log_full(n))
        return true;
    /* As in etcd, writes are also rejected while the commit index is too far ahead of the applied index. */
    return apply_lag(n) > bounds->apply_lag_max && !PLANTED(apply_lag_unbounded);
}

enum status node_submit_proposal(struct node *n, const struct principal *who, const struct proposal *p, int64_t deadline_ns,
                                 node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    const struct command_row *row = command_row_of(p->kind);
    struct node_request *r;
    bool is_early = !version_allows_writes(n) && p->kind != COMMAND_MEMBER_PUBLISH && p->kind != COMMAND_LEVEL;
    enum status st = row ? space_admit(n, row, p->payload) : ST_UNKNOWN_METHOD;

    lessor_expire_due(n);
    if (n->requests->stopping)
        return ST_STOPPED;
    if (p->payload.len > payload_bytes_max(n, p))
        return ST_REQUEST_TOO_LARGE;
    RETURN_IF_ERROR(st);
    if (command_is_blocked(&n->state, row))
        return ST_CORRUPT_CLUSTER;
    /* A diverged replica stops no other member, but would compute the response from its own store. */
    if (!row->is_vital && node_is_corrupt(n) && !PLANTED(replica_diverged_writes))
        return ST_CORRUPT_CLUSTER;
    if (n->applying->lacks_memory && !row->is_vital)
        return ST_MEMBER_TOO_SMALL;
    if (is_overloaded(n))
        return ST_TOO_MANY_REQUESTS;
    RETURN_IF_ERROR(index_limit_check(n, who, p));
    RETURN_IF_ERROR(apply_foresee(n, p));
    r = request_new_write(n, who, p->kind, p->payload, deadline_ns, done_fn, arg);
    if (!r)
        return ST_REQUEST_TOO_LARGE;
    r->decoded = p->lasts ? p->request : NULL;
    r->operations = p->operations;
    n->requests->queued_operations += r->operations;
    index_limit_set_ceilings(n, who, p, r);
    if (is_early)
        request_move(&n->requests->early, r);
    else if (!row->is_vital)
        clocks_hold(n, r);
    if (ret_request)
        *ret_request = r;
    return ST_OK;
}

enum status node_read(struct node *n, int64_t deadline_ns, node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    struct node_request *r;

    RETURN_IF_ERROR(requests_admit(n));
    if (n->applying->awaits_record)
        return ST_CORRUPT; /* the read index would never be applied */
    if (n->applying->lacks_memory)
        return ST_MEMBER_TOO_SMALL;
    lessor_expire_due(n);
    r = request_new(n, deadline_ns, done_fn, arg, &n->requests->reading);
    r->is_read = true;
    if (PLANTED(replica_reads_locally) && node_is_replica(n))
        request_move(&n->requests->reached, r);
    if (ret_request)
        *ret_request = r;
    return ST_OK;
}

/* Proposes up to one message's worth of queued writes as one batch. */
static enum status send_some_writes(struct node *n)
{
    struct requests *q = n->requests;
    struct node_request *r;
    size_t count = 0, bytes = 0;

    TAILQ_FOREACH (r, &q->proposing, link) {
        if (count && bytes + r->entry->len + RAFT_ENTRY_OVERHEAD_BYTES > n->options.message_bytes_max)
            break; /* a forwarded batch travels in one frame */
        q->batch = mem_grow(q->batch, &q->batch_cap, count + 1, sizeof *q->batch);
        q->batch[count++] = r->entry;
        bytes += r->entry->len + RAFT_ENTRY_OVERHEAD_BYTES;
    }
    RETURN_IF_ERROR(raft_propose(n->raft, q->batch, count));
    for (; count; count--)
        lost_writes_on_proposed(n, TAILQ_FIRST(&q->proposing));
    return ST_OK;
}

static void send_writes(struct node *n)
{
    enum status st = ST_OK;

    while (st == ST_OK && !TAILQ_EMPTY(&n->requests->proposing))
        st = send_some_writes(n);
    if (st == ST_TOO_MANY_REQUESTS)
        requests_finish_all(n, &n->requests->proposing, st);
    /* Without a leader, the writes stay queued until their deadline. */
}

/* While due leases wait for their expiry to be proposed, only the reads that skip expiries may start. Returns the next one from `r` on. */
static struct node_request *next_startable(struct node_request *r, bool has_backlog)
{
    while (r && has_backlog && !r->skips_expiries)
        r = TAILQ_NEXT(r, link);
    return r;
}

static void attach_reads(struct node *n, bool has_backlog)
{
    struct requests *q = n->requests;
    struct node_request *r, *next = TAILQ_FIRST(&q->reading);
    struct raft_status st;

    raft_get_status(n->raft, &st);
    while ((r = next_startable(next, has_backlog))) {
        next = TAILQ_NEXT(r, link);
        r->read_context = q->read_context;
        r->index = st.hard.commit;
        request_move(&q->asked, r);
    }
}

/* A read that arrives while a ReadIndex request is in flight waits for the next one: the earlier index could be stale. */
static void send_reads(struct node *n)
{
    struct requests *q = n->requests;
    bool has_backlog;

    if (q->read_context && n->now_ns < q->read_retry_at_ns) {
        if (PLANTED(read_joins_attempt))
            attach_reads(n, false);
        return;
    }
    if (TAILQ_EMPTY(&q->reading) && TAILQ_EMPTY(&q->asked)) {
        q->read_context = 0;
        return;
    }
    has_backlog = lessor_has_backlog(n);
    if (has_backlog && !next_startable(TAILQ_FIRST(&q->reading), true))
        return;
    if (!PLANTED(read_context_reused) || !q->read_context)
        q->read_context = q->next_context++;
    if (raft_read_index(n->raft, q->read_context) != ST_OK) {
        q->read_context = 0; /* no leader: retry in the next run */
        return;
    }
    q->read_retry_at_ns = n->now_ns + READ_RETRY_NS;
    attach_reads(n, has_backlog);
}

void requests_send_expiries(struct node *n)
{
    lessor_expire_due(n);
    if (!n->lessor->ending || TAILQ_EMPTY(&n->requests->proposing)) /* an earlier call may have queued some */
        return;
    send_writes(n);
}

void requests_send(struct node *n)
{
    send_writes(n);
    changes_send(n);
    renewals_send(n);
    send_reads(n);
}

void requests_on_level(struct node *n)
{
    struct node_request *r;

    while (version_allows_writes(n) && (r = TAILQ_FIRST(&n->requests->early))) {
        request_move(r->change ? &n->requests->changing : &n->requests->proposing, r);
        if (!r->change) {
            command_set_time(r->entry, clocks_now(n)); /* the clock may have been corrected meanwhile */
            clocks_hold(n, r);
        }
        n->options.work_fn(n->options.arg);
    }
}

void requests_on_leader(struct node *n, raft_id before, raft_id now)
{
    struct requests *q = n->requests;
    struct node_request *r;

    q->leader_was_lost |= before != 0;
    if (!now)
        return;
    q->read_context = 0; /* the old leader will not answer the ReadIndex request */
    while ((r = TAILQ_FIRST(&q->asked)))
        request_move(&q->reading, r);
    renewals_retry(n);
    while ((r = TAILQ_FIRST(&q->reached))) /* their index may never be committed (lessor_read_index) */
        request_move(&q->reading, r);
    n->options.work_fn(n->options.arg);
}

/* Keeps the list in ascending order. */
static void await_index(struct requests *q, struct node_request *r, raft_index index)
{
    struct node_request *before = TAILQ_LAST(&q->reached, request_list);

    while (before && before->index > index)
        before = TAILQ_PREV(before, request_list, link);
    request_move(NULL, r);
    r->index = index;
    r->list = &q->reached;
    if (before)
        TAILQ_INSERT_AFTER(&q->reached, before, r, link);
    else
        TAILQ_INSERT_HEAD(&q->reached, r, link);
}

/* A keep-alive depends on no offered write, so it waits only for what this leader has committed. */
static raft_index renewal_index(const struct node *n, raft_index read_index)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return MIN(read_index, st.hard.commit);
}

/* A response serves the reads that began before its request was sent, even after a retry: a round trip may exceed READ_RETRY_NS. */
void requests_on_read_state(struct node *n, const struct raft_read_state *state)
{
    struct requests *q = n->requests;
    struct node_request *r;

    if (state->context >= q->next_context || (state->context != q->read_context && PLANTED(late_read_index_dropped)))
        return; /* the request was sent before a restart */
    if (state->context == q->read_context)
        q->read_context = 0;
    while ((r = TAILQ_FIRST(&q->asked)) && r->read_context <= state->context) {
        if (state->index < r->index) /* a read index covers all that was committed before the request */
            ahead_on_proof(n, n->last_status.leader);
        if (state->index < r->index || ahead_is_stopping(n))
            return;
        await_index(q, r, r->skips_expiries ? renewal_index(n, state->index) : lessor_read_index(n, state->index));
    }
}
