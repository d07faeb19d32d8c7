/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Free space, the quota and the NOSPACE alarm. measure() moves a member between three states:
 *
 *     normal     Writes are accepted. Growing pressure (node_space.need) compacts history early.
 *     freeing    The pressure is at its maximum (makes_room). Writes wait until the history up to full_rev is reclaimed.
 *     short      Freeing did not help, or cannot (is_short). Writes that need space are rejected, and the alarm is raised.
 *
 * A member is "full" in the last two states. A checkpoint is "starved" if it found no space and waits for a retry.
 */
#include "raftd/node/compaction/space_monitor.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/planted.h"
#include "common/u64.h"
#include "mvcc/counters.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/compaction/space_pressure.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/propose/proposals.h"
#include "raftd/state/commands/command_table.h"

#define RETRY_NS (1000 * NS_PER_MS)
#define MEASURE_INTERVAL_NS (10 * NS_PER_MS) /* a measurement visits all segments */
#define STUCK_NS (4 * NS_PER_S)              /* below the request timeout */
#define BACKLOG_FACTOR 2u                    /* the reserve covers memtables of this many times their size */
#define RECOVERY_PARTS 8u                    /* a shortage ends this fraction away from its limit, so that the alarm does not flap */
#define INDEX_RELIEF_PARTS 64u               /* history that takes less than this fraction of the index's limit stays */

static struct wal_space disk_space(const struct node *n)
{
    struct wal_space space;

    wal_get_space(n->options.wal, &space);
    return space;
}

static struct mvcc_stats store_stats(const struct node *n)
{
    struct mvcc_stats stats;

    mvcc_get_stats(n->state.store, &stats);
    return stats;
}

static bool is_freeing_space(const struct node *n)
{
    return n->disk->space.makes_room && !n->disk->space.is_short;
}

/* ---- messages ---- */

static bool fits_while_full(struct node *n, const struct raft_entry *e, const struct command *c)
{
    const struct command_row *row = command_row_of(c->kind);

    if (!row)
        return false;
    if (row->is_vital)
        return true;
    return space_log_has_room(n, e->len) && !space_is_needed_by(n, row, c->payload);
}

static bool takes_entry(struct node *n, const struct raft_entry *e, bool is_full)
{
    struct command c;

    if (!command_parse(e, &c))
        return true;
    if (is_full && !fits_while_full(n, e, &c))
        return false;
    if (c.kind != COMMAND_COMMIT || n->last_status.role != RAFT_LEADER)
        return true;
    return !n->options.admit_commit_fn || n->options.admit_commit_fn(n->options.arg, &c);
}

/* Drops the entries that do not fit or are not admitted. Their senders treat them as lost. */
static enum status step_proposal(struct node *n, const struct raft_message *m, bool is_full)
{
    struct raft_message kept = *m;
    enum status st = ST_OK;

    kept.entries = mem_alloc((m->entry_count + 1) * sizeof(*kept.entries));
    kept.entry_count = 0;
    for (size_t i = 0; i < m->entry_count; i++)
        if (takes_entry(n, m->entries[i], is_full))
            kept.entries[kept.entry_count++] = m->entries[i];
    if (kept.entry_count)
        st = raft_step(n->raft, &kept);
    free(kept.entries);
    return st;
}

static uint64_t entry_bytes_of(const struct raft_message *m)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < m->entry_count; i++)
        bytes += m->entries[i]->len + SPACE_ENTRY_OVERHEAD_BYTES;
    return bytes;
}

/*
 * Returns whether work is in progress that may free space. If not, the compaction that is needed may be in the log after the entries
 * that do not fit.
 */
static bool is_worth_waiting(const struct node *n)
{
    struct raft_status st;

    if (!n->options.compacts_under_pressure || n->disk->space.is_short || n->disk->checkpoint.starved)
        return false;
    if (compaction_is_reclaiming(n) || storage_has_to_seal(n))
        return true;
    raft_get_status(n->raft, &st);
    return n->disk->log.unstored_bytes || st.applied < st.hard.commit;
}

