/* SPDX-License-Identifier: Apache-2.0 */
/* The Ready loop: the one place where core, log, store and requests meet. */
#include "raftd/node/internal.h"

#include <stdlib.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/planted.h"
#include "raftd/node/applier.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/compaction/kept_hashes.h"
#include "raftd/node/compaction/space_monitor.h"
#include "raftd/node/core/advance.h"
#include "raftd/node/core/ahead.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/commit_mark.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/lease/lease_renewals.h"
#include "raftd/node/lease/lessor.h"
#include "raftd/node/propose/proposals.h"
#include "raftd/node/services/compare.h"
#include "raftd/node/services/rollback.h"
#include "raftd/node/services/scrub.h"
#include "raftd/node/services/version_upgrade.h"
#include "raftd/node/snapshot/backup.h"
#include "raftd/node/snapshot/snapshot.h"
#include "raftd/state/commands/command_table.h"

#define FORESEEN_BYTES_MAX (256u * 1024u) /* of entries that are decoded in one turn for what they will read */

static void allocate_subjects(struct node *n)
{
    n->advance = mem_zero(sizeof *n->advance);
    n->ahead = mem_zero(sizeof *n->ahead);
    n->applying = mem_zero(sizeof *n->applying);
    n->requests = mem_zero(sizeof *n->requests);
    n->clocks = mem_zero(sizeof *n->clocks);
    n->disk = mem_zero(sizeof *n->disk);
    n->commit_marks = mem_zero(sizeof *n->commit_marks);
    n->lessor = mem_zero(sizeof *n->lessor);
    n->compaction = mem_zero(sizeof *n->compaction);
    n->kept_hashes = mem_zero(sizeof *n->kept_hashes);
    n->snapshots = mem_zero(sizeof *n->snapshots);
    n->comparing = mem_zero(sizeof *n->comparing);
    n->scrub = mem_zero(sizeof *n->scrub);
    n->upgrade = mem_zero(sizeof *n->upgrade);
    n->rollback = mem_zero(sizeof *n->rollback);
}

static void free_subjects(struct node *n)
{
    void *subjects[] = {n->applying,  n->requests,  n->clocks, n->disk,    n->commit_marks, n->lessor,  n->compaction, n->kept_hashes,
                        n->snapshots, n->comparing, n->scrub,  n->upgrade, n->rollback,     n->advance, n->ahead};

    for (size_t i = 0; i < sizeof subjects / sizeof *subjects; i++)
        free(subjects[i]);
}

enum status node_new(const struct node_options *options, struct node **ret_node, struct error *ret_error)
{
    struct node *n = mem_zero(sizeof *n);
    struct raft_status status;
    enum status st;

    n->options = *options;
    n->memory = memory_plan_compute(options->memory_bytes ? options->memory_bytes : UINT64_MAX, options->limits.request_bytes_max);
    n->rng.state = options->random_seed;
    n->now_ns = options->now_ns;
    n->level_min = options->level_min;
    n->options.limits.level = LEVEL_MIN; /* requests wait for it */
    n->next_tick_ns = options->now_ns + options->tick_ns;
    n->lease_clock = (struct lease_clock){.gap_ns = LEASE_CLOCK_GAP_TICKS * options->tick_ns, .value_ns = options->now_ns};
    scheduler_init(&n->scheduler, options->work_fn, options->arg);
    arena_init(&n->arena);
    TAILQ_INIT(&n->jobs);
    state_init(&n->state, options->store, options->level, options->token_ttl_ns ? options->token_ttl_ns : TOKEN_TTL_NS,
               options->random_seed);
    n->state.record_bytes_max = options->bounds.record_bytes_max;
    tokens_set_memory(n->state.tokens, n->memory.token_bytes);
    allocate_subjects(n);
    requests_init(n);
    clocks_begin(n);
    apply_init(n);
    lessor_init(n);
    compaction_init(n);
    kept_hashes_init(n);
    compare_init(n);
    snapshots_init(n);
    st = restore_all(n, ret_error);
    if (st != ST_OK) {
        node_free(n);
        return st;
    }
    raft_get_status(n->raft, &status);
    n->last_at_start = status.last;
    *ret_node = n;
    return ST_OK;
}

void node_free(struct node *n)
{
    if (!n)
        return;
    requests_fini(n);
    jobs_fini(n);
    snapshots_fini(n);
    mvcc_release(&n->comparing->hashing.hold);
    kept_hashes_fini(n);
    buf_fini(&n->rollback->due.key);
    buf_fini(&n->rollback->due.leases.left_out);
    raft_free(n->raft);
    arena_fini(&n->arena);
    chunk_table_fini(&n->reserve_users);
    buf_fini(&n->applying->answer);
    state_fini(&n->state);
    storage_fini(n);
    free_subjects(n);
    free(n);
}

