/* SPDX-License-Identifier: Apache-2.0 */
/* The lists of pending requests, their ids and their deadlines. */
#include "raftd/node/core/requests.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/mem.h"
#include "common/planted.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/internal.h"
#include "raftd/state/commands/command_table.h"

/* On a link that is never idle, this ends the wait for a proposal that was lost. NODE_BUSY_BYTES need a third of it at 1 Mbit/s. */
#define LINK_WAIT_NS_MAX (900 * NS_PER_S)

#define REQUEST_LISTS 11 /* whose requests expire in requests_expire; leadership transfers expire separately */
static void requests_get_lists(struct requests *q, struct request_list *ret_lists[REQUEST_LISTS])
{
    struct request_list *lists[] = {&q->untimed, &q->early, &q->proposing, &q->offered,       &q->undecided,   &q->changing,
                                    &q->reading, &q->asked, &q->reached,   &q->asking_leases, &q->asked_leases};

    _Static_assert(sizeof lists == REQUEST_LISTS * sizeof *lists, "all of them");
    memcpy(ret_lists, lists, sizeof lists);
}

void requests_init(struct node *n)
{
    struct request_list *lists[REQUEST_LISTS];
    struct requests *q = n->requests;

    requests_get_lists(q, lists);
    for (unsigned i = 0; i < REQUEST_LISTS; i++)
        TAILQ_INIT(lists[i]);
    TAILQ_INIT(&q->handing_over);
    TAILQ_INIT(&q->ending);
    q->earliest_deadline_ns = INT64_MAX;
    /* Unique over restarts of this member: a start nobody had before. */
    q->next_id = PLANTED(request_ids_repeat) ? 0 : rng_next(&n->rng);
    q->next_context = rng_next(&n->rng) >> 1 | 1; /* it never wraps */
}

void request_move(struct request_list *to, struct node_request *r)
{
    if (r->list)
        TAILQ_REMOVE(r->list, r, link);
    r->list = to;
    if (to)
        TAILQ_INSERT_TAIL(to, r, link);
}

void requests_on_heartbeat(struct node *n)
{
    if (raft_awaits_link(n->raft) && !PLANTED(request_counts_duration))
        n->requests->link_progress_ns = n->now_ns;
}

int64_t node_request_expiry_ns(const struct node *n, int64_t start_ns)
{
    int64_t waited_ns = n->requests->link_progress_ns > start_ns ? n->requests->link_progress_ns - start_ns : 0;

    return start_ns + (waited_ns < LINK_WAIT_NS_MAX ? waited_ns : LINK_WAIT_NS_MAX) + node_request_timeout_ns(n);
}

static void update_deadline(const struct node *n, struct node_request *r)
{
    int64_t expiry_ns = node_request_expiry_ns(n, r->start_ns);

    r->deadline_ns = r->caller_deadline_ns < expiry_ns ? r->caller_deadline_ns : expiry_ns;
}

struct node_request *request_new(struct node *n, int64_t deadline_ns, node_done_fn done_fn, void *arg, struct request_list *list)
{
    struct requests *q = n->requests;
    struct node_request *r = mem_zero(sizeof *r);

    r->start_ns = node_clock(n);
    r->caller_deadline_ns = deadline_ns;
    update_deadline(n, r);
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
    struct requests *q = n->requests;

    if (r->id)
        HASH_DEL(q->by_id, r);
    if (r->entry) {
        q->queued_bytes -= r->entry->len;
        raft_entry_unref(r->entry);
    }
    q->queued_operations -= r->operations;
    raft_entry_unref(r->change);
    request_move(NULL, r);
    q->proposals_pending -= r->is_proposal;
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
    struct node_request *r;

    while ((r = TAILQ_FIRST(&n->requests->ending))) {
        n->requests->proposals_failed += r->is_proposal && st != ST_OK;
        n->requests->reads_failed += r->is_read && st != ST_OK;
        request_finish(n, r, st, slice_of(NULL, 0));
    }
}

void requests_finish_all(struct node *n, struct request_list *list, enum status st)
{
    while (!TAILQ_EMPTY(list))
        request_move(&n->requests->ending, TAILQ_FIRST(list));
    requests_finish_ending(n, st);
}

void requests_fini(struct node *n)
{
    struct request_list *lists[REQUEST_LISTS];
    struct requests *q = n->requests;

    q->stopping = true;
    requests_get_lists(q, lists);
    for (unsigned i = 0; i < REQUEST_LISTS; i++)
        requests_finish_all(n, lists[i], ST_STOPPED);
    requests_finish_all(n, &q->handing_over, ST_STOPPED);
    free(q->batch);
}

uint64_t requests_next_id(struct node *n)
{
    struct requests *q = n->requests;

    return ++q->next_id ? q->next_id : ++q->next_id;
}

/* Ids count up, so they are their own hash, and neighbours in time are neighbours in the table. */
static void set_id(struct node *n, struct node_request *r, uint64_t id)
{
    r->id = id;
    HASH_ADD_BYHASHVALUE(hh, n->requests->by_id, id, sizeof r->id, (unsigned)id, r);
}

