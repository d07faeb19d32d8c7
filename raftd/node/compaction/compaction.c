/* SPDX-License-Identifier: Apache-2.0 */
/* Compacting, and clearing up behind it. */
#include "raftd/node/compaction/compaction.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/planted.h"
#include "raftd/node/compaction/kept_hashes.h"
#include "raftd/node/compaction/space_monitor.h"
#include "raftd/node/compaction/space_pressure.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/propose/proposals.h"
#include "raftd/state/commands/command_table.h"

#define TRIM_KEYS 512 /* in a slice: a millisecond at most, of ten million that lie all over the memory */
#define TRIM_PAUSE_NS NS_PER_MS
#define LOOK_NS NS_PER_S          /* for files that are worth it */
#define MARK_NS (100 * NS_PER_MS) /* between two */
#define PAUSE_NS (60 * NS_PER_S)  /* after one that could not be written */
#define TELL_NS (60 * NS_PER_S)
#define RECENT_NS (300 * NS_PER_S)   /* of history, that give way last */
#define STEP_PAUSE_NS (NS_PER_S / 2) /* between two steps of history that gives way: file systems free blocks a little later than files */

static void add_mark(struct node *n)
{
    struct compaction *c = n->compaction;

    if (n->now_ns < c->next_mark_ns)
        return;
    c->next_mark_ns = n->now_ns + MARK_NS;
    c->marks[c->next_mark++ % WRITE_MARKS] = (struct write_mark){mvcc_revision(n->state.store), apply_bytes(n)};
}

/* Of one whose revision is long ago nothing is learned: most of what is left may be history. */
static void note_compaction(struct node *n, mvcc_rev rev)
{
    struct compaction *c = n->compaction;

    c->is_unsettled = false;
    for (unsigned i = 0; i < WRITE_MARKS; i++) {
        const struct write_mark *m = &c->marks[i];
        if (m->revision && m->revision <= rev && (!c->is_unsettled || m->bytes > c->bytes_at_compaction)) {
            c->bytes_at_compaction = m->bytes;
            c->is_unsettled = true;
        }
    }
}

/* Its revisions came without their entries, so marks of before tell nothing about it. */
void compaction_on_restored(struct node *n)
{
    struct compaction *c = n->compaction;

    memset(c->marks, 0, sizeof c->marks);
    c->is_unsettled = false;
    c->alive_bytes = 0;
}

void compaction_start_reclaiming(struct node *n)
{
    n->compaction->is_clearing = true;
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

    return c->is_clearing || c->is_writing || c->removals || n->disk->checkpoint.is_requested || mvcc_has_to_trim(n->state.store);
}

/* ---- by itself ---- */

static void on_proposal_done(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)st; /* if it came to nothing, the next one goes farther */
    (void)answer;
    n->compaction->is_proposed = false;
}

static void propose(struct node *n, mvcc_rev rev)
{
    Etcdserverpb__CompactionRequest r = ETCDSERVERPB__COMPACTION_REQUEST__INIT;

    r.revision = rev;
    n->compaction->is_proposed = propose_message(n, COMMAND_COMPACT, &r.base, on_proposal_done) == ST_OK;
}

/* What the last step has freed. The first look after it may have begun before it. */
static bool is_seen(const struct node *n)
{
    struct wal_space space;

    wal_get_space(n->options.wal, &space);
    return n->now_ns >= n->compaction->step_ns && space.looks > n->compaction->looks + 1;
}

/*
 * Before writes are refused, history gives way. Each member asks for that itself, for it alone knows its disk. What was there before it was started it
 * takes for old.
 */
static mvcc_rev give_way(struct node *n)
{
    struct compaction *c = n->compaction;
    struct history h = {
        .from = mvcc_compact_revision(n->state.store), .recent = c->recent.count ? c->recent.samples[0] : 0, .to = space_history_end(n)};

    if (h.from < 1)
        h.from = 1; /* the empty store: nothing is before it */
    if (PLANTED(history_stays))
        return 0;
    if (n->disk->space.full_rev > h.from)
        return n->disk->space.full_rev; /* nothing is left: others wait */
    return is_seen(n) ? space_pressure_step(&h, n->disk->space.need) : 0;
}

bool compaction_is_complete(const struct node *n, mvcc_rev rev)
{
    return mvcc_compact_revision(n->state.store) >= rev && !compaction_is_reclaiming(n) && is_seen(n);
}

static int64_t retain(struct node *n)
{
    int64_t next_ns, recent_ns;
    bool gives_way;
    mvcc_rev rev = retention_due(&n->compaction->retention, n->now_ns, mvcc_revision(n->state.store), &next_ns);

    n->compaction->recent.time_ns = RECENT_NS;
    (void)retention_due(&n->compaction->recent, n->now_ns, mvcc_revision(n->state.store), &recent_ns);
    if (next_ns > recent_ns)
        next_ns = recent_ns;
    if (n->compaction->is_proposed || !command_is_enabled(&n->state, command_row_of(COMMAND_COMPACT)))
        return next_ns;
    gives_way = !rev || n->last_status.role != RAFT_LEADER;
    if (gives_way)
        rev = give_way(n);
    if (!rev || rev <= mvcc_compact_revision(n->state.store))
        return next_ns;
    propose(n, rev);
    if (gives_way && (!n->compaction->told_ns || n->now_ns - n->compaction->told_ns >= TELL_NS)) {
        n->compaction->told_ns = n->now_ns;
        node_report_event(n, &(struct node_event){.kind = NODE_COMPACTED_FOR_SPACE, .rev = rev});
    }
    return next_ns;
}