static void send_read_point(struct node *n, const struct raft_message *m)
{
    struct raft_message copy = *m;

    copy.index = lessor_read_index(n, m->index);
    n->options.send_fn(n->options.arg, &copy);
}

/* To a peer, or to ourselves. */
static void node_send(struct node *n, const struct raft_message *m)
{
    if (m->type == RAFT_MSG_SNAPSHOT)
        snapshot_announced(n, m->to); /* the first chunk says it to the member */
    else if (m->type == RAFT_MSG_READ_INDEX_RESPONSE && m->to != n->options.member_id)
        send_read_point(n, m);
    else if (m->type == RAFT_MSG_HEARTBEAT)
        advance_send_heartbeat(n, m);
    else if (m->to != n->options.member_id)
        n->options.send_fn(n->options.arg, m);
    else if (raft_step(n->raft, m) != ST_OK)
        return; /* to ourselves, and not taken: like any lost message */
}

void node_step(struct node *n, const struct raft_message *m)
{
    bool brings_log = m->type == RAFT_MSG_APPEND || m->type == RAFT_MSG_PULL_RESPONSE;
    enum status st;

    if (brings_log && n->is_installing && !PLANTED(append_while_installing))
        return; /* the commit must not pass what is being installed; what is lost is asked for again */
    if (m->entry_count && (brings_log || m->type == RAFT_MSG_PROPOSE) && stall_is_log_full(n))
        return; /* the disk does not keep up */
    if (members_is_removed(&n->state.members, m->from))
        return; /* for good: whatever it is after */
    ahead_on_message(n, m);
    if (ahead_is_stopping(n))
        return;
    if (m->type == RAFT_MSG_PROPOSE_REFUSED) {
        changes_on_refused(n, m);
        return;
    }
    if (m->type == RAFT_MSG_HASH || m->type == RAFT_MSG_HASH_RESPONSE) {
        compare_on_message(n, m);
        return;
    }
    if (m->type == RAFT_MSG_CLOCK || m->type == RAFT_MSG_CLOCK_RESPONSE) {
        clocks_on_message(n, m);
        return;
    }
    if (m->type == RAFT_MSG_LEASES || m->type == RAFT_MSG_LEASES_RESPONSE) {
        renewals_on_message(n, m);
        return;
    }
    if (m->type == RAFT_MSG_HEARTBEAT || m->type == RAFT_MSG_REMINDER)
        advance_on_message(n, m);
    if (m->type == RAFT_MSG_PROPOSE || m->type == RAFT_MSG_READ_INDEX)
        requests_send_expiries(n);
    if (m->type == RAFT_MSG_READ_INDEX && lessor_has_backlog(n))
        return; /* it is asked again */
    /* A refused write of a follower is a lost one: it is offered anew. */
    st = space_step(n, m);
    if (st != ST_OK && m->type == RAFT_MSG_PROPOSE)
        changes_refuse(n, m, st);
}

void node_on_unreachable(struct node *n, uint64_t member_id)
{
    raft_unreachable(n->raft, member_id);
    snapshots_on_unreachable(n, member_id);
}

void node_on_member_exited(struct node *n, uint64_t member_id)
{
    raft_gone(n->raft, member_id);
}

void node_on_wal(struct node *n)
{
    uint64_t durable = storage_report_durable(n);
    struct raft_message m;

    while (storage_next_message(n, durable, &m))
        node_send(n, &m);
}

void node_on_seal_written(struct node *n, struct mvcc_seal *seal, enum status st, const struct error *error)
{
    if (!storage_on_seal_written(n, seal, st, error)) {
        space_on_starved_seal(n);
        return;
    }
    compaction_on_checkpoint(n);
    storage_forget(n, snapshot_pin(n));
    storage_maybe_seal(n); /* the next one may be due already; with little space, no more writes are accepted before it */
}

void node_voters_kept(struct node *n)
{
    n->applying->awaits_voters = false;
    apply_again(n);
    version_upgrade_step(n);
    receiver_on_voters_kept(n);
}

static int64_t earlier(int64_t a_ns, int64_t b_ns)
{
    return a_ns < b_ns ? a_ns : b_ns;
}

/*
 * The timers that judge the replicated state and propose changes to it. A new timer belongs here, unless a member needs it to catch up or
 * to report its health. Returns when to call it again.
 */
static int64_t tick_with_state(struct node *n, bool is_heartbeat)
{
    int64_t next_ns;

    if (!node_has_caught_up(n) || n->options.is_frozen)
        return INT64_MAX;
    if (is_heartbeat)
        lessor_on_tick(n);
    next_ns = compaction_propose_due(n);
    return earlier(next_ns, rollback_on_tick(n));
}

