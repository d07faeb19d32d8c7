/* SPDX-License-Identifier: Apache-2.0 */
/* Forwards lease requests to the leader, and serves them there. */
#include "raftd/node/lease/lease_renewals.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/codec.h"
#include "common/mem.h"
#include "common/planted.h"
#include "proto/state.pb-c.h"
#include "raftd/node/core/advance.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/lease/lessor.h"
#include "raftd/state/commands/command_table.h"

#define RETRY_NS (500 * NS_PER_MS)
#define ROWS_MAX 4096u     /* in one message */
#define MESSAGES_MAX 1000u /* in progress on the leader */

/* A request row is: request ID (8 bytes), lease ID (8), type (1). A response row is: request ID (8), result (8), failure flag (1). */
#define ROW_BYTES 17u

/* A batch of requests that the leader is serving. */
struct lease_batch {
    struct node *node;
    raft_id from;
    struct buf rows;
};

/* ---- the requesting member ---- */

enum status node_request_lease(struct node *n, enum lease_question question, int64_t id, int64_t deadline_ns, node_done_fn done_fn,
                               void *arg, struct node_request **ret_request)
{
    struct node_request *r;

    RETURN_IF_ERROR(requests_admit(n));
    r = request_new(n, deadline_ns, done_fn, arg, &n->requests->asking_leases);
    r->lease = id;
    r->question = question;
    request_renumber(n, r);
    if (ret_request)
        *ret_request = r;
    return ST_OK;
}

static void receive_requests(struct node *n, raft_id from, struct slice rows);
static void receive_responses(struct node *n, struct slice rows);

static void send_rows(struct node *n, enum raft_message_type type, raft_id to, struct slice rows)
{
    struct raft_entry *entry;
    struct raft_message m = {.type = type, .from = n->options.member_id, .to = to, .entries = &entry, .entry_count = 1};

    if (to == n->options.member_id && type == RAFT_MSG_LEASES) {
        receive_requests(n, to, rows);
    } else if (to == n->options.member_id) {
        receive_responses(n, rows);
    } else {
        entry = raft_entry_new(RAFT_ENTRY_NORMAL, (uint32_t)rows.len);
        put_bytes(entry->data, rows.data, rows.len);
        n->options.send_fn(n->options.arg, &m);
        raft_entry_unref(entry);
    }
}

void renewals_retry(struct node *n)
{
    struct node_request *r;

    while ((r = TAILQ_FIRST(&n->requests->asked_leases)))
        request_move(&n->requests->asking_leases, r);
}

static void append_row(struct buf *rows, uint64_t request, int64_t number, uint8_t last)
{
    uint8_t *row = buf_reserve(rows, ROW_BYTES);

    put_u8(put_le64(put_le64(row, request), (uint64_t)number), last);
    buf_commit(rows, ROW_BYTES);
}

/* While responses wait for a slow link, new requests join the next retry. One message each would soon reach the leader's MESSAGES_MAX. */
static bool awaits_slow_link(const struct requests *q)
{
    const struct node_request *r = TAILQ_FIRST(&q->asked_leases);

    return r && r->start_ns < q->link_progress_ns;
}

void renewals_send(struct node *n)
{
    struct requests *q = n->requests;
    CLEANUP(buf_fini) struct buf rows = {0};
    struct raft_status st;

    if (!TAILQ_EMPTY(&q->asked_leases) && n->now_ns >= n->lessor->ask_again_ns)
        renewals_retry(n);
    if (TAILQ_EMPTY(&q->asking_leases) || !version_allows_writes(n))
        return;
    raft_get_status(n->raft, &st);
    if (!st.leader || awaits_slow_link(q))
        return;
    if (TAILQ_EMPTY(&q->asked_leases)) /* new requests must not postpone the retry of older ones */
        n->lessor->ask_again_ns = n->now_ns + RETRY_NS;
    while (!TAILQ_EMPTY(&q->asking_leases)) {
        buf_clear(&rows);
        while (!TAILQ_EMPTY(&q->asking_leases) && buf_len(&rows) < ROWS_MAX * ROW_BYTES) {
            struct node_request *r = TAILQ_FIRST(&q->asking_leases);
            append_row(&rows, r->id, r->lease, (uint8_t)r->question);
            request_move(&q->asked_leases, r);
        }
        send_rows(n, RAFT_MSG_LEASES, st.leader, buf_slice(&rows));
    }
}