/* ---- clearing up ---- */

struct rewrite_job {
    struct node_job job;
    struct mvcc_rewrite *rewrite; /* the store's, until it is ended */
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

/* Their space is there. */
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

/* A slice, behind all that waits for the storage thread: seals, and what others read ahead. */
static void write_on(struct node *n, struct mvcc_rewrite *rewrite)
{
    start(n, rewrite, (struct node_job){.run_fn = run_write, .done_fn = on_written, .free_fn = free_written});
}

/*
 * What could not be written is told, and tried again later: nothing is lost but space. A store that is about to be replaced is not written on: it is to
 * leave whole.
 */
static void on_written(struct node *n, struct node_job *job)
{
    struct rewrite_job *j = (struct rewrite_job *)job;

    if (j->status == ST_OK && !j->is_whole && !n->is_installing) {
        write_on(n, j->rewrite);
        return;
    }
    mvcc_rewrite_end(n->state.store, j->rewrite);
    start(n, j->rewrite, (struct node_job){.run_fn = run_remove, .done_fn = on_removed, .free_fn = free_removal});
    n->compaction->removals++;
    n->compaction->is_writing = false;
    task_queue(&n->compaction->task);
    if (j->status == ST_OK)
        return;
    task_queue_at(&n->compaction->task, n->now_ns + PAUSE_NS);
    n->compaction->is_clearing = false;
    node_report_event(n, &(struct node_event){.kind = NODE_REWRITE_FAILED, .why = j->error.text});
}

/* Not while writes wait for a checkpoint: in memory records are longer than they will be. */
static bool may_settle(const struct node *n)
{
    return n->compaction->is_unsettled && !(node_is_freeing_space(n) && storage_has_to_seal(n)) &&
           (mvcc_is_trimmed(n->state.store) || PLANTED(held_counts_as_alive));
}

static void settle(struct node *n)
{
    struct compaction *c = n->compaction;
    uint64_t used, quota, since = apply_bytes(n) - c->bytes_at_compaction;

    node_get_sizes(n, &used, &quota);
    c->alive_bytes = used > since ? used - since : 0;
    c->is_unsettled = false;
}

/* ---- looking what is worth it ---- */

struct weigh_job {
    struct node_job job;
    struct mvcc_weighing *weighing; /* NULL: it is over */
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

static void weigh_on(struct node *n, struct mvcc_weighing *w);

static void on_weighed(struct node *n, struct node_job *job)
{
    struct weigh_job *j = (struct weigh_job *)job;
    struct mvcc_weighing *w = j->weighing;

    j->weighing = NULL;
    if (!j->is_last) {
        weigh_on(n, w);
        return;
    }
    mvcc_weigh_end(n->state.store, w);
    n->compaction->is_writing = false;
    task_queue(&n->compaction->task);
}

static void weigh_on(struct node *n, struct mvcc_weighing *w)
{
    struct weigh_job *j = mem_zero(sizeof *j);

    j->job = (struct node_job){.run_fn = run_weigh, .done_fn = on_weighed, .free_fn = free_weighing};
    j->weighing = w;
    node_job_start(n, &j->job);
}

static void clear_up_files(struct node *n)
{
    struct mvcc_weighing *weighing;
    struct mvcc_rewrite *rewrite;

    if (n->compaction->is_writing || n->is_installing)
        return;
    /* The other half is for checkpoints meanwhile. */
    mvcc_set_room(n->state.store, space_free_bytes(n) / 2, n->disk->space.need > SPACE_PRESSURE_MAX / 2);
    rewrite = mvcc_rewrite_begin(n->state.store);
    n->disk->checkpoint.is_requested = !rewrite && mvcc_rewrite_awaits_seal(n->state.store);
    weighing = rewrite || n->disk->checkpoint.is_requested ? NULL : mvcc_weigh_begin(n->state.store);
    if (!rewrite && !weighing && !n->disk->checkpoint.is_requested && may_settle(n))
        settle(n);
    n->compaction->is_writing = rewrite || weighing;
    n->compaction->is_clearing = n->compaction->is_clearing && (n->compaction->is_writing || n->disk->checkpoint.is_requested);
    if (rewrite)
        write_on(n, rewrite);
    else if (weighing)
        weigh_on(n, weighing);
}

static void clean_up_step(void *arg)
{
    struct node *n = arg;
    bool has_more = mvcc_trim(n->state.store, TRIM_KEYS);

    task_queue_at(&n->compaction->task, n->now_ns + (has_more ? TRIM_PAUSE_NS : LOOK_NS));
    if (!has_more)
        clear_up_files(n);
}

void compaction_init(struct node *n)
{
    n->compaction->retention = n->options.retention;
    task_init(&n->compaction->task, &n->scheduler, TASK_BACKGROUND, clean_up_step, n);
}

int64_t compaction_on_tick(struct node *n)
{
    struct compaction *c = n->compaction;
    struct wal_space space;
    int64_t retained_ns;

    if (compaction_is_reclaiming(n)) {
        wal_get_space(n->options.wal, &space);
        c->looks = space.looks;
        c->step_ns = n->now_ns + STEP_PAUSE_NS;
    }
    retained_ns = retain(n);
    add_mark(n);
    if (!c->task.is_queued)
        task_queue(&c->task); /* the first time only */
    return retained_ns;
}

bool node_is_reclaiming(const struct node *n, mvcc_rev rev)
{
    return compaction_is_reclaiming(n) || kept_hashes_need(n, rev);
}
