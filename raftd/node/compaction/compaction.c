/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes automatic compactions, and reclaims the space of compacted history. */
#include "raftd/node/compaction/compaction.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/counters.h"
#include "raftd/node/compaction/kept_hashes.h"
#include "raftd/node/compaction/space_monitor.h"
#include "raftd/node/compaction/space_pressure.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/propose/proposals.h"
#include "raftd/state/auth/rollback_rules.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/author.h"

#define TRIM_KEYS 512 /* per batch: at most 1 ms, even with ten million keys */
#define TRIM_PAUSE_NS NS_PER_MS
#define SCAN_INTERVAL_NS NS_PER_S /* between searches for segments to rewrite */
#define MARK_NS (100 * NS_PER_MS) /* between write marks */
#define RETRY_NS (60 * NS_PER_S)  /* after a failed rewrite */
#define REPORT_INTERVAL_NS (60 * NS_PER_S)
#define RECENT_NS (300 * NS_PER_S)   /* under space pressure, history this recent is compacted last */
#define STEP_PAUSE_NS (NS_PER_S / 2) /* between compactions under pressure: file systems free blocks with a delay */

#define HOLD_SECONDS_MAX (31ll * 24 * 3600) /* a publication with a longer deadline does not extend the retention */

static void add_mark(struct node *n)
{
    struct compaction *c = n->compaction;

    if (n->now_ns < c->next_mark_ns)
        return;
    c->next_mark_ns = n->now_ns + MARK_NS;
    c->marks[c->next_mark++ % WRITE_MARKS] = (struct write_mark){mvcc_revision(n->state.store), apply_bytes(n)};
}

/* A compaction to a revision older than all marks reveals nothing about the live size: most of the rest may be history. */
static void note_compaction(struct node *n, mvcc_rev rev)
{
    struct compaction *c = n->compaction;

    c->is_unsettled = false;
    for (unsigned i = 0; i < WRITE_MARKS; i++) {
        const struct write_mark *m = &c->marks[i];
        if (!m->revision || m->revision > rev)
            continue;
        if (!c->is_unsettled || m->bytes > c->bytes_at_compaction) {
            c->bytes_at_compaction = m->bytes;
            c->is_unsettled = true;
        }
    }
}

/* A snapshot brings revisions without their entries, so the earlier marks do not apply. */
void compaction_on_restored(struct node *n)
{
    struct compaction *c = n->compaction;

    memset(c->marks, 0, sizeof c->marks);
    c->is_unsettled = false;
    c->alive_bytes = 0;
}

void compaction_start_reclaiming(struct node *n)
{
    n->compaction->is_reclaiming = true;
    task_queue(&n->compaction->task);
}

void compaction_on_checkpoint(struct node *n)
{
    task_queue(&n->compaction->task);
}

void compaction_on_applied(struct node *n)
{
    compaction_start_reclaiming(n);
    note_compaction(n, mvcc_compact_revision(n->state.store));
}

bool compaction_is_reclaiming(const struct node *n)
{
    const struct compaction *c = n->compaction;
    bool has_file_work = c->is_writing || c->removals || n->disk->checkpoint.is_requested;

    return c->is_reclaiming || has_file_work || mvcc_has_to_trim(n->state.store);
}

/* ---- automatic compaction ---- */

static void on_proposal_done(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)st; /* after a failure, the next compaction covers this one */
    (void)answer;
    n->compaction->is_proposed = false;
}

/* Returns whether the free space was measured after the last compaction. The first measurement may have started too early. */
static bool is_space_measured(const struct node *n)
{
    struct wal_space space;

    wal_get_space(n->options.wal, &space);
    return n->now_ns >= n->compaction->step_ns && space.looks > n->compaction->looks + 1;
}

/*
 * Returns the revision to compact under space pressure, or 0. Each member decides for itself, because only it knows its disk. History
 * from before its start counts as old.
 */
static mvcc_rev pressure_revision(struct node *n)
{
    struct compaction *c = n->compaction;
    struct history h = {
        .from = mvcc_compact_revision(n->state.store), .recent = c->recent.count ? c->recent.samples[0] : 0, .to = space_history_end(n)};

    if (h.from < 1)
        h.from = 1; /* the revision of the empty store */
    if (PLANTED(history_stays))
        return 0;
    if (n->disk->space.full_rev > h.from && n->disk->space.history_need == SPACE_PRESSURE_MAX)
        return n->disk->space.full_rev; /* no space is left, and writes are waiting */
    return is_space_measured(n) ? space_pressure_step(&h, n->disk->space.history_need) : 0;
}

bool compaction_is_settled(const struct node *n)
{
    return !compaction_is_reclaiming(n) && is_space_measured(n);
}

/* Keeps the history that a pending rollback needs if its author is removed (rollback_rules.h). */
static void spare_rollback(void *arg, const struct mvcc_kv *kv, struct slice directory, int64_t seconds)
{
    mvcc_rev *rev = arg;

    (void)directory;
    if (kv->mod_rev <= *rev && author_user_id(kv->author) && seconds <= HOLD_SECONDS_MAX)
        *rev = kv->mod_rev - 1;
}

