/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/rules.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "auth/auth.h"
#include "common/cleanup.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/internal.h"
#include "raftd/state/members/membership.h"
#include "raftd/wal/reader.h"
#include "tests/sim/member.h"
#include "tests/sim/tree_model.h"

/* Reading a whole WAL is costly. Of a thousand occasions, so many do: */
#define AUDITS_OF_VOTES 200
#define AUDITS_OF_ACKS 15
#define AUDITS_OF_TICKS 5

/* The election timeouts in which a leader with a stalled disk steps down, however slow the others were. disk_trials.c is stricter. */
#define STALL_TIMEOUTS 14
#define PRESSURE_TICKS 3 /* a member acts on its last measurement of the space, which it repeats with each tick */

#define CORRECTION_ERROR_NS 500000000 /* of a wall clock that is corrected by the others: half of a round trip of up to 1 s */

/* A committed command, by its proposer and its request ID. */
struct rule_command {
    uint64_t id[2];
    raft_index index;
    UT_hash_handle hh;
};

/* What every member has after applying an entry. */
struct rule_state {
    mvcc_rev revision, compacted; /* revision 0: no member was seen at this entry */
    size_t leases;
    uint32_t conf_crc, auth_crc;
    uint64_t lease_bytes, index_growth; /* later commands are accepted or rejected by these */
};

static const struct raft_log *log_of(const struct sim_member *m)
{
    return &m->node->raft->log;
}

/* ---- the replicated state ---- */

/* The table has only the changes that the operator has requested. `row` is NULL for a member that it lacks. */
static bool is_as_requested(const struct sim_member *m, const struct members *table, const struct member *row)
{
    bool is_founder = m->number < m->cluster->founders;

    if (!row)
        return member_was_requested(m, MEMBER_REMOVE) || !(is_founder || members_is_removed(table, m->number + 1));
    if (members_is_learner(table, row->id))
        return !is_founder && member_was_requested(m, row->is_replica ? MEMBER_ADD_REPLICA : MEMBER_ADD_LEARNER);
    return is_founder || member_was_requested(m, MEMBER_ADD) || member_was_requested(m, MEMBER_PROMOTE);
}

/* A member keeps the role of replica, never votes, and cannot raise the alarm that stops the writes of the others. */
static void check_table(struct sim_member *m, raft_index index)
{
    const struct members *table = node_members(m->node);
    const struct sim_member *diverged = m->cluster->rules.diverged;

    SIM_CHECK(!table->corrupt || diverged, "divergence: member %u has a CORRUPT alarm, and all data is equal", m->number);
    for (const struct sim_member *other = m->cluster->members; other < m->cluster->members + m->cluster->count; other++)
        SIM_CHECK(is_as_requested(other, table, members_look_up(table, other->number + 1)),
                  "member table: after entry %llu, member %u has a role that was not requested", NUMBER(index), other->number);
    for (const struct member *row = table->list; row < table->list + table->count; row++) {
        struct sim_member *other = &m->cluster->members[row->id - 1];
        raft_index *since = &other->watch.replica_since;

        if (row->is_replica && !*since)
            *since = index;
        SIM_CHECK(row->is_replica ? members_is_learner(table, row->id) && !row->no_space && table->level >= LEVEL_0_3
                                  : !*since || index < *since,
                  "replicas: after entry %llu on member %u, replica %u votes, has a NOSPACE alarm or is no replica", NUMBER(index),
                  m->number, other->number);
        SIM_CHECK(!row->no_space || other->had_full_disk, "unprovoked error: member %u has a NOSPACE alarm", other->number);
        SIM_CHECK(!row->corrupt || other == diverged, "divergence: member %u has a CORRUPT alarm, and its data is right", other->number);
    }
}

/* A member may compact what it has once its disk has been full, or while it uses half of the quota or 3/4 of the index's limit. */
static void note_pressure(struct sim_member *m)
{
    struct rules *r = &m->cluster->rules;
    struct mvcc_stats stats;

    if (!m->cluster->options.compacts_under_pressure)
        return;
    mvcc_get_stats(m->store, &stats);
    if (m->process.had_full_disk || stats.disk_bytes + stats.memtable_bytes > m->cluster->options.quota_bytes / 2 ||
        node_index_bytes(m->node) > node_voter_plan(m->node).index_bytes / 4 * 3)
        m->watch.pressure_ticks = PRESSURE_TICKS;
    if (m->watch.pressure_ticks && mvcc_revision(m->store) > r->compactable)
        r->compactable = mvcc_revision(m->store);
}