static bool has_space_for(struct node *n, uint64_t bytes)
{
    uint64_t limit = n->options.store_options.memtable_bytes;

    if (!space_log_has_room(n, bytes))
        return false;
    if (is_freeing_space(n))
        return store_stats(n).memtable_bytes / BACKLOG_FACTOR < limit;
    if (n->disk->checkpoint.starved)
        return store_stats(n).memtable_bytes / SPACE_BACKLOG_FACTOR < limit;
    return true;
}

enum status space_step(struct node *n, const struct raft_message *m)
{
    struct node_space *s = &n->disk->space;
    bool is_full = s->is_short || is_freeing_space(n);
    uint64_t bytes = entry_bytes_of(m);

    if (!m->entry_count)
        return raft_step(n->raft, m);
    if (m->type == RAFT_MSG_PROPOSE)
        return step_proposal(n, m, is_full);
    if (is_full && !has_space_for(n, bytes))
        return ST_NO_SPACE;
    if (s->taken_bytes + bytes > s->intake_bytes && is_worth_waiting(n))
        return ST_NO_SPACE;
    s->taken_bytes += bytes;
    return raft_step(n->raft, m);
}

/* ---- measuring ---- */

/* Returns the size of the live data at which a member that exceeded its quota recovers. */
static uint64_t quota_recovery_bytes(const struct node *n)
{
    return n->options.quota_bytes - n->options.quota_bytes / RECOVERY_PARTS;
}

/* Returns the free space at which a member that was short recovers. */
static uint64_t enough_bytes(const struct node *n)
{
    return n->options.space_low_bytes + n->options.space_low_bytes / RECOVERY_PARTS;
}

static bool is_low(const struct node *n)
{
    return disk_space(n).free_bytes < (n->disk->space.is_short ? enough_bytes(n) : n->options.space_low_bytes);
}

static uint64_t left_bytes(const struct node *n)
{
    return u64_minus(space_free_bytes(n), n->options.space_low_bytes);
}

/* Subtracts the memtables, which are large while writes outrun checkpoints and still need space in a segment. */
static uint64_t left_for_writes(const struct node *n)
{
    return u64_minus(left_bytes(n), store_stats(n).memtable_bytes);
}

static uint64_t unapplied_bytes(const struct node *n)
{
    struct raft_status st;
    uint64_t bytes = 0;

    raft_get_status(n->raft, &st);
    for (raft_index i = st.last; i > st.applied && i >= st.first; i--)
        bytes += raft_entry_at(n->raft, i)->len + SPACE_ENTRY_OVERHEAD_BYTES;
    return bytes;
}

/*
 * Sets how many bytes of entries a follower accepts. It leaves room for a checkpoint and a segment rewrite: without them, no history
 * could ever be freed.
 */
static void measure_intake(struct node *n)
{
    struct node_space *s = &n->disk->space;
    uint64_t free_bytes = space_free_bytes(n), kept;

    kept = n->options.space_low_bytes / SPACE_CLEARING_PART + store_stats(n).memtable_bytes;
    s->intake_bytes = u64_minus(free_bytes, kept) / SPACE_WRITE_COPIES;
    s->taken_bytes = unapplied_bytes(n);
}

static void note_measurement(struct node *n)
{
    struct node_space *s = &n->disk->space;
    struct wal_space space = disk_space(n);

    if (space.looks == s->looks)
        return;
    s->looks = space.looks;
    n->applying->measured_bytes = apply_bytes(n);
}

uint64_t node_available_bytes(const struct node *n)
{
    uint64_t used, quota, left = left_bytes(n), of_quota;

    node_get_sizes(n, &used, &quota);
    of_quota = u64_minus(quota, used);
    if (n->disk->space.is_short || space_cluster_is_short(n))
        return 0;
    return MIN(left, of_quota);
}

uint64_t node_disk_floor_bytes(const struct node *n)
{
    struct mvcc_stats stats = store_stats(n);

    return enough_bytes(n) + stats.memtable_bytes + space_pressure_onset(stats.disk_bytes + stats.memtable_bytes);
}

static void add_pressure(struct node_space *s, unsigned pressure, bool compaction_helps)
{
    if (pressure > s->need)
        s->need = pressure;
    if (compaction_helps && pressure > s->history_need)
        s->history_need = pressure;
}