static bool read_time(void *store, mvcc_rev rev, int64_t *ret_time_ns)
{
    return mvcc_revision_time(store, rev, ret_time_ns) == ST_OK;
}

/* Only the leader proposes the result, so the others do not read the history. An unsettled clock may have an outdated correction. */
static mvcc_rev retention_revision(struct node *n, int64_t *ret_next_ns)
{
    struct retention *r = &n->compaction->retention;
    struct mvcc *store = n->state.store;
    bool reads = n->now_ns >= r->next_ns && r->time_ns && n->last_status.role == RAFT_LEADER && n->clocks->is_settled;
    struct retention_history history = {
        .wall_ns = reads ? clocks_now(n) : 0, .compact_rev = mvcc_compact_revision(store), .time_fn = read_time, .arg = store};

    return retention_due(r, n->now_ns, mvcc_revision(store), reads ? &history : NULL, ret_next_ns);
}

int64_t compaction_propose_due(struct node *n)
{
    Etcdserverpb__CompactionRequest request = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    int64_t next_ns, recent_ns;
    bool is_under_pressure;
    mvcc_rev rev = retention_revision(n, &next_ns);

    n->compaction->recent.time_ns = RECENT_NS;
    (void)retention_due(&n->compaction->recent, n->now_ns, mvcc_revision(n->state.store), NULL, &recent_ns);
    if (next_ns > recent_ns)
        next_ns = recent_ns;
    if (n->compaction->is_proposed || !version_allows_writes(n))
        return next_ns;
    is_under_pressure = !rev || n->last_status.role != RAFT_LEADER;
    if (is_under_pressure)
        rev = pressure_revision(n);
    else if (rollback_for_each(n->state.store, spare_rollback, &rev) != ST_OK)
        return next_ns;
    if (!rev || rev <= mvcc_compact_revision(n->state.store))
        return next_ns;
    request.revision = rev;
    n->compaction->is_proposed = propose_message(n, COMMAND_COMPACT, &request.base, on_proposal_done) == ST_OK;
    if (is_under_pressure && (!n->compaction->reported_ns || n->now_ns - n->compaction->reported_ns >= REPORT_INTERVAL_NS)) {
        n->compaction->reported_ns = n->now_ns;
        node_report_event(n, &(struct node_event){.kind = NODE_COMPACTED_FOR_SPACE, .rev = rev});
    }
    return next_ns;
}

/* ---- rewriting segments ---- */

struct rewrite_job {
    struct node_job job;
    struct mvcc_rewrite *rewrite; /* owned by the store until mvcc_rewrite_end */
    bool is_whole;
    enum status status;
    struct error error;
};

static void run_write(struct node_job *job)
{
    struct rewrite_job *j = (struct rewrite_job *)job;

    j->status = mvcc_rewrite_write(j->rewrite, &j->is_whole, &j->error);
}

static void free_written(struct node *n, struct node_job *job)
{
    (void)n;
    free(job);
}

static void run_remove(struct node_job *job)
{
    struct rewrite_job *j = (struct rewrite_job *)job;

    mvcc_rewrite_free(j->rewrite);
    j->rewrite = NULL;
}

static void on_removed(struct node *n, struct node_job *job)
{
    (void)job;
    n->compaction->removals--;
}

static void free_removal(struct node *n, struct node_job *job)
{
    (void)n;
    run_remove(job); /* if it has not run */
    free(job);
}

static struct rewrite_job *start(struct node *n, struct mvcc_rewrite *rewrite, struct node_job job)
{
    struct rewrite_job *j = mem_zero(sizeof *j);

    j->job = job;
    j->rewrite = rewrite;
    node_job_start(n, &j->job);
    return j;
}

static void on_written(struct node *n, struct node_job *job);

/* Queues one batch after the jobs that already wait for the storage thread, such as checkpoints and prefetches. */
static void queue_rewrite(struct node *n, struct mvcc_rewrite *rewrite)
{
    start(n, rewrite, (struct node_job){.run_fn = run_write, .done_fn = on_written, .free_fn = free_written});
}

/*
 * A failed rewrite only costs space, so it is reported and retried later. A rewrite stops when a snapshot is being installed, so that
 * the old store can be removed as a whole.
 */
static void on_written(struct node *n, struct node_job *job)
{
    struct rewrite_job *j = (struct rewrite_job *)job;

    if (j->status == ST_OK && !j->is_whole && !n->is_installing) {
        queue_rewrite(n, j->rewrite);
        return;
    }
    mvcc_rewrite_end(n->state.store, j->rewrite);
    if (mvcc_rewrite_has_repaired(j->rewrite))
        node_report_event(n, &(struct node_event){.kind = NODE_SEGMENT_REPAIRED});
    start(n, j->rewrite, (struct node_job){.run_fn = run_remove, .done_fn = on_removed, .free_fn = free_removal});
    n->compaction->removals++;
    n->compaction->is_writing = false;
    task_queue(&n->compaction->task);
    if (j->status == ST_OK)
        return;
    task_queue_at(&n->compaction->task, n->now_ns + RETRY_NS);
    n->compaction->is_reclaiming = false;
    node_report_event(n, &(struct node_event){.kind = NODE_REWRITE_FAILED, .why = j->error.text});
}