static void receive_responses(struct node *n, struct slice rows)
{
    struct reader r = reader_of(rows);

    while (reader_left(&r) >= ROW_BYTES) {
        struct node_request *asked = requests_find(n, read_le64(&r));
        const uint8_t *result = read_bytes(&r, 8);
        enum status st = read_u8(&r) ? ST_NO_SPACE : ST_OK;
        if (asked && asked->question)
            request_finish(n, asked, st, slice_of(result, 8));
    }
}

/* ---- the leader ---- */

static struct lease_batch *batch_new(struct node *n, raft_id from)
{
    struct lease_batch *q = mem_zero(sizeof *q);

    *q = (struct lease_batch){.node = n, .from = from};
    n->lessor->questions++;
    return q;
}

static void batch_free(struct lease_batch *q)
{
    q->node->lessor->questions--;
    buf_fini(&q->rows);
    free(q);
}

/* Returns the TTL for a renewal, or the remaining seconds. For a missing lease the result is 0 or -1, respectively. */
static int64_t result_of(const struct node *n, enum lease_question question, const struct lease *lease)
{
    int64_t left_ns;

    if (question == LEASE_RENEW)
        return lease ? lease->ttl_s : 0;
    if (!lease)
        return -1;
    left_ns = lease_end(&n->state.leases, lease) - node_lease_clock(n);
    return left_ns > 0 ? left_ns / NS_PER_S : 0;
}

/* Responds once the renewal entry is applied. Any earlier expiry of these leases is applied by then. */
static void on_logged(void *arg, enum status st, struct slice answer)
{
    struct lease_batch *q = arg;
    struct reader r = reader_of(buf_slice(&q->rows));
    CLEANUP(buf_fini) struct buf responses = {0};

    (void)answer;
    while (st == ST_OK && reader_left(&r)) { /* on failure, the sender retries */
        uint64_t request = read_le64(&r);
        const struct lease *lease = leases_find(&q->node->state.leases, (int64_t)read_le64(&r));
        append_row(&responses, request, result_of(q->node, (enum lease_question)read_u8(&r), lease), 0);
    }
    if (buf_len(&responses))
        send_rows(q->node, RAFT_MSG_LEASES_RESPONSE, q->from, buf_slice(&responses));
    batch_free(q);
}

/* Proposes the renewals. Returns false if there is no space. */
static bool log_renewals(struct lease_batch *q)
{
    Raftfs__State__LeaseRenewals message = RAFTFS__STATE__LEASE_RENEWALS__INIT;
    struct reader r = reader_of(buf_slice(&q->rows));
    struct buf payload = {0};
    bool fits;

    message.leases = mem_alloc(buf_len(&q->rows) / ROW_BYTES * sizeof *message.leases);
    while (reader_left(&r)) {
        read_le64(&r);
        message.leases[message.n_leases++] = (int64_t)read_le64(&r);
        read_u8(&r);
    }
    buf_commit(&payload, raftfs__state__lease_renewals__pack(
                             &message, buf_reserve(&payload, raftfs__state__lease_renewals__get_packed_size(&message))));
    fits = space_admit(q->node, command_row_of(COMMAND_LEASE_KEEP_ALIVE), buf_slice(&payload)) == ST_OK &&
           request_new_write(q->node, NULL, COMMAND_LEASE_KEEP_ALIVE, buf_slice(&payload), INT64_MAX, on_logged, q);
    buf_fini(&payload);
    free(message.leases);
    q->node->advance->rejects_renewals = !fits;
    return fits;
}

void renewals_on_tick(struct node *n)
{
    n->advance->awaits_expiry = n->lessor->ending > 0;
    if (n->advance->rejects_renewals && (!n->disk->space.is_short || space_log_has_room(n, ROWS_MAX * ROW_BYTES)))
        n->advance->rejects_renewals = false;
}

static void reject_all(struct lease_batch *q, struct buf *responses)
{
    struct reader r = reader_of(buf_slice(&q->rows));

    while (reader_left(&r)) {
        append_row(responses, read_le64(&r), 0, 1);
        read_bytes(&r, ROW_BYTES - 8);
    }
    batch_free(q);
}

static bool needs_log(const struct leases *l, const struct lease *lease)
{
    return lease->is_ending || !lease_can_renew_in_memory(l, lease);
}

/*
 * Keeps a lease alive while its renewal waits for a disk. The sender repeats the request until it is served.
 *
 * Extending a lease is safe even on a deposed leader. But if the renewal needs the log, other members may expire the lease too, and only
 * stopping their clocks prevents that. It delays every other lease, so it is left until half of the TTL has passed.
 */
