/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests that clients wait for. A write waits for its entry to be applied here; it is handed to Raft with all others of
 * the same round. A read belongs to a round of ReadIndex: one attempt is under way at a time and serves everything
 * that was asked before it began (etcd: v3_server.go, linearizableReadLoop); a lost attempt is repeated with a fresh context.
 */
#include "raftd/node/core/requests.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/mem.h"
#include "common/planted.h"
#include "raftd/node/internal.h"
#include "raftd/node/lease/lease_renewals.h"

/* etcd repeats a ReadIndex after 500 ms. */
#define READ_RETRY_NS (500 * NS_PER_MS)

void requests_get_lists(struct requests *q, struct request_list *ret_lists[REQUEST_LISTS])
{
    struct request_list *lists[] = {&q->untimed, &q->early, &q->proposing, &q->offered,       &q->undecided,   &q->changing,
                                    &q->reading, &q->asked, &q->reached,   &q->asking_leases, &q->asked_leases};

    _Static_assert(sizeof lists == REQUEST_LISTS * sizeof *lists, "all of them");
    memcpy(ret_lists, lists, sizeof lists);
}

void requests_init(struct node *n)
{
    struct request_list *lists[REQUEST_LISTS];
    struct requests *q = &n->requests;

    requests_get_lists(q, lists);
    for (unsigned i = 0; i < REQUEST_LISTS; i++)
        TAILQ_INIT(lists[i]);
    TAILQ_INIT(&q->handing_over);
    TAILQ_INIT(&q->ending);
    q->earliest_deadline_ns = INT64_MAX;
    /* Unique over restarts of this member: a start nobody had before. */
    q->next_id = PLANTED(request_ids_repeat) ? 0 : rng_next(&n->rng);
    q->next_context = rng_next(&n->rng) | 1;
}

void request_move(struct request_list *to, struct node_request *r)
{
    if (r->list)
        TAILQ_REMOVE(r->list, r, link);
    r->list = to;
    if (to)
        TAILQ_INSERT_TAIL(to, r, link);
}

struct node_request *request_new(struct node *n, int64_t deadline_ns, node_done_fn done_fn, void *arg, struct request_list *list)
{
    struct requests *q = &n->requests;
    struct node_request *r = mem_zero(sizeof *r);
    int64_t now_ns = n->options.now_ns_fn ? n->options.now_ns_fn(n->options.arg) : n->now_ns;
    int64_t latest = now_ns + node_request_timeout_ns(n);

    r->deadline_ns = deadline_ns < latest ? deadline_ns : latest;
    r->done_fn = done_fn;
    r->arg = arg;
    if (r->deadline_ns < q->earliest_deadline_ns)
        q->earliest_deadline_ns = r->deadline_ns;
    q->waiting++;
    request_move(list, r);
    n->options.work_fn(n->options.arg);
    return r;
}

/* Out of every table; its callback is not called. */
static void request_free(struct node *n, struct node_request *r)
{
    struct requests *q = &n->requests;

    if (r->id)
        HASH_DEL(q->by_id, r);
    if (r->entry) {
        q->queued_bytes -= r->entry->len;
        raft_entry_unref(r->entry);
    }
    q->queued_operations -= r->operations;
    raft_entry_unref(r->change);
    request_move(NULL, r);
    q->waiting--;
    free(r);
}

void request_finish(struct node *n, struct node_request *r, enum status st, struct slice answer)
{
    node_done_fn done_fn = r->done_fn;
    void *arg = r->arg;

    request_free(n, r);
    done_fn(arg, st, answer);
}

/*
 * Callbacks may propose, read and cancel. So what ends is put aside first: nobody walks a list that they change, and
 * what they ask for anew does not end with the old.
 */
void requests_finish_ending(struct node *n, enum status st)
{
    while (!TAILQ_EMPTY(&n->requests.ending))
        request_finish(n, TAILQ_FIRST(&n->requests.ending), st, slice_of(NULL, 0));
}

static void finish_all(struct node *n, struct request_list *list, enum status st)
{
    while (!TAILQ_EMPTY(list))
        request_move(&n->requests.ending, TAILQ_FIRST(list));
    requests_finish_ending(n, st);
}