/* The age of history that a member finds at its start is known only from the wall clocks. A wrong one can expire it early. */
static bool is_expired_by_wall_clock(const struct sim_member *m, mvcc_rev rev)
{
    const struct rules *r = &m->cluster->rules;
    const struct notes *notes = &m->cluster->history.notes;
    int64_t retention_ns = m->cluster->options.retention.time_ns;
    int64_t ahead_ns = r->wall_offset_max_ns + (r->had_wrong_clock ? CORRECTION_ERROR_NS : 0);

    for (rev += rev == 1; retention_ns && rev <= r->inherited && rev <= notes->last; rev++) /* a pending rollback can hold back the later ones */
        if (notes->times_ns[rev] + retention_ns <= SIM_WALL_NS + m->world->now_ns + ahead_ns)
            return true;
    return false;
}

static void note_retention(struct sim_member *m)
{
    struct rules *r = &m->cluster->rules;

    r->had_wrong_clock |= m->wall_offset_ns != 0;
    if (m->wall_offset_ns > r->wall_offset_max_ns)
        r->wall_offset_max_ns = m->wall_offset_ns;
    if (!m->watch.measures_retention && mvcc_revision(m->store) > r->inherited)
        r->inherited = mvcc_revision(m->store);
    m->watch.measures_retention = m->node->compaction->retention.count;
}

/* A revision is compacted only on request, under space pressure, or after the retention time by the fastest clock. */
static void check_compaction(const struct sim_member *m)
{
    struct rules *r = &m->cluster->rules;
    mvcc_rev compacted = mvcc_compact_revision(m->store);
    int64_t retention_ns = m->cluster->options.retention.time_ns / (FASTEST_CLOCK_PERCENT + 1) * 100;

    r->revision_ns = sim_grow(r->revision_ns, &r->revisions_cap, (uint64_t)mvcc_revision(m->store), sizeof *r->revision_ns);
    while (r->newest < mvcc_revision(m->store))
        r->revision_ns[++r->newest] = m->world->now_ns;
    if (compacted <= r->compacted)
        return;
    SIM_CHECK(compacted <= r->compactable || is_expired_by_wall_clock(m, compacted) ||
                  (retention_ns && r->revision_ns[compacted] + retention_ns <= m->world->now_ns),
              "retention: member %u has compacted revision %lld too early", m->number, (long long)compacted);
    SIM_COUNT(COMPACTIONS, 1);
    r->compacted = compacted;
}

static uint32_t crc_of_conf(const struct raft_conf *c)
{
    uint32_t crc = crc32c(c->voter_count, c->voters, c->voter_count * sizeof(raft_id));

    return crc32c(crc32c(crc, c->outgoing, c->outgoing_count * sizeof(raft_id)), c->learners, c->learner_count * sizeof(raft_id));
}

static uint32_t crc_of_auth(const struct auth *a)
{
    struct buf table = {0};
    uint32_t crc;

    auth_encode(a, &table);
    crc = crc32c(0, buf_slice(&table).data, buf_len(&table));
    buf_fini(&table);
    return crc;
}