/* The live size is not measured while writes wait for a checkpoint: records are larger in memory than in a segment. */
static bool can_measure_live_size(const struct node *n)
{
    if (!n->compaction->is_unsettled)
        return false;
    if (node_is_freeing_space(n) && storage_has_to_seal(n))
        return false;
    return mvcc_is_trimmed(n->state.store) || PLANTED(held_counts_as_alive);
}

/* Reclaiming also ends when the disk has no room for a rewrite. The history that then remains is not live data. */
static void measure_live_size(struct node *n)
{
    struct compaction *c = n->compaction;
    uint64_t used, quota, excluded = apply_bytes(n) - c->bytes_at_compaction + mvcc_reclaimable_bytes(n->state.store);

    node_get_sizes(n, &used, &quota);
    c->alive_bytes = used > excluded ? used - excluded : 0;
    n->disk->space.was_unsettled = true; /* a whole compaction can fit between two measurements of the space */
    c->is_unsettled = false;
}

/* ---- measuring the garbage in segments ---- */

struct weigh_job {
    struct node_job job;
    struct mvcc_weighing *weighing; /* NULL after on_weighed has taken it */
    bool is_last;
};

static void run_weigh(struct node_job *job)
{
    struct weigh_job *j = (struct weigh_job *)job;

    j->is_last = mvcc_weigh(j->weighing);
}

static void free_weighing(struct node *n, struct node_job *job)
{
    struct weigh_job *j = (struct weigh_job *)job;

    (void)n;
    mvcc_weigh_free(j->weighing);
    free(j);
}

static void queue_measurement(struct node *n, struct mvcc_weighing *w);

static void on_weighed(struct node *n, struct node_job *job)
{
    struct weigh_job *j = (struct weigh_job *)job;
    struct mvcc_weighing *w = j->weighing;

    j->weighing = NULL;
    if (!j->is_last) {
        queue_measurement(n, w);
        return;
    }
    mvcc_weigh_end(n->state.store, w);
    n->compaction->is_writing = false;
    task_queue(&n->compaction->task);
}

static void queue_measurement(struct node *n, struct mvcc_weighing *w)
{
    struct weigh_job *j = mem_zero(sizeof *j);

    j->job = (struct node_job){.run_fn = run_weigh, .done_fn = on_weighed, .free_fn = free_weighing};
    j->weighing = w;
    node_job_start(n, &j->job);
}

static void reclaim_segments(struct node *n)
{
    struct mvcc_weighing *weighing = NULL;
    struct mvcc_rewrite *rewrite;

    if (n->compaction->is_writing || n->is_installing)
        return;
    /* Leave the other half for checkpoints that run meanwhile. */
    mvcc_set_room(n->state.store, space_free_bytes(n) / 2, n->disk->space.need > SPACE_PRESSURE_MAX / 2);
    rewrite = mvcc_rewrite_begin(n->state.store);
    n->disk->checkpoint.is_requested = !rewrite && mvcc_rewrite_awaits_seal(n->state.store);
    if (!rewrite && !n->disk->checkpoint.is_requested) {
        weighing = mvcc_weigh_begin(n->state.store);
        if (!weighing && can_measure_live_size(n))
            measure_live_size(n);
    }
    n->compaction->is_writing = rewrite || weighing;
    n->compaction->is_reclaiming = n->compaction->is_reclaiming && (n->compaction->is_writing || n->disk->checkpoint.is_requested);
    if (rewrite)
        queue_rewrite(n, rewrite);
    else if (weighing)
        queue_measurement(n, weighing);
}

static void reclaim_step(void *arg)
{
    struct node *n = arg;
    bool has_more = mvcc_trim(n->state.store, TRIM_KEYS);

    task_queue_at(&n->compaction->task, n->now_ns + (has_more ? TRIM_PAUSE_NS : SCAN_INTERVAL_NS));
    if (!has_more)
        reclaim_segments(n);
}

void compaction_init(struct node *n)
{
    n->compaction->retention = n->options.retention;
    task_init(&n->compaction->task, &n->scheduler, TASK_BACKGROUND, reclaim_step, n);
}

void compaction_on_tick(struct node *n)
{
    struct compaction *c = n->compaction;
    struct wal_space space;

    if (compaction_is_reclaiming(n)) {
        wal_get_space(n->options.wal, &space);
        c->looks = space.looks;
        c->step_ns = n->now_ns + STEP_PAUSE_NS;
    }
    add_mark(n);
    if (!c->task.is_queued)
        task_queue(&c->task); /* the first time only */
}

bool node_is_reclaiming(const struct node *n, mvcc_rev rev)
{
    return compaction_is_reclaiming(n) || kept_hashes_need(n, rev);
}