void requests_fini(struct node *n)
{
    struct request_list *lists[REQUEST_LISTS];
    struct requests *q = &n->requests;

    q->stopping = true;
    requests_get_lists(q, lists);
    for (unsigned i = 0; i < REQUEST_LISTS; i++)
        finish_all(n, lists[i], ST_STOPPED);
    finish_all(n, &q->handing_over, ST_STOPPED);
    free(q->batch);
}

uint64_t requests_next_id(struct node *n)
{
    struct requests *q = &n->requests;

    return ++q->next_id ? q->next_id : ++q->next_id;
}

/* Ids count up, so they are their own hash, and neighbours in time are neighbours in the table. */
static void set_id(struct node *n, struct node_request *r, uint64_t id)
{
    r->id = id;
    HASH_ADD_BYHASHVALUE(hh, n->requests.by_id, id, sizeof r->id, (unsigned)id, r);
}

uint64_t request_renumber(struct node *n, struct node_request *r)
{
    if (r->id)
        HASH_DEL(n->requests.by_id, r);
    set_id(n, r, requests_next_id(n));
    return r->id;
}

enum status requests_admit(const struct node *n)
{
    if (n->requests.stopping)
        return ST_STOPPED;
    return n->requests.waiting >= n->options.bounds.pending_max ? ST_TOO_MANY_REQUESTS : ST_OK;
}

static uint64_t apply_lag(const struct node *n)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st.hard.commit > st.applied ? st.hard.commit - st.applied : 0;
}

/* etcd refuses when what is committed runs too far ahead of what is applied. */
static bool apply_lags(const struct node *n)
{
    return apply_lag(n) > n->options.bounds.apply_lag_max && !PLANTED(apply_lag_unbounded);
}

bool node_keeps_up(const struct node *n, bool is_vital)
{
    const struct node_bounds *b = &n->options.bounds;

    if (is_vital)
        return n->requests.waiting < b->pending_max / 2 && n->requests.queued_bytes < b->uncommitted_bytes_max / 2;
    return n->requests.waiting < NODE_BUSY_REQUESTS && n->requests.queued_bytes < space_under_way_max(n) &&
           n->requests.queued_operations < NODE_BUSY_OPERATIONS && apply_lag(n) <= b->apply_lag_max / 2;
}

struct slice request_encode_principal(const struct node *n, const struct principal *who, uint8_t ret_bytes[PRINCIPAL_BYTES_MAX])
{
    return slice_of(ret_bytes, n->members.level < COMMAND_PRINCIPAL_LEVEL ? 0 : principal_encode(who, ret_bytes));
}

struct node_request *request_new_write(struct node *n, const struct principal *who, enum command_kind kind, struct slice payload,
                                       int64_t deadline_ns, node_done_fn done_fn, void *arg)
{
    uint8_t principal[PRINCIPAL_BYTES_MAX];
    struct command header = {.kind = kind,
                             .level = command_row_of(kind)->since,
                             .origin = n->options.member_id,
                             .request = requests_next_id(n),
                             .time_ns = clocks_now(n),
                             .principal = request_encode_principal(n, who, principal)};
    struct node_request *r = request_new(n, deadline_ns, done_fn, arg, &n->requests.proposing);

    /* Also without one: that says that it is the member's own. */
    if (n->members.level >= COMMAND_PRINCIPAL_LEVEL && header.level < COMMAND_PRINCIPAL_LEVEL)
        header.level = COMMAND_PRINCIPAL_LEVEL;
    set_id(n, r, header.request);
    r->entry = command_new(&header, payload.len);
    put_bytes(command_payload_room(r->entry), payload.data, payload.len);
    n->requests.queued_bytes += r->entry->len;
    return r;
}

enum status node_propose(struct node *n, const struct principal *who, enum command_kind kind, struct slice payload, int64_t deadline_ns,
                         node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    return node_take_proposal(n, who, &(struct proposal){.kind = kind, .payload = payload}, deadline_ns, done_fn, arg, ret_request);
}