static void check_state(struct sim_member *m)
{
    struct rules *r = &m->cluster->rules;
    const struct members *table = node_members(m->node);
    raft_index index = mvcc_applied_index(m->store);
    struct rule_state *known, now;

    if (index == m->watch.checked_index)
        return;
    m->watch.checked_index = index;
    now = (struct rule_state){.revision = mvcc_revision(m->store),
                              .compacted = mvcc_compact_revision(m->store),
                              .leases = leases_count(node_leases(m->node)),
                              .conf_crc = crc_of_conf(&table->conf),
                              .auth_crc = crc_of_auth(node_auth(m->node)),
                              .lease_bytes = node_leases(m->node)->bytes,
                              .index_growth = table->index_growth};
    r->states = sim_grow(r->states, &r->states_cap, index, sizeof *r->states);
    known = &r->states[index];
    if (!known->revision)
        *known = now;
    SIM_CHECK(known->revision == now.revision && known->compacted == now.compacted && known->leases == now.leases,
              "equal state: after entry %llu, member %u has revision %lld, compaction %lld and %zu leases; another had %lld, %lld and %zu",
              NUMBER(index), m->number, (long long)now.revision, (long long)now.compacted, now.leases, (long long)known->revision,
              (long long)known->compacted, known->leases);
    SIM_CHECK(known->conf_crc == now.conf_crc && known->conf_crc == crc_of_conf(&m->node->raft->conf),
              "equal state: after entry %llu, the table or the core of member %u has other voters", NUMBER(index), m->number);
    SIM_CHECK(known->auth_crc == now.auth_crc, "equal state: after entry %llu, member %u has other users", NUMBER(index), m->number);
    SIM_CHECK(known->lease_bytes == now.lease_bytes && known->index_growth == now.index_growth,
              "equal state: after entry %llu, member %u counts %llu bytes of leases and %llu of index growth; another had %llu and %llu",
              NUMBER(index), m->number, NUMBER(now.lease_bytes), NUMBER(now.index_growth), NUMBER(known->lease_bytes),
              NUMBER(known->index_growth));
    SIM_CHECK(now.revision >= m->watch.revision, "equal state: the revision of member %u goes back to %lld", m->number,
              (long long)now.revision);
    m->watch.revision = now.revision;
    check_compaction(m);
    check_table(m, index);
}

/* However often a command was proposed, the log has it once. */
static void check_commands(struct sim_member *m)
{
    struct rules *r = &m->cluster->rules;
    const struct raft_log *l = log_of(m);

    while (r->commands_upto < l->commit) {
        raft_index i = ++r->commands_upto;
        struct rule_command *seen, *fresh;
        struct command c;

        if (i <= l->snapshot_index || !command_parse(*raft_log_slot(l, i), &c))
            continue;
        if (c.kind == COMMAND_AUTH_DISABLE)
            r->auth_disabled = m->cluster->history.notes.last;
        if (c.kind == COMMAND_PUT)
            m->cluster->members[c.origin - 1].watch.time_error_ns = SIM_WALL_NS + m->world->now_ns - c.time_ns;
        fresh = mem_zero(sizeof *fresh);
        *fresh = (struct rule_command){.id = {c.origin, c.request}, .index = i};
        HASH_FIND(hh, r->commands, fresh->id, sizeof fresh->id, seen);
        SIM_CHECK(!seen, "exactly once: a command of member %llu is both entry %llu and %llu", NUMBER(c.origin - 1), NUMBER(seen->index),
                  NUMBER(i));
        HASH_ADD(hh, r->commands, id, sizeof fresh->id, fresh);
    }
}

static void forget_commands(struct rules *r, raft_index keep)
{
    struct rule_command *c, *next;

    HASH_ITER (hh, r->commands, c, next) {
        if (c->index <= keep)
            continue;
        HASH_DEL(r->commands, c);
        free(c);
    }
    if (r->commands_upto > keep)
        r->commands_upto = keep;
}

/* No program that lacks a cluster version can start as any member once that version is in force. */
static void check_version(const struct sim_member *m, unsigned level)
{
    const struct members *table = node_members(m->node);

    world_trace(m->world, "%u is at cluster version %u", m->number, level);
    for (unsigned i = 0; level > LEVEL_MIN && i < table->count; i++) {
        const struct sim_member *other = &m->cluster->members[table->list[i].id - 1];
        SIM_CHECK(other->wiped_in || (other->node ? other->data.initial.level : other->closed_to) >= level,
                  "cluster version: member %u is at %u, and an older program can start as member %u", m->number, level, other->number);
    }
}

/* A term that begins on a replica would depose the leader. */
static void check_term(struct sim_member *m)
{
    raft_term *highest = &m->cluster->rules.term, term = m->node->raft->term;

    if (term <= *highest)
        return;
    SIM_CHECK(!m->data.is_replica || m->is_alone, "replicas: replica %u begins term %llu", m->number, NUMBER(term));
    *highest = term;
}

/* ---- disks ---- */

