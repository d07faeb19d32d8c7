/* SPDX-License-Identifier: Apache-2.0 */
/* The node's side of applying entries. The deterministic side is in raftd/state/state_apply.c. */
#include "raftd/node/applier.h"

#include "common/limits.h"
#include "common/planted.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/compaction/kept_hashes.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/propose/index_limit.h"
#include "raftd/node/services/rollback.h"
#include "raftd/node/services/version_upgrade.h"
#include "raftd/state/state_apply.h"

#define TAKEN_BYTES_MIN (1u << 20) /* a shorter response is copied, and its buffer reused */

/* Every member logs the action, because the member that took the request may be gone. A member's own commands have no principal. */
static void report_audit(const struct node *n, const struct audit_record *audit, struct slice principal, uint64_t origin)
{
    struct principal who;

    if (!audit->act || !principal.len || !principal_decode(principal, &who))
        return;
    node_report_event(n, &(struct node_event){.kind = NODE_OPERATOR_ACTED,
                                              .act = audit->act,
                                              .whom = audit->whom,
                                              .member = audit->member,
                                              .index = n->state.index,
                                              .principal = &who,
                                              .asked = origin});
}

/* Leaves room for a head before the response, in case node_take_response hands the buffer over. */
static void clear_answer(struct node *n)
{
    struct buf *b = &n->applying->answer;

    buf_clear(b);
    (void)buf_reserve(b, NODE_ANSWER_HEAD_BYTES);
    b->start = b->end = NODE_ANSWER_HEAD_BYTES;
}

/* Keeps a buffer that is mostly empty: the caller accounts only for the length of the response. */
bool node_take_response(struct node *n, struct slice answer, struct buf *ret_answer)
{
    struct buf *b = &n->applying->answer;

    if (answer.len < TAKEN_BYTES_MIN || answer.len < b->cap / 4 || answer.data != buf_slice(b).data)
        return false;
    b->start -= NODE_ANSWER_HEAD_BYTES;
    *ret_answer = *b;
    buf_init(b);
    return true;
}

void node_allow_deferred(struct node_request *r)
{
    r->allows_deferred = true;
}

struct kv_deferred *node_deferred_response(struct node *n, struct slice answer)
{
    return n->applying->deferred.gap_count && answer.data == buf_slice(&n->applying->answer).data ? &n->applying->deferred : NULL;
}

/* `waiting` is NULL if no client waits for the entry on this member. */
static void answer(struct node *n, const struct raft_entry *e, struct node_request *waiting, enum status st)
{
    lost_writes_on_applied(n, e->term, waiting);
    if (waiting)
        request_finish(n, waiting, st, st == ST_OK ? buf_slice(&n->applying->answer) : slice_of(NULL, 0));
}

/* The number of voters is made durable first: after a crash, the only voter must not take itself for one of three. */
static bool apply_conf(struct node *n, const struct raft_entry *e)
{
    struct conf_entry c = {0};
    const struct membership_entry *m = &c.membership;
    enum status st = state_check_conf(&n->state, e, &n->arena, &c);

    if (st == ST_OK && !node_tell_voters(n, e->index, &c.conf)) {
        arena_reset(&n->arena);
        return false;
    }
    if (st == ST_OK)
        st = raft_apply_conf_change(n->raft, &c.change, &c.conf);
    state_apply_conf(&n->state, e, st == ST_OK ? &c : NULL);
    if (st == ST_OK && !c.is_leave)
        report_audit(n, &(struct audit_record){.act = membership_describe(m->change.kind), .member = m->change.id}, m->principal,
                     m->origin);
    arena_reset(&n->arena);
    clear_answer(n);
    answer(n, e, m->origin == n->options.member_id ? requests_find(n, m->request) : NULL, st);
    return true;
}

/* Returns why the member cannot wait for an unreadable record, or NULL if it can. */
static const char *why_not_wait(const struct node *n, enum apply_progress progress)
{
    if (progress == APPLY_TORN)
        return "a record became unreadable while an entry was being applied; check the disk and restart raftd";
    if (!mvcc_is_damaged(n->state.store))
        return status_text(ST_CORRUPT);              /* the index in memory is wrong; a restart rebuilds it */
    if (n->options.force_new_cluster && !n->was_run) /* the entries that remove the other members must be applied before any message */
        return "--force-new-cluster: an unapplied log entry depends on a corrupt record; use another member's data or restore a backup";
    return NULL;
}

/* Nothing is applied until the record can be read or the member has repaired itself. It keeps storing the log and voting. */
static void on_unreadable(struct node *n, enum apply_progress progress)
{
    const char *why = why_not_wait(n, progress);
    struct error damage;

    if (!n->applying->awaits_record) {
        mvcc_get_damage(n->state.store, &damage);
        node_report_event(n, &(struct node_event){.kind = NODE_RECORD_UNREADABLE, .index = n->state.index, .why = damage.text});
    }
    if (why)
        n->options.fail_fn(n->options.arg, why);
}

/* A token from the log that was found at startup has used up part of its lifetime. Wall clocks are accurate enough for that. */
static int64_t token_age_ns(const struct node *n, const struct command *c)
{
    int64_t age_ns = c->kind == COMMAND_TOKENS && n->state.index <= n->last_at_start ? clocks_now(n) - c->time_ns : 0;

    return age_ns > 0 ? age_ns : 0;
}

static void act_on_result(struct node *n, const struct command *c, const struct apply_result *r)
{
    if (r->published)
        version_upgrade_on_published(n, r->published, r->published_old_hold);
    if (r->is_version_raised)
        node_report_event(n, &(struct node_event){.kind = NODE_LEVEL_RAISED, .level = n->state.members.level});
    if (r->is_compacted)
        compaction_on_applied(n);
    if (r->is_compacted && r->compacted_hash.rev)
        kept_hashes_add(n, &r->compacted_hash, r->previous_compact_rev);
    index_limit_on_applied(n, r);
    report_audit(n, &r->audit, c->principal, c->origin);
}