enum status node_take_proposal(struct node *n, const struct principal *who, const struct proposal *p, int64_t deadline_ns,
                               node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    const struct node_bounds *bounds = &n->options.bounds;
    const struct command_row *row = command_row_of(p->kind);
    struct node_request *r;
    bool is_early = row && !level_has_command(n, row);
    enum status st = row && (!is_early || level_comes(n, row->since)) ? space_admit(n, row, p->payload) : ST_UNKNOWN_METHOD;

    leases_end_due(n);
    if (n->requests.stopping)
        return ST_STOPPED;
    if (p->payload.len > n->options.limits.request_bytes_max)
        return ST_REQUEST_TOO_LARGE;
    if (st == ST_OK && apply_refuses(n, row))
        st = ST_CORRUPT_CLUSTER;
    if (st != ST_OK)
        return st;
    if (n->requests.waiting >= bounds->pending_max || n->requests.queued_bytes > bounds->uncommitted_bytes_max || stall_is_log_full(n) ||
        apply_lags(n))
        return ST_TOO_MANY_REQUESTS;
    st = apply_foresee(n, p);
    if (st != ST_OK)
        return st;
    r = request_new_write(n, who, p->kind, p->payload, deadline_ns, done_fn, arg);
    r->decoded = p->lasts ? p->request : NULL;
    r->operations = p->operations;
    n->requests.queued_operations += r->operations;
    if (is_early)
        request_move(&n->requests.early, r);
    else if (!row->is_vital)
        clocks_hold(n, r);
    if (ret_request)
        *ret_request = r;
    return ST_OK;
}

enum status node_read(struct node *n, int64_t deadline_ns, node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    enum status st = requests_admit(n);
    struct node_request *r;

    if (st != ST_OK)
        return st;
    if (apply_awaits_record(n))
        return ST_CORRUPT; /* the read point would not be reached */
    leases_end_due(n);
    r = request_new(n, deadline_ns, done_fn, arg, &n->requests.reading);
    if (ret_request)
        *ret_request = r;
    return ST_OK;
}

void node_cancel(struct node *n, struct node_request *request)
{
    request_free(n, request);
}

struct node_request *requests_find(struct node *n, uint64_t id)
{
    struct node_request *r = TAILQ_FIRST(&n->requests.offered);

    if (r && r->id == id)
        return r; /* most are applied in their order, and the oldest is the last of its chain in the table */
    HASH_FIND_BYHASHVALUE(hh, n->requests.by_id, &id, sizeof id, (unsigned)id, r);
    return r;
}

struct node_request *requests_of_command(struct node *n, const struct command *c)
{
    return c->origin == n->options.member_id ? requests_find(n, c->request) : NULL;
}

/* The front of the queue, up to a message's worth of bytes, in one call: one batch of the log. */
static enum status send_some_writes(struct node *n)
{
    struct requests *q = &n->requests;
    struct node_request *r;
    size_t count = 0, bytes = 0;
    enum status st;

    TAILQ_FOREACH (r, &q->proposing, link) {
        if (count && bytes + r->entry->len + RAFT_ENTRY_OVERHEAD_BYTES > n->options.message_bytes_max)
            break; /* a forwarded batch travels in one frame */
        q->batch = mem_grow(q->batch, &q->batch_cap, count + 1, sizeof *q->batch);
        q->batch[count++] = r->entry;
        bytes += r->entry->len + RAFT_ENTRY_OVERHEAD_BYTES;
    }
    st = raft_propose(n->raft, q->batch, count);
    for (; st == ST_OK && count; count--)
        offers_on_taken(n, TAILQ_FIRST(&q->proposing));
    return st;
}

static void send_writes(struct node *n)
{
    enum status st = ST_OK;

    while (st == ST_OK && !TAILQ_EMPTY(&n->requests.proposing))
        st = send_some_writes(n);
    if (st == ST_TOO_MANY_REQUESTS)
        finish_all(n, &n->requests.proposing, st);
    /* Without a leader they wait for one, until their deadline. */
}

/* One attempt at a time; what is asked meanwhile waits for the next, for its answer would be too old. */
static void send_reads(struct node *n)
{
    struct requests *q = &n->requests;
    struct node_request *r;

    if (q->read_context && n->now_ns < q->read_retry_at_ns) {
        while (PLANTED(read_joins_attempt) && (r = TAILQ_FIRST(&q->reading)))
            request_move(&q->asked, r);
        return;
    }
    if (TAILQ_EMPTY(&q->reading) && TAILQ_EMPTY(&q->asked)) {
        q->read_context = 0;
        return;
    }
    if (leases_are_behind(n))
        return;
    if (!PLANTED(read_context_reused) || !q->read_context)
        q->read_context = q->next_context++;
    if (raft_read_index(n->raft, q->read_context) != ST_OK) {
        q->read_context = 0; /* no leader: again at the next run */
        return;
    }
    q->read_retry_at_ns = n->now_ns + READ_RETRY_NS;
    while ((r = TAILQ_FIRST(&q->reading)))
        request_move(&q->asked, r);
}