/* Reads the WAL as a power failure would leave it now. Returns false if the simulator has corrupted it. */
static bool read_durable_log(const struct sim_member *m, struct wal_state *ret_state)
{
    struct disk *d = m->damage.log ? NULL : memory_disk_durable(m->disk);
    struct error error = {0};
    enum status st;

    *ret_state = (struct wal_state){0};
    if (!d)
        return false;
    latent_flip_log(m, d);
    st = wal_read(d, m->cluster->id, m->number + 1, ret_state, &error);
    SIM_CHECK(st == ST_OK, "stored: after a power failure, the WAL of member %u would be unreadable: %s", m->number, error.text);
    d->ops->free(d);
    return st == ST_OK;
}

/* Term 0 matches any. A WAL that begins after the checkpoint has lost the entries between them. */
static bool disk_has(const struct sim_member *m, const struct wal_state *w, raft_index index, raft_term term)
{
    return index <= m->watch.checkpoint ||
           (index > w->begin_index && index <= w->begin_index + w->entry_count && w->begin_index <= m->watch.checkpoint &&
            (!term || w->entries[index - w->begin_index - 1]->term == term));
}

/*
 * A log that contains an entry is at least as up-to-date as that entry (Raft paper, 5.4.1). The converse holds if the entry was committed
 * in its own term. For any other entry, the result can be a false yes.
 */
static bool has_ever_stored(const struct member_watch *w, raft_index index, raft_term term)
{
    return term < w->stored_term || (term == w->stored_term && index <= w->stored_index);
}

static void note_stored(struct sim_member *m)
{
    raft_index index = log_of(m)->stored;
    raft_term term = raft_log_term(log_of(m), index);
    struct mvcc_checkpoint checkpoint;

    mvcc_get_checkpoint(m->store, &checkpoint);
    m->watch.checkpoint = checkpoint.applied_index;
    if (!has_ever_stored(&m->watch, index, term)) {
        m->watch.stored_term = term;
        m->watch.stored_index = index;
    }
}

/* The entries of --force-new-cluster count at once, because each start repeats them until they are durable. */
static bool is_forced(const struct sim_member *m, raft_index index)
{
    return m->is_alone && index <= m->watch.forced;
}

/*
 * Without `reads_disk`, a running member is believed, and check_stored audits it. A disk that the simulator has corrupted or emptied
 * counts with what it had.
 */
static bool is_durable(void *arg, unsigned number, raft_index index, raft_term term, bool reads_disk)
{
    struct sim_member *m = &((struct cluster *)arg)->members[number];
    struct wal_state w;
    bool has;

    if (m->actor->is_up)
        note_stored(m);
    if (is_forced(m, index) || ((damage_is_open(m) || m->wiped_in || m->is_reverted) && has_ever_stored(&m->watch, index, term)))
        return true;
    if (!reads_disk && m->actor->is_up)
        return index <= log_of(m)->snapshot_index || (index <= log_of(m)->stored && raft_log_term(log_of(m), index) == term);
    if (!reads_disk && !has_ever_stored(&m->watch, index, term))
        return false;
    has = read_durable_log(m, &w) && disk_has(m, &w, index, term);
    wal_state_fini(&w);
    return has;
}

/* The disk has what the core takes for stored, and what a message promises. `message` may be NULL. */
static void check_stored(struct sim_member *m, const struct raft_message *message)
{
    const struct raft_log *l = log_of(m);
    bool acks = message && message->type == RAFT_MSG_APPEND_RESPONSE;
    raft_index index = acks ? message->index : l->stored;
    struct wal_state w;

    note_stored(m);
    if (!read_durable_log(m, &w))
        return;
    SIM_CHECK(is_forced(m, index) || disk_has(m, &w, index, raft_log_term(l, index)),
              "stored: member %u relies on entry %llu, and its disk lacks it", m->number, NUMBER(index));
    if (message && !acks)
        SIM_CHECK(w.hard.term > message->term ||
                      (w.hard.term == message->term && w.hard.vote == (message->type == RAFT_MSG_VOTE ? message->from : message->to)),
                  "stored: member %u votes in term %llu, and its disk lacks the vote", m->number, NUMBER(message->term));
    wal_state_fini(&w);
}

/*
 * A leader whose WAL completes no write steps down, if the others that respond and have its whole log are a quorum. It gets one election
 * timeout to hand over.
 */
