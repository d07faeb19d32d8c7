/* SPDX-License-Identifier: Apache-2.0 */
/* Accessors of the node, its calls to the owner, and jobs for the storage thread. */
#include <sys/param.h>

#include "common/clock.h"
#include "common/planted.h"
#include "raftd/node/core/advance.h"
#include "raftd/node/internal.h"
#include "raftd/state/auth/index_growth.h"
#include "raftd/state/commands/command_table.h"

#include "common/cleanup.h"

#define REQUEST_TIMEOUT_NS (5 * NS_PER_S) /* etcd's ReqTimeout is this plus two election timeouts */

int64_t node_election_timeout_ns(const struct node *n)
{
    return n->options.tick_ns * n->options.election_ticks;
}

int64_t node_request_timeout_ns(const struct node *n)
{
    return REQUEST_TIMEOUT_NS + 2 * node_election_timeout_ns(n);
}

struct scheduler *node_scheduler(struct node *n)
{
    return &n->scheduler;
}

void node_report_event(const struct node *n, const struct node_event *event)
{
    bool is_from_entry = event->kind == NODE_OPERATOR_ACTED || event->kind == NODE_LEVEL_RAISED;
    struct node_event copy = *event;

    copy.is_replayed = is_from_entry && n->state.index <= n->replay_end;
    if (n->options.event_fn)
        n->options.event_fn(n->options.arg, &copy);
}

void node_get_raft_status(const struct node *n, struct raft_status *ret_status)
{
    raft_get_status(n->raft, ret_status);
}

enum status node_get_progress(const struct node *n, uint64_t member_id, struct raft_progress *ret_progress)
{
    return raft_get_progress(n->raft, member_id, ret_progress);
}

struct mvcc *node_store(struct node *n)
{
    return n->state.store;
}

const struct kv_limits *node_limits(const struct node *n)
{
    return &n->options.limits;
}

const struct members *node_members(const struct node *n)
{
    return &n->state.members;
}

bool node_is_learner(const struct node *n)
{
    return members_is_learner(&n->state.members, n->options.member_id);
}

bool node_is_replica(const struct node *n)
{
    return members_is_replica(&n->state.members, n->options.member_id);
}

bool node_is_plain_learner(const struct node *n)
{
    return node_is_learner(n) && !node_is_replica(n);
}

bool node_has_caught_up(const struct node *n)
{
    const struct member *me = members_look_up(&n->state.members, n->options.member_id);

    if (PLANTED(backup_without_state))
        return true;
    if (n->options.catch_up != CATCH_UP_BY_TABLE)
        return n->options.catch_up == CATCH_UP_DONE;
    return me && (me->name[0] || me->client_url_count); /* a restore also sets the name */
}

bool node_is_corrupt(const struct node *n)
{
    const struct member *me = members_look_up(&n->state.members, n->options.member_id);

    return me && me->corrupt;
}

bool node_refuses_reads(const struct node *n)
{
    return node_is_corrupt(n) || n->state.members.corrupt;
}

struct tokens *node_tokens(const struct node *n)
{
    return n->state.tokens;
}

const struct auth *node_auth(const struct node *n)
{
    return &n->state.auth;
}

const struct memory_plan *node_memory_plan(const struct node *n)
{
    return &n->memory;
}

uint64_t node_index_bytes(const struct node *n)
{
    return mvcc_index_bytes(n->state.store) + LEASE_MEMORY_FACTOR * n->state.leases.bytes;
}

bool node_compacts_under_pressure(const struct node *n)
{
    return n->options.compacts_under_pressure;
}

uint64_t node_live_index_bytes(const struct node *n)
{
    uint64_t used = node_index_bytes(n), history = node_compacts_under_pressure(n) ? mvcc_history_size(n->state.store).index_bytes : 0;

    return used > history ? used - history : 0;
}

uint64_t node_index_pool_bytes(const struct node *n)
{
    return n->memory.index_bytes / 2 * 3;
}

/* An index that is larger than its limit and reserve, for example from before the memory was reduced, takes no more from the clients. */
size_t node_client_bytes(const struct node *n)
{
    uint64_t used = node_index_bytes(n) + n->incoming_index_bytes, max = node_index_pool_bytes(n);

    return n->memory.clients_bytes - (used < max ? used : max);
}

size_t node_response_bytes_max(const struct node *n)
{
    size_t bytes = node_client_bytes(n) / 3 * 2;

    return MIN(bytes, RESPONSE_BYTES_MAX);
}