static void protect_lease(struct node *n, const struct lease *lease)
{
    struct leases *l = &n->state.leases;
    int64_t now_ns = node_lease_clock(n), left_ns = lease_end(l, lease) - now_ns;

    if (left_ns <= 0 || PLANTED(waiting_renewal_ignored))
        return;
    if (!needs_log(l, lease))
        leases_renew_in_memory(l, lease->id, now_ns);
    else if (left_ns / (NS_PER_S / 2) < lease->ttl_s)
        advance_await_renewal(n);
}

static void protect_leases(struct node *n, struct slice rows)
{
    struct reader r = reader_of(rows);

    while (reader_left(&r)) {
        const struct lease *lease;
        read_le64(&r);
        lease = leases_find(&n->state.leases, (int64_t)read_le64(&r));
        if (read_u8(&r) == LEASE_RENEW && lease)
            protect_lease(n, lease);
    }
}

/* Serves a batch after the leadership was confirmed. Renewals that cannot be done in memory go through the log. */
static void serve_batch(struct lease_batch *q)
{
    struct leases *l = &q->node->state.leases;
    struct lease_batch *logged = batch_new(q->node, q->from);
    struct reader r = reader_of(buf_slice(&q->rows));
    CLEANUP(buf_fini) struct buf responses = {0};

    while (reader_left(&r)) {
        uint64_t request = read_le64(&r);
        int64_t id = (int64_t)read_le64(&r);
        enum lease_question question = (enum lease_question)read_u8(&r);
        const struct lease *lease = leases_find(l, id);
        if (lease && question == LEASE_RENEW && needs_log(l, lease)) {
            protect_lease(q->node, lease);
            append_row(&logged->rows, request, id, (uint8_t)question);
            /* The renewal may get the index that the lease had before the restore, and would then not cancel a later expiry. */
            if (lease->is_restored)
                leases_renew_in_memory(l, id, node_lease_clock(q->node));
            continue;
        }
        append_row(&responses, request, result_of(q->node, question, lease), 0);
        if (lease && question == LEASE_RENEW)
            leases_renew_in_memory(l, id, node_lease_clock(q->node));
    }
    if (!buf_len(&logged->rows))
        batch_free(logged);
    else if (!log_renewals(logged))
        reject_all(logged, &responses);
    if (buf_len(&responses))
        send_rows(q->node, RAFT_MSG_LEASES_RESPONSE, q->from, buf_slice(&responses));
}

static void on_confirmed(void *arg, enum status st, struct slice answer)
{
    struct lease_batch *q = arg;

    (void)answer;
    if (st == ST_OK && lessor_is_primary(q->node))
        serve_batch(q); /* otherwise the sender retries with the next leader */
    batch_free(q);
}

/* A renewal must not wait for the expiries of other leases, which may be queued behind bulk data. serve_batch handles its own expiry. */
static bool has_renewal(struct slice rows)
{
    for (size_t end = ROW_BYTES; end <= rows.len; end += ROW_BYTES)
        if (rows.data[end - 1] == LEASE_RENEW)
            return !PLANTED(keep_alive_awaits_expiry);
    return false;
}

static void receive_requests(struct node *n, raft_id from, struct slice rows)
{
    struct lease_batch *q;
    bool is_well_formed = rows.len && rows.len % ROW_BYTES == 0 && rows.len <= ROWS_MAX * ROW_BYTES;

    if (!lessor_is_primary(n) || !is_well_formed || n->requests->stopping)
        return; /* the sender retries */
    protect_leases(n, rows);
    if (n->lessor->questions >= MESSAGES_MAX)
        return;
    q = batch_new(n, from);
    buf_append_slice(&q->rows, rows);
    lessor_expire_due(n);
    if (PLANTED(lease_renewed_unconfirmed))
        on_confirmed(q, ST_OK, slice_of(NULL, 0));
    else /* bypass the request limit, so that other requests cannot block a renewal */
        request_new(n, INT64_MAX, on_confirmed, q, &n->requests->reading)->skips_expiries = has_renewal(rows);
}

void renewals_on_message(struct node *n, const struct raft_message *m)
{
    if (m->entry_count != 1 || !members_look_up(&n->state.members, m->from))
        return;
    if (m->type == RAFT_MSG_LEASES)
        receive_requests(n, m->from, slice_of(m->entries[0]->data, m->entries[0]->len));
    else
        receive_responses(n, slice_of(m->entries[0]->data, m->entries[0]->len));
}