static void check_stall(struct sim_member *m)
{
    const struct raft *core = m->node->raft;
    struct member_watch *w = &m->watch;
    uint64_t durable = wal_durable(m->files.wal);
    bool waits = core->log.stored < raft_log_last(&core->log) || durable < m->node->disk->log.last_ticket, could_yield;
    bool does_better[WORLD_NODES_MAX];

    for (unsigned i = 0; i < WORLD_NODES_MAX; i++) {
        struct raft_progress p;
        bool has_log = raft_get_progress(core, i + 1, &p) == ST_OK && p.match == raft_log_last(&core->log);
        does_better[i] = has_log && m->cluster->rules.core.watches[m->number].has_responded[i];
    }
    w->stalled_ticks = waits && durable == w->stalled_at ? w->stalled_ticks + 1 : 0;
    w->stalled_at = durable;
    could_yield = w->stalled_ticks > STALL_TIMEOUTS * core->options.election_ticks && core->role == RAFT_LEADER &&
                  core_rules_is_quorum(&core->conf, does_better);
    w->yield_ticks = could_yield ? w->yield_ticks + 1 : 0;
    SIM_CHECK(w->yield_ticks <= core->options.election_ticks, "stalled leader: member %u leads after a stall of %u ticks", m->number,
              w->stalled_ticks);
}

/* ---- queues: as in core_rules.c, one that is over its limit accepts nothing more ---- */

static void check_unstored(const struct sim_member *m, raft_index last_before)
{
    size_t bytes = core_rules_log_bytes(log_of(m), log_of(m)->stored, last_before);

    SIM_CHECK(bytes <= m->cluster->options.bounds.unstored_bytes_max,
              "unstored limit: member %u accepts entries while %zu bytes wait for its disk", m->number, bytes);
}

void rules_on_accepted(const struct sim_member *m, unsigned requests, size_t bytes)
{
    const struct node_bounds *bounds = &m->cluster->options.bounds;
    const struct raft_log *l = log_of(m);

    SIM_CHECK(requests <= bounds->pending_max && bytes <= bounds->uncommitted_bytes_max,
              "request limit: member %u accepts a write while %u requests with %zu bytes are pending", m->number, requests, bytes);
    SIM_CHECK(l->commit - l->applied <= bounds->apply_lag_max,
              "apply lag limit: member %u accepts a write while %llu entries are unapplied", m->number, NUMBER(l->commit - l->applied));
    check_unstored(m, raft_log_last(l));
}

static void check_window(const struct sim_member *m)
{
    const struct raft_log *l = log_of(m);
    size_t limit = m->cluster->options.window_bytes_max;

    SIM_CHECK(core_rules_log_bytes(l, l->snapshot_index, l->applied) <= limit,
              "log window limit: member %u keeps more than %zu bytes of applied entries", m->number, limit);
}

/* ---- occasions ---- */

void rules_init(struct cluster *c)
{
    c->rules = (struct rules){.core = {.is_durable_fn = is_durable, .arg = c}, .newest = 1};
}

void rules_fini(struct rules *r)
{
    core_rules_fini(&r->core);
    forget_commands(r, 0);
    free(r->states);
    free(r->revision_ns);
}

/* Only the state of the backup is kept, which the restored members must have. The times of its revisions are those of the old cluster. */
void rules_on_restore(struct cluster *c, raft_index index, mvcc_rev bump)
{
    struct rules *r = &c->rules, old = *r;
    struct rule_state state = r->states[index];

    r->revision_ns = NULL;
    rules_fini(r);
    rules_init(c);
    r->revision_ns = old.revision_ns;
    r->revisions_cap = old.revisions_cap;
    r->newest = state.revision;
    r->auth_disabled = old.auth_disabled;
    r->compacted = old.compacted < state.revision ? old.compacted : state.revision;
    r->compactable = old.compactable < state.revision ? old.compactable : state.revision;
    if (bump)
        r->compacted = r->compactable = state.compacted = state.revision += bump;
    state.conf_crc = crc_of_conf(&c->initial.conf);
    state.index_growth = 0;
    r->states = sim_grow(r->states, &r->states_cap, RESTORED_INDEX, sizeof *r->states);
    r->states[RESTORED_INDEX] = state;
}