int64_t node_tick(struct node *n, int64_t now_ns)
{
    bool is_heartbeat = n->next_tick_ns <= now_ns;
    int64_t next;

    n->now_ns = now_ns;
    /* After a pause (a stopped process, a stalled machine) one tick is enough: lost time is no reason for an election. */
    if (now_ns - n->next_tick_ns > n->options.tick_ns * 2)
        n->next_tick_ns = now_ns;
    while (n->next_tick_ns <= now_ns) {
        stall_on_tick(n);
        renewals_on_tick(n);
        ahead_on_tick(n);
        advance_on_tick(n);
        fitness_on_tick(n);
        offers_on_tick(n);
        raft_tick(n->raft);
        requests_on_heartbeat(n);
        n->next_tick_ns += n->options.tick_ns;
        snapshots_on_tick(n);
        space_on_heartbeat(n);
        heal_on_tick(n);
        storage_forget(n, snapshot_pin(n));
    }
    if (is_heartbeat)
        node_update_lease_clock(n);
    space_on_tick(n);
    version_upgrade_step(n);
    lost_writes_on_tick(n);
    requests_expire(n);
    transfers_expire(n);
    compare_on_tick(n);
    scrub_on_tick(n);
    backups_abort_for_space(n);
    compaction_on_tick(n);
    next = earlier(n->next_tick_ns, clocks_on_tick(n));
    next = earlier(next, tick_with_state(n, is_heartbeat));
    scheduler_run(&n->scheduler, now_ns);
    next = earlier(next, scheduler_next_ns(&n->scheduler, now_ns));
    return earlier(next, requests_deadline_ns(n));
}

static void notice_changes(struct node *n)
{
    raft_id before = n->last_status.leader;
    struct raft_status now;

    raft_get_status(n->raft, &now);
    if (now.role == n->last_status.role && now.leader == before && now.hard.term == n->last_status.hard.term)
        return;
    if (now.leader != before)
        requests_on_leader(n, before, now.leader);
    n->last_status = now;
    node_report_event(n, &(struct node_event){.kind = NODE_ROLE_CHANGED, .status = &now});
    if (now.leader != before && n->options.leader_fn)
        n->options.leader_fn(n->options.arg, now.leader);
}

/*
 * Returns whether the next entry, or its next step, has to wait for the disk. A few short entries can write gigabytes, which must fit into
 * the memory and into one segment. The replay at startup flushes on this thread instead of waiting. On a full disk it ends early, with at
 * least as much in memory as the member could hold before the restart.
 */
static bool flush_delays_apply(struct node *n)
{
    if (!storage_is_out_of_memory(n))
        return false;
    if (!n->was_run && storage_seal_now(n))
        compaction_on_checkpoint(n);
    /* The entries that remove the other members must be applied before any message. */
    if (!n->was_run && n->options.force_new_cluster && mvcc_applied_index(n->state.store) + 1 >= n->disk->log.decree_index)
        return false;
    n->applying->awaits_flush = storage_is_out_of_memory(n);
    return n->applying->awaits_flush;
}

/* One batch of the core: store, send, apply, answer. */
static void run_ready(struct node *n, const struct raft_ready *rd)
{
    raft_index applied = 0;
    bool is_put_off = false;

    storage_append(n, rd);
    if (rd->entry_count && n->options.logged_fn)
        n->options.logged_fn(n->options.arg, rd->entries, rd->entry_count);
    for (size_t i = 0; i < rd->message_count; i++)
        node_send(n, &rd->messages[i]);
    for (size_t i = 0; i < rd->message_after_count; i++)
        storage_hold(n, &rd->messages_after_stored[i]);
    for (size_t i = 0; i < rd->committed_count; i++) {
        is_put_off = commit_mark_delays(n, rd->committed[i], rd->committed[rd->committed_count - 1]) || flush_delays_apply(n);
        if (is_put_off)
            break;
        if (i % APPLY_PREFETCH_MAX == 0 && !apply_is_held(n, rd->committed[i]->index))
            apply_prefetch(n, rd->committed + i, rd->committed_count - i);
        is_put_off = apply_budget_is_spent(n) || apply_is_held(n, rd->committed[i]->index) || !apply_entry(n, rd->committed[i]);
        if (is_put_off)
            break;
        applied = rd->committed[i]->index;
    }
    /* The replay leaves a command unfinished only if the disk is full. */
    if (!n->was_run && n->options.force_new_cluster && (n->applying->awaits_flush || state_is_applying(&n->state)))
        n->options.fail_fn(n->options.arg, "--force-new-cluster: the disk has no space to apply the log; free space and start raftd again");
    for (size_t i = 0; i < rd->read_count; i++)
        requests_on_read_state(n, &rd->reads[i]);
    raft_advance(n->raft);
    if (applied)
        raft_applied(n->raft, applied);
    if (is_put_off)
        raft_put_off_applying(n->raft, true);
}