/*
 * Other files may be what fills the disk, and a compaction costs all members their history. So it must bring the free space back to
 * the level of recovery, and history must be a real part of that gain. A checkpoint frees about as much log as the memtable holds.
 */
static void measure_disk_pressure(struct node *n, uint64_t used, uint64_t history_bytes)
{
    struct node_space *s = &n->disk->space;
    uint64_t left = left_for_writes(n), missing = u64_minus(enough_bytes(n), disk_space(n).free_bytes);
    uint64_t least = (s->is_short ? missing : n->options.space_low_bytes) / 8 + 1;
    bool is_full = space_is_short_on_disk(n) || n->disk->checkpoint.starved;
    uint64_t total = left < UINT64_MAX - used ? left + used : UINT64_MAX;
    unsigned pressure = is_full ? SPACE_PRESSURE_MAX : space_pressure_percent(left, total);
    uint64_t reclaimable;

    if (!pressure)
        return;
    if (missing > used) /* even an empty store would leave too little, and writes need not wait */
        return;
    reclaimable = history_bytes + mvcc_dead_bytes(n->state.store) + store_stats(n).memtable_bytes;
    add_pressure(s, pressure, space_pressure_is_relieved(history_bytes, left, least) && reclaimable >= missing);
}

/* When nothing is left, any compaction is worthwhile, because it also measures the live data (compaction.alive_bytes). */
static void measure_quota_pressure(struct node *n, uint64_t used, uint64_t history_bytes)
{
    uint64_t left = n->disk->space.is_quota_used_up ? 0 : u64_minus(n->options.quota_bytes, used);
    unsigned pressure = space_pressure_percent(left, n->options.quota_bytes);

    add_pressure(&n->disk->space, pressure, pressure == SPACE_PRESSURE_MAX || space_pressure_is_relieved(history_bytes, left, 0));
}

/* An index that is full of live keys is no reason to wait, and a revert needs its history (index_limit.h). */
static void measure_index_pressure(struct node *n, uint64_t history_bytes)
{
    uint64_t limit = node_voter_plan(n).index_bytes, left = u64_minus(limit, node_index_bytes(n));

    if (space_pressure_is_relieved(history_bytes, left, limit / INDEX_RELIEF_PARTS))
        add_pressure(&n->disk->space, space_pressure_percent(left, limit), true);
}

static void measure_pressure(struct node *n)
{
    struct mvcc_history_size history = mvcc_history_size(n->state.store);
    uint64_t used, quota;

    n->disk->space.need = n->disk->space.history_need = 0;
    if (!node_compacts_under_pressure(n) || node_is_replica(n)) /* one small replica must not cost the whole cluster its history */
        return;
    node_get_sizes(n, &used, &quota);
    measure_disk_pressure(n, used, history.disk_bytes);
    measure_quota_pressure(n, used, history.disk_bytes);
    measure_index_pressure(n, history.index_bytes);
    if (PLANTED(pressure_without_need))
        add_pressure(&n->disk->space, SPACE_PRESSURE_MAX, true);
}

mvcc_rev space_history_end(const struct node *n)
{
    bool is_short_alone = n->disk->space.is_short && !space_cluster_is_short(n);

    return is_short_alone ? n->disk->space.full_rev : mvcc_revision(n->state.store);
}

/*
 * Members finish clearing up at different times. While the others accept writes again, a member that is still measuring what a compaction
 * has left of its quota delays writes instead of refusing them. Otherwise a client of several members would see NOSPACE come and go.
 */
static bool is_rechecking_quota(const struct node *n)
{
    const struct node_space *s = &n->disk->space;

    if (!s->is_quota_used_up)
        return false;
    if (!n->compaction->is_unsettled && !s->was_unsettled)
        return false;
    return n->now_ns - s->settled_ns < STUCK_NS && !space_cluster_is_short(n);
}

bool node_is_freeing_space(const struct node *n)
{
    return is_freeing_space(n) || is_rechecking_quota(n);
}