/* Forgets the committed entries that the member lacks, and returns the last one that it has. */
static raft_index note_forced_start(struct sim_member *m)
{
    struct rules *r = &m->cluster->rules;
    const struct raft_log *l = log_of(m);
    raft_index committed = r->core.last, keep = core_rules_on_alone(&r->core, m->number, m->node->raft), last = m->watch.wal_kept;

    SIM_CHECK(last <= l->snapshot_index || (raft_log_term(l, last) == m->watch.wal_kept_term && last < m->node->disk->log.decree_index),
              "forced start: member %u drops entry %llu of its log", m->number, NUMBER(last));
    m->watch.has_forked |= keep < committed && keep + 1 < m->node->disk->log.decree_index;
    forget_commands(r, keep);
    for (size_t i = keep + 1; i < r->states_cap; i++)
        r->states[i] = (struct rule_state){0};
    for (struct sim_member *other = m->cluster->members; other < m->cluster->members + m->cluster->count; other++)
        if (other->watch.replica_since > keep)
            other->watch.replica_since = 0;
    m->watch.replica_since = UINT64_MAX; /* a replica becomes the only voter */
    m->watch.forced = raft_log_last(log_of(m));
    return keep;
}

static bool removes(const struct raft_entry *e, const struct sim_member *m)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    struct membership_entry decoded;

    arena_init(&arena);
    return e->type == RAFT_ENTRY_CONF && membership_decode(&arena, e, &decoded) == ST_OK && decoded.change.kind == MEMBER_REMOVE &&
           decoded.change.id == m->number + 1;
}

void rules_before_start(struct sim_member *m)
{
    struct wal_state w;

    m->watch.wal_kept = 0;
    if (!m->is_alone || !read_durable_log(m, &w))
        return;
    for (size_t i = 0; i < w.entry_count; i++) {
        if (w.entries[i]->index > w.hard.commit && removes(w.entries[i], m))
            break;
        m->watch.wal_kept = w.entries[i]->index;
        m->watch.wal_kept_term = w.entries[i]->term;
    }
    wal_state_fini(&w);
}

void rules_on_start(struct sim_member *m)
{
    raft_index commit = m->is_alone ? note_forced_start(m) : log_of(m)->commit;

    SIM_CHECK(commit >= m->watch.acknowledged, "commit mark: member %u restarts at entry %llu, and had acknowledged entry %llu", m->number,
              NUMBER(commit), NUMBER(m->watch.acknowledged));
    m->watch.revision = 0;
    m->watch.checked_index = 0;
    m->watch.stalled_ticks = m->watch.stuck_ticks = 0;
    m->watch.is_short = m->watch.measures_retention = false;
    notes_begin(m);
    core_rules_on_start(&m->cluster->rules.core, m->number, m->node->raft);
    check_term(m); /* before the member can mark its directory as a replica's */
}

void rules_on_end(struct sim_member *m)
{
    note_stored(m);
    core_rules_on_end(&m->cluster->rules.core, m->number);
}

/* The kept entries make other revisions than the lost members had made in their place. */
static void drop_lost_branch(struct sim_member *m)
{
    mvcc_rev rev = notes_last_equal(m);

    history_reopen_after(&m->cluster->history, rev);
    m->cluster->alone_fn(m->cluster->arg, rev);
    m->watch.has_forked = false;
    SIM_COUNT(FORCED_FORKS, 1);
}

void rules_before_run(struct sim_member *m)
{
    core_rules_before_run(&m->cluster->rules.core, m->number);
    check_commands(m); /* the run may drop them from the log */
}

void rules_on_run(struct sim_member *m)
{
    core_rules_on_run(&m->cluster->rules.core, m->number);
    check_term(m);
    note_pressure(m);
    note_retention(m);
    check_state(m);
    if (m->watch.has_forked)
        drop_lost_branch(m);
    notes_take(m);
    check_commands(m);
}

void rules_on_tick(struct sim_member *m)
{
    m->watch.pressure_ticks -= m->watch.pressure_ticks > 0;
    check_window(m);
    check_stall(m);
    core_rules_on_tick(&m->cluster->rules.core, m->number);
    if (!world_audits(m->world, AUDITS_OF_TICKS))
        return;
    check_stored(m, NULL);
    core_rules_compare_logs(&m->cluster->rules.core);
}