/* Voters that are down count too. A learner or replica must not limit the cluster. */
static uint64_t smallest_voter_memory(const struct node *n)
{
    const struct members *m = &n->state.members;
    uint64_t smallest = UINT64_MAX;

    for (unsigned i = 0; i < m->count; i++) {
        const struct member *x = &m->list[i];
        uint64_t bytes = x->id == n->options.member_id ? n->options.memory_bytes : x->memory_bytes;
        if (!bytes || bytes >= smallest)
            continue;
        if (PLANTED(budget_with_replicas) || (!x->is_replica && !members_is_learner(m, x->id)))
            smallest = bytes;
    }
    return smallest;
}

struct memory_plan node_voter_plan(const struct node *n)
{
    struct memory_plan plan = memory_plan_compute(smallest_voter_memory(n), 0);

    if (n->options.index_bytes_max)
        plan.index_bytes = n->options.index_bytes_max;
    return plan;
}

bool node_is_undersized(const struct node *n)
{
    return n->options.memory_bytes && node_is_learner(n) && n->options.memory_bytes < smallest_voter_memory(n);
}

uint64_t node_command_memory(const struct node *n)
{
    return n->options.command_memory_bytes ? n->options.command_memory_bytes : node_voter_plan(n).command_bytes;
}

void node_get_header(const struct node *n, struct kv_header *ret_header)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    *ret_header = (struct kv_header){
        .cluster_id = n->options.cluster_id,
        .member_id = n->options.member_id,
        .raft_term = st.hard.term,
        .answer_bytes_max = node_response_bytes_max(n),
        .slice_keys = n->options.slice_keys,
        .level = PLANTED(judged_by_program) ? n->options.level : n->state.members.level,
        .leases = &n->state.leases,
    };
}

const struct state *node_state(const struct node *n)
{
    return &n->state;
}

const struct leases *node_leases(const struct node *n)
{
    return state_leases(&n->state);
}

int64_t node_clock(const struct node *n)
{
    return n->options.now_ns_fn ? n->options.now_ns_fn(n->options.arg) : n->now_ns;
}

static struct lease_clock_sample sample_clocks(const struct node *n)
{
    bool has_raw = n->options.raw_ns_fn && !PLANTED(lease_counts_pause);

    return (struct lease_clock_sample){.now_ns = node_clock(n), .raw_ns = has_raw ? n->options.raw_ns_fn(n->options.arg) : 0};
}

int64_t node_lease_clock(const struct node *n)
{
    struct lease_clock_sample at = {.now_ns = node_clock(n), .raw_ns = n->lease_clock.updated.raw_ns};

    /* This runs for every entry, so it reads the raw clock only when a tick is overdue. */
    return lease_clock_read(&n->lease_clock, at.now_ns - n->lease_clock.updated.now_ns > n->lease_clock.gap_ns ? sample_clocks(n) : at);
}

void node_update_lease_clock(struct node *n)
{
    bool counts = advance_can_renew_leases(n) || PLANTED(lease_counts_outage);

    lease_clock_update(&n->lease_clock, sample_clocks(n), counts && !n->options.is_frozen);
}

bool node_tell_voters(const struct node *n, raft_index index, const struct raft_conf *conf)
{
    return !n->options.voters_fn || n->options.voters_fn(n->options.arg, index, members_voters(conf)) || PLANTED(voters_kept_late);
}

bool version_allows_writes(const struct node *n)
{
    return n->state.members.level >= LEVEL_MIN;
}

bool version_is_persisted(const struct node *n, unsigned level)
{
    if (!level || !n->options.level_fn)
        return true;
    return n->options.level_fn(n->options.arg, level) || PLANTED(level_kept_late);
}

/* ---- jobs: they stay listed until they are done, so that node_free can release what they hold ---- */

void node_job_start(struct node *n, struct node_job *job)
{
    TAILQ_INSERT_TAIL(&n->jobs, job, link);
    n->options.job_fn(n->options.arg, job);
}

static void job_end(struct node *n, struct node_job *job)
{
    TAILQ_REMOVE(&n->jobs, job, link);
    job->free_fn(n, job);
}

void node_on_job_done(struct node *n, struct node_job *job)
{
    if (job->done_fn)
        job->done_fn(n, job);
    job_end(n, job);
}

void jobs_fini(struct node *n)
{
    while (!TAILQ_EMPTY(&n->jobs))
        job_end(n, TAILQ_FIRST(&n->jobs));
}