void requests_send_ends(struct node *n)
{
    leases_end_due(n);
    if (!n->leases.ending || TAILQ_EMPTY(&n->requests.proposing)) /* some may have been noticed a moment ago */
        return;
    offers_begin(n);
    send_writes(n);
}

void requests_send(struct node *n)
{
    offers_begin(n);
    send_writes(n);
    changes_send(n);
    renewals_send(n);
    send_reads(n);
}

void requests_on_level(struct node *n)
{
    struct requests *q = &n->requests;
    struct node_request *r, *next;

    for (r = TAILQ_FIRST(&q->early); r; r = next) {
        struct command c;
        const struct command_row *row = command_parse(r->entry, &c) ? command_row_of(c.kind) : NULL;
        next = TAILQ_NEXT(r, link);
        if (level_has_command(n, row))
            request_move(&q->proposing, r);
        else if (!level_comes(n, row->since))
            request_move(&q->ending, r);
    }
    requests_finish_ending(n, ST_UNKNOWN_METHOD);
}

void requests_on_leader(struct node *n, raft_id before, raft_id now)
{
    struct requests *q = &n->requests;
    struct node_request *r;

    q->leader_was_lost |= before != 0;
    if (!now)
        return;
    q->read_context = 0; /* the old leader took the attempt at a read point with it */
    renewals_ask_again(n);
    while ((r = TAILQ_FIRST(&q->reached))) /* and perhaps the point itself (leases_read_point) */
        request_move(&q->reading, r);
    n->options.work_fn(n->options.arg);
}

void requests_on_read_state(struct node *n, const struct raft_read_state *state)
{
    struct requests *q = &n->requests;
    struct node_request *r;

    if (state->context != q->read_context || !q->read_context)
        return; /* the answer of an attempt that was given up */
    q->read_context = 0;
    while ((r = TAILQ_FIRST(&q->asked))) {
        r->index = leases_read_point(n, state->index);
        request_move(&q->reached, r);
    }
}

void requests_on_applied(struct node *n, raft_index applied)
{
    struct node_request *r;

    /* Read points never go down, so the list is in order. */
    while ((r = TAILQ_FIRST(&n->requests.reached)) && (r->index <= applied || PLANTED(read_before_applied)))
        request_finish(n, r, ST_OK, slice_of(NULL, 0));
}

/* Those whose time is over go aside; the earliest deadline of the others. */
static int64_t part_expired(struct node *n, struct request_list *list, int64_t earliest)
{
    struct node_request *r = TAILQ_FIRST(list);

    while (r) {
        struct node_request *next = TAILQ_NEXT(r, link);
        if (r->deadline_ns <= n->now_ns)
            request_move(&n->requests.ending, r);
        else if (r->deadline_ns < earliest)
            earliest = r->deadline_ns;
        r = next;
    }
    return earliest;
}

/* What waits for a large change, or is it, will be done: in a moment, and whatever is said here. */
int64_t requests_deadline_ns(const struct node *n)
{
    return apply_is_under_way(n) ? INT64_MAX : n->requests.earliest_deadline_ns;
}

void requests_expire(struct node *n)
{
    struct request_list *lists[REQUEST_LISTS];
    struct requests *q = &n->requests;
    enum status st = q->leader_was_lost ? ST_TIMEOUT_LEADER_FAIL : ST_TIMEOUT;
    int64_t earliest = INT64_MAX;

    if (n->now_ns < requests_deadline_ns(n))
        return;
    requests_get_lists(q, lists);
    for (unsigned i = 0; i < REQUEST_LISTS; i++)
        earliest = part_expired(n, lists[i], earliest);
    q->earliest_deadline_ns = earliest; /* before the callbacks: they may ask for something earlier */
    requests_finish_ending(n, st);
    if (!n->last_status.leader)
        return;
    q->leader_was_lost = false;
}