void rules_on_send(struct sim_member *m, const struct raft_message *message)
{
    bool acks = message->type == RAFT_MSG_APPEND_RESPONSE && !message->reject && message->term == m->node->raft->term;
    bool votes = message->type == RAFT_MSG_VOTE || (message->type == RAFT_MSG_VOTE_RESPONSE && !message->reject);

    core_rules_on_send(&m->cluster->rules.core, m->number, message);
    if ((acks || votes) && world_audits(m->world, acks ? AUDITS_OF_ACKS : AUDITS_OF_VOTES))
        check_stored(m, message);
}

void rules_on_stepped(struct sim_member *m, const struct raft_message *message)
{
    struct core_rules *core = &m->cluster->rules.core;

    core_rules_on_stepped(core, m->number, message);
    if (message->entry_count && raft_log_last(log_of(m)) > core->watches[m->number].last_before)
        check_unstored(m,
                       core->watches[m->number].last_before < log_of(m)->given ? core->watches[m->number].last_before : log_of(m)->given);
}

void rules_on_acknowledged(struct sim_member *m)
{
    core_rules_check_commit(&m->cluster->rules.core, m->number);
    if (!m->process.mark_fails)
        m->watch.acknowledged = mvcc_applied_index(m->store);
}

void rules_on_corruption(const struct sim_member *m, const char *why)
{
    world_trace(m->world, "%u finds corruption: %s", m->number, why);
    SIM_CHECK(damage_is_open(m), "unprovoked error: member %u reports corruption: %s", m->number, why);
}

/* A plan's rollback restores no old value, so with authentication only root may run it. It has the memory budget of the leader. */
static bool is_valid_rejection(const struct sim_member *m, const struct node_event *e)
{
    const struct history *h = &m->cluster->history;
    bool had_auth = auth_is_on(node_auth(m->node)) || m->cluster->rules.auth_disabled >= e->rev;

    for (unsigned key = 0; key < SIM_KEYS; key++) {
        uint64_t id = history_id_at(h, key, e->rev);
        if (id && (h->ops[id - 1].user != USER_ROOT || h->ops[id - 1].is_anonymous) && had_auth &&
            strcmp(e->why, status_text(ST_NOT_A_RESTORE)) == 0)
            return true;
    }
    return strcmp(e->why, status_text(ST_OVER_MEMORY)) == 0 &&
           !plan_fits(plan_of(h, tree_at(h, e->rev).plans[TREE_PENDING]), m->command_memory_bytes);
}

void rules_on_event(struct sim_member *m, const struct node_event *e)
{
    const struct sim_member *diverged = m->cluster->rules.diverged;

    switch (e->kind) {
    case NODE_LEVEL_RAISED:
        check_version(m, e->level);
        break;
    case NODE_QUOTA_IS_USED_UP:
        sim_alarm("quota: member %u rejects writes although the live data fits", m->number);
        break;
    case NODE_SPACE_IS_SHORT:
    case NODE_SPACE_RECOVERED:
        m->watch.is_short = e->kind == NODE_SPACE_IS_SHORT;
        SIM_CHECK(m->process.had_full_disk, "unprovoked error: member %u is short of space", m->number);
        break;
    case NODE_RECORD_UNREADABLE:
    case NODE_SCRUB_FAILED:
    case NODE_SPILL_FAILED:
        rules_on_corruption(m, e->why);
        break;
    case NODE_REWRITE_FAILED:
        if (!m->process.had_write_error || !(strstr(e->why, strerror(EIO)) || strstr(e->why, strerror(ENOSPC))))
            rules_on_corruption(m, e->why);
        break;
    case NODE_COMPARE_DIFFERS:
    case NODE_COMPARE_IN_DOUBT:
        SIM_CHECK(diverged, "divergence: member %u finds different hashes, and all data is equal", m->number);
        break;
    case NODE_ROLLBACK_FAILED:
        world_trace(m->world, "%u fails to roll back revision %lld: %s", m->number, (long long)e->rev, e->why);
        if (tree_at(&m->cluster->history, e->rev).revs[TREE_PENDING] != e->rev)
            break; /* a generated rollback */
        if (e->rev > m->cluster->history.rejected_rollback && is_valid_rejection(m, e))
            m->cluster->history.rejected_rollback = e->rev;
        break;
    default:
        break;
    }
}