/* Returns whether the live data exceeds the quota. */
static bool is_over_quota(const struct node *n)
{
    if (!n->options.quota_bytes)
        return false;
    if (n->disk->space.is_quota_used_up)
        return n->compaction->alive_bytes > quota_recovery_bytes(n);
    return n->compaction->alive_bytes > n->options.quota_bytes;
}

/* alive_bytes is measured only when a compaction has been cleared up. Deletes and freed space make it out of date until then. */
static void note_deletes(struct node *n)
{
    struct node_space *s = &n->disk->space;
    struct mvcc_stats stats = store_stats(n);

    s->has_deletes |= stats.keys < s->keys;
    s->keys = stats.keys;
    if (n->compaction->alive_bytes > stats.disk_bytes + stats.memtable_bytes)
        n->compaction->alive_bytes = stats.disk_bytes + stats.memtable_bytes;
}

static void begin_freeing_space(struct node *n, bool is_second_wait)
{
    struct node_space *s = &n->disk->space;

    s->full_rev = mvcc_revision(n->state.store);
    s->makes_room = true;
    s->has_deletes = false;
    s->is_second_wait = is_second_wait;
    if (!is_second_wait)
        s->full_ns = n->now_ns;
}

/* Returns whether writes can stop waiting. If even the log or a checkpoint finds no space, clients get NOSPACE before they time out. */
static bool is_space_freed(const struct node *n)
{
    if ((n->disk->checkpoint.starved || disk_space(n).is_full) && n->now_ns - n->disk->space.full_ns > STUCK_NS)
        return true;
    if (n->disk->space.history_need == SPACE_PRESSURE_MAX && mvcc_compact_revision(n->state.store) < n->disk->space.full_rev)
        return false;
    return compaction_is_settled(n) && !storage_has_to_seal(n);
}

/* Returns whether the writes since the last wait may have left enough history for another one. */
static bool is_worth_freeing_again(struct node *n)
{
    uint64_t written_bytes = apply_bytes(n) - n->disk->space.went_on_bytes;

    if (n->disk->space.is_short)
        return false;
    if (is_low(n) || n->disk->checkpoint.starved) /* the next write would be rejected */
        return written_bytes > 0;
    return written_bytes > space_in_flight_max(n);
}

/* The measurement may predate the deletes. Only one more wait, so that steady deletes cannot delay writes for ever. */
static bool needs_second_wait(const struct node *n)
{
    const struct node_space *s = &n->disk->space;
    bool has_waited_once = s->full_rev && !s->makes_room && !s->is_second_wait;

    if (!has_waited_once || s->is_short)
        return false;
    return s->has_deletes && is_over_quota(n);
}

/*
 * Makes writes wait until history is compacted and checkpoints have caught up. The next measurement shows whether the live data fits;
 * writes then continue or are rejected. Later writes may have become history too, so writes wait again when that is worthwhile, and
 * always before one is rejected.
 */
static void free_space_if_full(struct node *n)
{
    struct node_space *s = &n->disk->space;

    if (s->need < SPACE_PRESSURE_MAX) {
        s->full_rev = 0;
        s->makes_room = false;
    } else if (s->makes_room) {
        s->makes_room = !is_space_freed(n);
        s->went_on_bytes = apply_bytes(n);
    } else if (!s->full_rev || is_worth_freeing_again(n)) {
        begin_freeing_space(n, false);
    }
    if (needs_second_wait(n))
        begin_freeing_space(n, true);
}

static const char quota_is_used_up[] = "the quota is exceeded";

static const char *shortage_reason(struct node *n)
{
    if (PLANTED(history_counts_as_alive) && n->options.quota_bytes && n->disk->space.need)
        return quota_is_used_up;
    if (is_freeing_space(n))
        return NULL;
    if (n->disk->checkpoint.starved)
        return "no space for a checkpoint";
    if (disk_space(n).is_full)
        return "no space for the next log file";
    if (is_low(n))
        return "free space is below the reserve";
    return is_over_quota(n) ? quota_is_used_up : NULL;
}

