/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes lease expirations and lease checkpoints. */
#include "raftd/node/lease/lessor.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/planted.h"
#include "proto/state.pb-c.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/state/commands/command_table.h"

#define ENDS_MAX 500u      /* leases per command */
#define END_KEYS_MAX 5000u /* keys after which a command takes no further lease, so that other writes can run */
#define ENDINGS_MAX 8u     /* commands in flight */
#define SCAN_MAX 4000u     /* leases examined per call */

/* As in etcd: 1.5 election timeouts, rounded up to seconds. */
int64_t node_lease_ttl_min(const struct node *n)
{
    return (node_election_timeout_ns(n) * 3 / 2 + NS_PER_S - 1) / NS_PER_S;
}

int64_t node_new_lease_id(struct node *n)
{
    int64_t id;

    do
        id = (int64_t)(requests_next_id(n) & INT64_MAX);
    while (!id || leases_find(&n->state.leases, id));
    return id;
}

static void on_ended(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)st; /* leases that remain become due again */
    (void)answer;
    n->lessor->ending--;
    if (n->lessor->is_behind)
        n->options.work_fn(n->options.arg);
}

/* leases_next_expired, leases_next_checkpoint */
typedef const struct lease *(*next_lease_fn)(struct leases *l, bool leads, int64_t now_ns, unsigned *left);

/* Proposes one command for `lease` and the following ones from next_fn. */
static void propose(struct node *n, const struct lease *lease, next_lease_fn next_fn, bool leads, int64_t now_ns, unsigned *left)
{
    struct leases *l = &n->state.leases;
    Raftfs__State__LeaseEnd message = RAFTFS__STATE__LEASE_END__INIT;
    Raftfs__State__EndedLease rows[ENDS_MAX], *all[ENDS_MAX];
    CLEANUP(buf_fini) struct buf payload = {0};
    size_t keys = 0;

    message.leases = all;
    do {
        Raftfs__State__EndedLease *row = all[message.n_leases] = &rows[message.n_leases];
        int64_t left_ns = lease_end(l, lease) - now_ns;
        raftfs__state__ended_lease__init(row);
        row->id = lease->id;
        row->renewed = lease->renewed;
        row->left_ms = left_ns > 0 ? (uint64_t)(left_ns / NS_PER_MS + 1) : 0;
        message.n_leases++;
        keys += row->left_ms ? 0 : lease->key_count;
        /* Retry soon, because the proposal may be rejected under load. A duplicate expiry is harmless. */
        if (!row->left_ms)
            leases_mark_ending(l, lease->id,
                               now_ns + (PLANTED(expiry_retried_late) ? node_request_timeout_ns(n) : node_election_timeout_ns(n)));
    } while (message.n_leases < ENDS_MAX && keys < END_KEYS_MAX && (lease = next_fn(l, leads, now_ns, left)));
    buf_commit(&payload,
               raftfs__state__lease_end__pack(&message, buf_reserve(&payload, raftfs__state__lease_end__get_packed_size(&message))));
    n->lessor->ending += request_new_write(n, NULL, COMMAND_LEASE_END, buf_slice(&payload), INT64_MAX, on_ended, n) != NULL;
}

bool lessor_is_primary(const struct node *n)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st.role == RAFT_LEADER && st.hard.term == n->state.leases.term;
}

/* Returns when to call it again, by the lease clock. */
static int64_t propose_expiries(struct node *n)
{
    struct leases *l = &n->state.leases;
    int64_t now_ns, over_ns, due_ns = leases_next_due(l);
    const struct lease *lease;
    unsigned left = SCAN_MAX;
    bool leads, ends;
    unsigned endings_max;

    n->lessor->is_behind = false;
    if (due_ns == INT64_MAX || n->requests->stopping || PLANTED(lease_without_end))
        return INT64_MAX;
    now_ns = node_lease_clock(n);
    if (due_ns > now_ns)
        return due_ns;
    leads = lessor_is_primary(n);
    ends = space_admit(n, command_row_of(COMMAND_LEASE_END), slice_of(NULL, 0)) == ST_OK;
    endings_max = leads ? ENDINGS_MAX : !PLANTED(lease_ended_by_leader_alone);
    over_ns = now_ns - (leads ? 0 : node_election_timeout_ns(n));
    while (n->lessor->ending < endings_max && (lease = leases_next_expired(l, leads, over_ns, &left)) && ends)
        propose(n, lease, leases_next_expired, leads, over_ns, &left);
    due_ns = leases_next_due(l);
    n->lessor->is_behind = leads && ends && due_ns <= now_ns;
    return due_ns > now_ns ? due_ns : INT64_MAX; /* a tick comes anyway */
}

void lessor_expire_due(struct node *n)
{
    if (leases_count(&n->state.leases) && lessor_is_primary(n))
        propose_expiries(n);
    else
        n->lessor->is_behind = false;
}

static void propose_checkpoints(struct node *n)
{
    int64_t now_ns = node_lease_clock(n);
    unsigned left = SCAN_MAX;
    const struct lease *lease;

    if (n->requests->stopping || n->lessor->ending)
        return; /* checkpoints are not urgent */
    lease = leases_next_checkpoint(&n->state.leases, lessor_is_primary(n), now_ns, &left);
    if (lease)
        propose(n, lease, leases_next_checkpoint, true, now_ns, &left);
}

static void expire_step(void *arg)
{
    struct node *n = arg;
    int64_t due_ns;

    propose_checkpoints(n);
    due_ns = lease_clock_when(&n->lease_clock, propose_expiries(n));
    if (due_ns != INT64_MAX)
        task_queue_at(&n->lessor->task, due_ns);
}

void lessor_init(struct node *n)
{
    task_init(&n->lessor->task, &n->scheduler, TASK_APPLY, expire_step, n);
}

void lessor_on_tick(struct node *n)
{
    if (leases_count(&n->state.leases))
        task_queue(&n->lessor->task);
}

bool lessor_has_backlog(struct node *n)
{
    if (n->lessor->is_behind)
        lessor_expire_due(n);
    return n->lessor->is_behind;
}

/* An expiry that was in flight when Raft chose the read index is applied by now, or is at most at the end of the log. */
raft_index lessor_read_index(const struct node *n, raft_index index)
{
    struct raft_status st;

    if (index < n->state.lease_expiry_index)
        index = n->state.lease_expiry_index;
    if (!n->lessor->ending)
        return index;
    raft_get_status(n->raft, &st);
    return st.role == RAFT_LEADER && st.last > index ? st.last : index;
}