uint64_t request_renumber(struct node *n, struct node_request *r)
{
    if (r->id)
        HASH_DEL(n->requests->by_id, r);
    set_id(n, r, requests_next_id(n));
    return r->id;
}

enum status requests_admit(const struct node *n)
{
    if (n->requests->stopping)
        return ST_STOPPED;
    return n->requests->waiting >= n->options.bounds.pending_max ? ST_TOO_MANY_REQUESTS : ST_OK;
}

/* A fence is empty and gets no budget. It may precede the raise to LEVEL_MIN, and release 0.1.0 would read a budget as the request. */
static unsigned header_level(const struct command_row *row, struct slice payload)
{
    return row->has_budget && payload.len ? COMMAND_BUDGET_LEVEL : COMMAND_PRINCIPAL_LEVEL;
}

/* The quota is an option of each member, so the limits that depend on it need it in the log. */
static unsigned quota_log2(const struct node *n)
{
    return n->options.quota_bytes ? 63u - (unsigned)__builtin_clzll(n->options.quota_bytes) : 0;
}

struct node_request *request_new_write(struct node *n, const struct principal *who, enum command_kind kind, struct slice payload,
                                       int64_t deadline_ns, node_done_fn done_fn, void *arg)
{
    uint8_t principal[PRINCIPAL_BYTES_MAX];
    struct command header = {.kind = kind,
                             .level = header_level(command_row_of(kind), payload),
                             .quota_log2 = quota_log2(n),
                             .origin = n->options.member_id,
                             .request = requests_next_id(n),
                             .time_ns = clocks_now(n),
                             .principal = slice_of(principal, principal_encode(who, principal))};
    struct node_request *r;

    if (command_bytes(&header, payload.len) > n->options.bounds.command_bytes_max && !PLANTED(own_command_unbounded))
        return NULL;
    r = request_new(n, deadline_ns, done_fn, arg, &n->requests->proposing);
    set_id(n, r, header.request);
    r->is_proposal = true;
    n->requests->proposals_pending++;
    r->entry = command_new(&header, payload.len);
    if (command_row_of(kind)->has_budget)
        command_set_budget(r->entry, node_command_memory(n), node_command_disk(n));
    put_bytes(command_payload_room(r->entry), payload.data, payload.len);
    n->requests->queued_bytes += r->entry->len;
    return r;
}

void node_cancel(struct node *n, struct node_request *request)
{
    n->requests->proposals_failed += request->is_proposal;
    request_free(n, request);
}

struct node_request *requests_find(struct node *n, uint64_t id)
{
    struct node_request *r;

    HASH_FIND_BYHASHVALUE(hh, n->requests->by_id, &id, sizeof id, (unsigned)id, r);
    return r;
}

struct node_request *requests_of_command(struct node *n, const struct command *c)
{
    return c->origin == n->options.member_id ? requests_find(n, c->request) : NULL;
}

void requests_on_applied(struct node *n, raft_index applied)
{
    struct node_request *r;

    /* The list is in ascending order. */
    while ((r = TAILQ_FIRST(&n->requests->reached)) && (r->index <= applied || PLANTED(read_before_applied)))
        request_finish(n, r, ST_OK, slice_of(NULL, 0));
}

/* Those whose time is over go aside; the earliest deadline of the others. */
static int64_t part_expired(struct node *n, struct request_list *list, int64_t earliest)
{
    struct node_request *r = TAILQ_FIRST(list);

    while (r) {
        struct node_request *next = TAILQ_NEXT(r, link);
        if (list != &n->requests->undecided) /* no transfer decides those */
            update_deadline(n, r);
        if (r->deadline_ns <= n->now_ns)
            request_move(&n->requests->ending, r);
        else if (r->deadline_ns < earliest)
            earliest = r->deadline_ns;
        r = next;
    }
    return earliest;
}

/* What waits for a large change, or is it, will be done: in a moment, and whatever is said here. */
int64_t requests_deadline_ns(const struct node *n)
{
    return state_is_applying(&n->state) ? INT64_MAX : n->requests->earliest_deadline_ns;
}

void requests_expire(struct node *n)
{
    struct request_list *lists[REQUEST_LISTS];
    struct requests *q = n->requests;
    enum status st = q->leader_was_lost ? ST_TIMEOUT_LEADER_FAIL : ST_TIMEOUT;
    int64_t earliest = INT64_MAX;

    if (n->now_ns < requests_deadline_ns(n))
        return;
    requests_get_lists(q, lists);
    for (unsigned i = 0; i < REQUEST_LISTS; i++)
        earliest = part_expired(n, lists[i], earliest);
    q->earliest_deadline_ns = earliest; /* before the callbacks: they may ask for something earlier */
    requests_finish_ending(n, PLANTED(timeout_is_rejection) ? ST_TOO_MANY_REQUESTS : st);
    if (!n->last_status.leader)
        return;
    q->leader_was_lost = false;
}