static uint64_t missing_bytes(struct node *n)
{
    uint64_t enough = enough_bytes(n);
    struct wal_space space = disk_space(n);
    struct mvcc_stats stats = store_stats(n);

    if (enough < stats.frozen_bytes)
        enough = stats.frozen_bytes;
    if (is_over_quota(n))
        return n->compaction->alive_bytes - quota_recovery_bytes(n);
    return u64_minus(enough, space.free_bytes);
}

/* `why` is NULL if there is enough space. */
static void set_short(struct node *n, const char *why)
{
    bool was = n->disk->space.is_short;

    n->disk->space.is_short = why != NULL;
    n->disk->space.is_quota_used_up = why == quota_is_used_up;
    if (why && !was)
        node_report_event(n, &(struct node_event){.kind = why == quota_is_used_up ? NODE_QUOTA_IS_USED_UP : NODE_SPACE_IS_SHORT,
                                                  .why = why,
                                                  .missing_bytes = missing_bytes(n)});
    else if (!why && was)
        node_report_event(n, &(struct node_event){.kind = NODE_SPACE_RECOVERED});
}

/* Measures the space and the need for compaction together, so that no write is rejected while history could still be freed. */
static void measure(struct node *n)
{
    struct node_space *s = &n->disk->space;

    if (n->now_ns < s->look_at_ns)
        return;
    s->look_at_ns = n->now_ns + MEASURE_INTERVAL_NS;
    note_deletes(n);
    if (s->is_short)
        set_short(n, shortage_reason(n)); /* no history is compacted if there is space again */
    note_measurement(n);
    measure_intake(n);
    measure_pressure(n);
    free_space_if_full(n);
    set_short(n, shortage_reason(n));
    s->was_unsettled = n->compaction->is_unsettled;
    if (!s->was_unsettled)
        s->settled_ns = n->now_ns;
}

static void on_alarm_done(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)st;
    (void)answer;
    n->disk->space.alarm_asked = false;
}

/* Proposes to raise or clear the NOSPACE alarm if it does not match the current state. A replica never raises it. */
static void propose_alarm(struct node *n)
{
    const struct member *me = members_find(&n->state.members, n->options.member_id);
    Etcdserverpb__AlarmRequest r = ETCDSERVERPB__ALARM_REQUEST__INIT;
    bool is_needed;

    if (!me || n->disk->space.alarm_asked || !n->last_status.leader)
        return;
    is_needed = n->disk->space.is_short && (!me->is_replica || PLANTED(replica_raises_alarm));
    if (me->no_space == is_needed)
        return;
    r.action = is_needed ? ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE : ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    r.memberid = me->id;
    r.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    if (propose_message(n, COMMAND_ALARM, &r.base, on_alarm_done) == ST_OK)
        n->disk->space.alarm_asked = true;
}

/* Transfers leadership to a member with space, if those members form a quorum. A leader that cannot apply never sees its alarm. */
static void transfer_leadership(struct node *n)
{
    const struct member *me = members_find(&n->state.members, n->options.member_id);

    if (!n->disk->space.is_short || !me)
        return;
    if (!me->no_space && !n->applying->awaits_flush)
        return;
    if (space_has_quorum(n))
        transfer_offer_lead(n, true);
}

void space_on_starved_seal(struct node *n)
{
    n->disk->space.look_at_ns = 0;
    measure(n);
}

/* Retries a checkpoint only when it could fit: a failed attempt takes the remaining space from the log. */
static void retry_checkpoint(struct node *n)
{
    struct mvcc_seal *seal = n->disk->checkpoint.starved;

    if (!seal || n->disk->checkpoint.is_running || n->is_installing)
        return;
    if (disk_space(n).free_bytes < store_stats(n).frozen_bytes)
        return;
    n->disk->checkpoint.is_running = true;
    n->options.seal_fn(n->options.arg, seal);
}

void space_on_tick(struct node *n)
{
    measure(n);
    propose_alarm(n);
    transfer_leadership(n);
}

void space_on_heartbeat(struct node *n)
{
    if (n->now_ns < n->disk->space.retry_at_ns && !is_freeing_space(n))
        return;
    n->disk->space.retry_at_ns = n->now_ns + RETRY_NS;
    retry_checkpoint(n);
}