static enum apply_progress apply_step(struct node *n, const struct raft_entry *e, const struct command *c, const struct apply_input *input,
                                      struct apply_result *ret_result)
{
    bool is_timed = n->options.apply_step_fn && n->was_run;
    int64_t start_ns = is_timed ? n->options.stopwatch_ns_fn() : 0;
    enum apply_progress progress = state_apply_command(&n->state, e, c, input, ret_result);
    int64_t took_ns = is_timed ? n->options.stopwatch_ns_fn() - start_ns : 0;

    if (n->rollback->is_in_flight && n->state.who.rollback_rev)
        n->rollback->work_ns += took_ns;
    if (is_timed)
        n->options.apply_step_fn(
            n->options.arg,
            &(struct node_apply_step){
                .index = e->index, .command = c, .took_ns = took_ns, .is_last = progress != APPLY_CONTINUES, .status = ret_result->status});
    return progress;
}

static bool apply_command(struct node *n, const struct raft_entry *e)
{
    struct command c = {0};
    struct node_request *waiting = command_parse(e, &c) ? requests_of_command(n, &c) : NULL;
    struct apply_input input = {.arena = &n->arena, .token_used_ns = node_clock(n) - token_age_ns(n, &c)};
    struct apply_result result;
    enum apply_progress progress;

    node_get_header(n, &input.header);
    if (waiting) {
        input.header.deferred = waiting->allows_deferred ? &n->applying->deferred : NULL;
        input.response = &n->applying->answer;
        input.decoded = waiting->decoded;
    }
    if (PLANTED(apply_reads_clock))
        c.time_ns = n->options.wall_ns_fn(n->options.arg);
    if (PLANTED(budget_of_applier))
        c.memory_kib = (uint32_t)(node_command_memory(n) >> 10);
    if (PLANTED(index_limit_of_applier) && node_index_bytes(n) < node_voter_plan(n).index_bytes)
        c.ceilings = (struct index_bytes){UINT64_MAX, UINT64_MAX};
    do {
        clear_answer(n);
        progress = apply_step(n, e, &c, &input, &result);
        act_on_result(n, &c, &result);
        arena_reset(&n->arena);
        /* No client may read before the replay of the log is complete, unless that has to wait for the disk. */
    } while (progress == APPLY_CONTINUES && !n->was_run && !storage_is_out_of_memory(n) && !PLANTED(replay_stops_midway));
    if (progress == APPLY_DONE)
        answer(n, e, waiting, result.status);
    else if (progress == APPLY_CONTINUES)
        task_queue(&n->applying->task);
    else
        on_unreadable(n, progress);
    return progress == APPLY_DONE;
}

/* Counts bytes read and written in the store: a short entry can read or rewrite a long value. */
static uint64_t store_work(const struct node *n)
{
    return mvcc_written_bytes(n->state.store) + mvcc_patch_read_bytes(n->state.store);
}

static uint64_t bytes_beside(const struct node *n, const struct raft_entry *e, uint64_t work_before)
{
    uint64_t work = store_work(n), expected = work_before + e->len;

    return work > expected + PATCH_STEP_BYTES ? work - expected : 0; /* the count falls when staged changes are dropped */
}

void apply_prefetch(const struct node *n, struct raft_entry *const *entries, size_t count)
{
    struct slice keys[APPLY_PREFETCH_MAX];
    struct command c;
    size_t found = 0;

    for (size_t i = 0; i < count && i < APPLY_PREFETCH_MAX; i++)
        if (entries[i]->type != RAFT_ENTRY_CONF && command_parse(entries[i], &c) && c.kind == COMMAND_PUT &&
            kv_first_key(c.payload, &keys[found]))
            found++;
    mvcc_expect(n->state.store, keys, found, false);
}

static void report_if_slow(const struct node *n, const struct raft_entry *e, int64_t took_ns)
{
    if (took_ns > n->options.slow_apply_ns)
        node_report_event(n, &(struct node_event){.kind = NODE_APPLY_SLOW, .index = e->index, .took_ns = took_ns});
}

bool apply_entry(struct node *n, const struct raft_entry *e)
{
    int64_t start_ns = n->options.slow_apply_ns ? n->options.stopwatch_ns_fn() : 0;
    uint64_t work = store_work(n);
    bool is_conf = e->type == RAFT_ENTRY_CONF;
    bool is_kept, is_applied = false;

    n->applying->entry = e;
    is_kept = is_conf || version_upgrade_admits(n, e);
    state_begin_entry(&n->state, e, node_lease_clock(n));
    if (is_kept)
        is_applied = is_conf ? apply_conf(n, e) : apply_command(n, e);
    if (n->applying->deferred.gap_count)
        kv_deferred_clear(&n->applying->deferred);
    n->applying->awaits_voters = !is_applied && (is_conf || (!is_kept && !PLANTED(version_wait_is_damage)));
    n->applying->awaits_record = !is_applied && !n->applying->awaits_voters && !state_is_applying(&n->state);
    n->applying->bytes += is_applied ? e->len : 0;
    n->applying->turn_bytes += e->len + RAFT_ENTRY_OVERHEAD_BYTES + bytes_beside(n, e, work);
    if (n->options.slow_apply_ns)
        report_if_slow(n, e, n->options.stopwatch_ns_fn() - start_ns);
    n->applying->entry = NULL;
    return is_applied;
}

const struct raft_entry *node_entry_in_progress(const struct node *n)
{
    return n->applying->entry;
}