static void run_batches(struct node *n)
{
    struct raft_ready rd;

    requests_send(n);
    while (raft_ready(n->raft, &rd)) {
        run_ready(n, &rd);
        requests_on_applied(n, mvcc_applied_index(n->state.store));
        /* A synchronous log is durable already; and an answered round of reads lets the next one begin. */
        node_on_wal(n);
        requests_send(n);
    }
}

void node_run(struct node *n)
{
    mvcc_rev before = mvcc_revision(n->state.store), compacted = mvcc_compact_revision(n->state.store);
    uint64_t applied = mvcc_applied_index(n->state.store);

    n->applying->turn_bytes = 0;
    run_batches(n);
    /*
     * A lone voter: nobody else can lead, no need to wait for a timeout (etcd ticks ahead). Not before what the log has is
     * applied: nobody campaigns who knows of a change of the members that is not in force (raft.h).
     */
    if (!n->was_run && n->state.members.conf.voter_count == 1 && !raft_conf_is_joint(&n->state.members.conf)) {
        raft_campaign(n->raft);
        run_batches(n);
    }
    n->was_run |= !n->applying->awaits_voters;
    if (!n->lease_clock.is_running)
        node_update_lease_clock(n);
    notice_changes(n);
    transfers_run(n);
    if (n->state.cluster_changed) {
        version_upgrade_step(n);
        requests_on_level(n);
    }
    if (n->state.cluster_changed && n->options.members_fn)
        n->options.members_fn(n->options.arg);
    n->state.cluster_changed = false;
    if (mvcc_revision(n->state.store) != before || mvcc_compact_revision(n->state.store) != compacted)
        n->options.applied_fn(n->options.arg);
    if (mvcc_applied_index(n->state.store) != applied || n->disk->checkpoint.is_requested || n->applying->awaits_flush)
        storage_maybe_seal(n);
    if (n->applying->awaits_flush && !storage_is_out_of_memory(n)) {
        n->applying->awaits_flush = false;
        apply_again(n);
    }
    snapshots_run(n);
    if (storage_is_window_full(n))
        storage_forget(n, snapshot_pin(n));
}

struct mvcc_prefetch *node_prefetch_entries(struct node *n, struct raft_entry *const *entries, size_t count, bool only_spans)
{
    struct kv_prefetch f = {.store = n->state.store, .for_change = true, .only_spans = only_spans};
    struct command c;
    size_t bytes = 0;

    if (n->state.members.conf.voter_count == 1 && !node_is_learner(n))
        return NULL; /* all was read before it was proposed */
    for (size_t i = 0; i < count && bytes < FORESEEN_BYTES_MAX; i++) {
        if (entries[i]->type != RAFT_ENTRY_CONF && command_parse(entries[i], &c)) {
            const struct node_request *own = requests_of_command(n, &c);
            command_fetch(&f, &n->arena, &(struct proposal){.kind = c.kind, .payload = c.payload, .request = own ? own->decoded : NULL});
        }
        bytes += entries[i]->len + RAFT_ENTRY_OVERHEAD_BYTES;
    }
    return f.fetch;
}

struct mvcc_prefetch *node_prefetch_proposal(struct node *n, const struct proposal *p, bool only_spans)
{
    struct kv_prefetch f = {.store = n->state.store,
                            .for_change = apply_checks_proposal(n),
                            .for_response = true,
                            .only_spans = only_spans};

    command_fetch(&f, &n->arena, p);
    return f.fetch;
}

void node_get_activity(const struct node *n, struct node_activity *ret_activity)
{
    struct raft_status raft;
    struct wal_stats wal;

    raft_get_status(n->raft, &raft);
    wal_get_stats(n->options.wal, &wal);
    *ret_activity = (struct node_activity){
        .writes_log = wal_durable(n->options.wal) < n->disk->log.last_ticket,
        .applies = raft.applied < raft.last || node_has_pending_work(n) || version_upgrade_is_pending(n),
        .writes_checkpoint = storage_has_to_seal(n),
        .compacts = node_is_reclaiming(n, mvcc_revision(n->state.store)),
        .transfers_snapshot = !TAILQ_EMPTY(&n->snapshots->senders) || !TAILQ_EMPTY(&n->snapshots->receivers),
        .runs_storage_jobs = !TAILQ_EMPTY(&n->jobs),
        .applied_index = raft.applied,
        .first_index = raft.first,
        .wal_bytes = wal.bytes,
        .wal_syncs = wal.syncs,
        .proposals_pending = n->requests->proposals_pending - n->requests->is_fencing, /* a fence only probes for the others */
        .proposals_failed = n->requests->proposals_failed,
        .reads_failed = n->requests->reads_failed,
        .leases_expired = n->state.leases_expired,
        .receives_snapshot = !TAILQ_EMPTY(&n->snapshots->receivers),
    };
}
