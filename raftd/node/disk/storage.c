/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What leaves when what is durable: batches go to the log with a ticket, messages that promise something wait for their
 * ticket, the core hears what is stored. And what may be forgotten: a checkpoint of the store frees the log behind it.
 */
#include "raftd/node/internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "common/planted.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/disk/disk.h"

/* Make room at the end of a queue that lives in held[from..to): move down, else grow. */
static void *queue_room(void *array, size_t *from, size_t *to, size_t *cap, size_t size)
{
    if (*from == *to)
        *from = *to = 0;
    if (*to < *cap && array)
        return array;
    if (*from > *cap / 2) {
        memmove(array, (char *)array + *from * size, (*to - *from) * size);
        *to -= *from;
        *from = 0;
        return array;
    }
    return mem_grow(array, cap, *to + 1, size);
}

void storage_init(struct node *n, const struct mvcc_checkpoint *checkpoint)
{
    n->disk->checkpoint.index = checkpoint->applied_index;
    n->disk->checkpoint.term = checkpoint->applied_term;
}

void storage_fini(struct node *n)
{
    free(n->disk->log.held);
    free(n->disk->log.batches);
    lease_image_fini(&n->disk->checkpoint.leases);
}

void storage_decree(struct node *n, const struct raft_hard_state *hard, struct raft_entry **entries, size_t count)
{
    n->disk->log.last_ticket = n->disk->log.decree_ticket = wal_append(n->options.wal, hard, entries, count, true);
    n->disk->log.decree_index = hard->commit + 1 - count;
}

void storage_append(struct node *n, const struct raft_ready *rd)
{
    struct node_log *l = &n->disk->log;
    struct stored_batch *b;
    uint64_t ticket;

    if (!rd->hard_changed && !rd->entry_count)
        return;
    ticket = wal_append(n->options.wal, rd->hard_changed ? &rd->hard : NULL, rd->entries, rd->entry_count, rd->must_sync);
    if (!rd->must_sync)
        return;
    l->last_ticket = ticket;
    l->batches = queue_room(l->batches, &l->batches_from, &l->batches_to, &l->batches_cap, sizeof *l->batches);
    b = &l->batches[l->batches_to++];
    *b = (struct stored_batch){.ticket = ticket, .batch = rd->batch, .start_ns = node_clock(n)};
    for (size_t i = 0; i < rd->entry_count; i++)
        b->bytes += rd->entries[i]->len + RAFT_ENTRY_OVERHEAD_BYTES;
    l->unstored_bytes += b->bytes;
}

/* The later of two answers says all that the earlier one did. A leader asks a member whose disk stalls at each heartbeat. */
static bool says_more(const struct held_message *h, uint64_t ticket, const struct raft_message *m)
{
    const struct raft_message *held = &h->message;

    return m->type == RAFT_MSG_APPEND_RESPONSE && held->type == m->type && held->to == m->to && held->term == m->term && !held->reject &&
           !m->reject && h->ticket == ticket && m->index >= held->index;
}

void storage_hold(struct node *n, const struct raft_message *m)
{
    struct node_log *l = &n->disk->log;
    uint64_t ticket = l->last_ticket - (PLANTED(held_for_earlier_ticket) && l->last_ticket ? 1 : 0);
    struct held_message *h;

    INVARIANT(m->entry_count == 0);
    if (l->held_from < l->held_to && says_more(&l->held[l->held_to - 1], ticket, m)) {
        l->held[l->held_to - 1].message = *m;
        return;
    }
    l->held = queue_room(l->held, &l->held_from, &l->held_to, &l->held_cap, sizeof *l->held);
    h = &l->held[l->held_to++];
    h->ticket = ticket;
    h->message = *m;
}

uint64_t storage_report_durable(struct node *n)
{
    struct node_log *l = &n->disk->log;
    uint64_t durable = wal_durable(n->options.wal);

    stall_on_durable(n, durable);
    while (l->batches_from < l->batches_to && l->batches[l->batches_from].ticket <= durable) {
        const struct stored_batch *b = &l->batches[l->batches_from++];
        l->unstored_bytes -= b->bytes;
        l->sync_ns = node_clock(n) - b->start_ns;
        raft_stored(n->raft, b->batch);
    }
    return durable;
}

bool storage_next_message(struct node *n, uint64_t durable, struct raft_message *ret_message)
{
    struct node_log *l = &n->disk->log;

    if (l->held_from == l->held_to || l->held[l->held_from].ticket > durable)
        return false;
    *ret_message = l->held[l->held_from++].message;
    return true;
}

void storage_on_restored(struct node *n, raft_index index, raft_term term)
{
    struct node_checkpoint *c = &n->disk->checkpoint;

    c->index = n->disk->log.released_index = index;
    c->term = term;
    c->applied_bytes = apply_bytes(n);
    c->starved = NULL; /* of the store that went, and went with it */
}

static bool is_memtable_full(const struct node *n)
{
    return !state_is_applying(&n->state) && mvcc_written_bytes(n->state.store) >= n->options.bounds.memtable_bytes_max;
}

/* Only a full disk is worth waiting for. After any other error the revision stays in memory. */
static bool is_spill_overdue(struct node *n)
{
    struct mvcc_spill_backlog backlog = mvcc_retry_spill(n->state.store);

    if (backlog.error && n->applying->unspilled_index != n->state.index) {
        n->applying->unspilled_index = n->state.index;
        node_report_event(n, &(struct node_event){.kind = NODE_SPILL_FAILED, .index = n->state.index, .why = strerror(backlog.error)});
    }
    return backlog.is_disk_full && backlog.bytes >= n->options.bounds.memtable_bytes_max;
}

bool storage_is_out_of_memory(struct node *n)
{
    uint64_t keys_bytes = node_index_bytes(n) + (state_is_applying(&n->state) ? n->state.command_bytes / 2 : 0);

    if (keys_bytes > n->memory.keys_bytes && node_is_undersized(n))
        apply_stop_for_memory(n);
    return n->applying->lacks_memory || (state_is_applying(&n->state) ? is_spill_overdue(n) : is_memtable_full(n));
}

bool storage_is_window_full(const struct node *n)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st.log_bytes > n->options.window_bytes_max;
}

/* Entries that change nothing leave no records, but the log grows by them as well. */
static bool wants_seal(const struct node *n)
{
    return mvcc_wants_seal(n->state.store) || n->disk->checkpoint.is_requested || is_memtable_full(n) ||
           n->disk->log.retired_index > n->disk->checkpoint.index ||
           apply_bytes(n) - n->disk->checkpoint.applied_bytes > SEAL_LOG_FACTOR * n->options.store_options.memtable_bytes;
}

bool storage_has_to_seal(const struct node *n)
{
    const struct node_checkpoint *c = &n->disk->checkpoint;

    return c->is_running || (!c->starved && wants_seal(n));
}

/*
 * Entries are applied when they are stored, but for those that --force-new-cluster decrees. A checkpoint with these is not to be ahead of the
 * log: after a crash others would stand in their place.
 */
static bool is_ahead_of_log(const struct node *n)
{
    return wal_durable(n->options.wal) < n->disk->log.decree_ticket && mvcc_applied_index(n->state.store) >= n->disk->log.decree_index;
}

static void append_leases(const void *arg, size_t number, struct buf *out)
{
    lease_image_append(arg, number, out);
}

static void attach_leases(struct node *n, struct mvcc_seal *seal)
{
    struct lease_image *image = &n->disk->checkpoint.leases;
    struct mvcc_pieces pieces = {.append_fn = append_leases, .arg = image};

    lease_image_fini(image);
    lease_image_take(image, &n->state.leases, node_lease_clock(n));
    pieces.count = lease_image_pieces(image);
    mvcc_seal_attach(seal, &pieces);
}

/* Returns NULL if no checkpoint is due or none can start now. */
static struct mvcc_seal *begin_seal(struct node *n)
{
    struct node_checkpoint *c = &n->disk->checkpoint;
    struct buf state = {0};
    struct mvcc_seal *seal;

    if (is_ahead_of_log(n) || c->is_running || c->starved || n->is_installing || !wants_seal(n))
        return NULL;
    state_encode(&n->state, &state);
    seal = mvcc_seal_begin(n->state.store, buf_slice(&state));
    buf_fini(&state);
    if (!seal)
        return NULL;
    attach_leases(n, seal);
    c->applied_bytes = apply_bytes(n);
    c->is_running = true;
    n->disk->checkpoint.is_requested = false;
    return seal;
}

void storage_maybe_seal(struct node *n)
{
    struct mvcc_seal *seal = begin_seal(n);

    if (seal)
        n->options.seal_fn(n->options.arg, seal);
}

bool storage_seal_now(struct node *n)
{
    struct mvcc_seal *seal = begin_seal(n);
    struct error error = {0};

    return seal && storage_on_seal_written(n, seal, mvcc_seal_write(seal, &error), &error);
}

bool storage_on_seal_written(struct node *n, struct mvcc_seal *seal, enum status st, const struct error *error)
{
    struct node_checkpoint *c = &n->disk->checkpoint;
    struct error end_error = {0};
    uint64_t index = 0, term = 0;

    if (st == ST_NO_SPACE) { /* it stays frozen: there may be space later */
        c->is_running = false;
        c->starved = seal;
        return false;
    }
    if (st == ST_OK) {
        st = mvcc_seal_end(n->state.store, seal, &index, &term, &end_error);
        error = &end_error;
    }
    if (st != ST_OK) {
        n->options.fail_fn(n->options.arg, error->text);
        return false;
    }
    lease_image_fini(&c->leases);
    c->is_running = false;
    c->starved = NULL;
    c->index = index;
    c->term = term;
    return true;
}

void storage_roll_log(struct node *n)
{
    if (n->disk->log.is_rolled || space_free_bytes(n) < n->options.space_low_bytes + n->options.space_low_bytes / 2)
        return;
    n->disk->log.is_rolled = true;
    wal_roll(n->options.wal);
}

void storage_retire_log(struct node *n)
{
    n->disk->log.retired_index = mvcc_applied_index(n->state.store);
}

static raft_index lower(raft_index a, raft_index b)
{
    return a < b ? a : b;
}

/*
 * What need not stay in memory: entries that every member holds; beyond snapshot-count and catch-up entries all but the last
 * catch-up ones (as etcd), unless a member is being sent what is behind, or a snapshot to which it must connect; and if all that
 * has more bytes than there may be, the older half, whoever needs it: that member gets another snapshot.
 */
static raft_index forgettable(const struct node *n, const struct raft_status *st, raft_index pin)
{
    const struct node_options *o = &n->options;
    raft_index upto = lower(raft_match_min(n->raft), st->applied), held = st->applied + 1 - st->first, cut;

    if (held > o->snapshot_count + o->snapshot_catchup) {
        cut = st->applied - o->snapshot_catchup;
        cut = lower(cut, lower(raft_match_min_streaming(n->raft), pin));
        upto = cut > upto ? cut : upto;
    }
    if (st->log_bytes > o->window_bytes_max && !PLANTED(window_unbounded)) {
        cut = lower(raft_index_to_fit(n->raft, o->window_bytes_max / 2), st->applied);
        upto = cut > upto ? cut : upto;
    }
    return upto;
}

/* On disk, what is not in memory any more and in a checkpoint of the store; so a restart has what memory had, or less. */
void storage_forget(struct node *n, raft_index pin)
{
    struct node_checkpoint *c = &n->disk->checkpoint;
    struct raft_status st;
    raft_index keep;
    raft_term term;

    raft_get_status(n->raft, &st);
    raft_compact(n->raft, forgettable(n, &st, pin));
    raft_get_status(n->raft, &st);
    keep = PLANTED(log_freed_before_checkpoint) ? st.first - 1 : lower(st.first - 1, c->index);
    if (n->disk->log.retired_index && n->disk->log.retired_index <= c->index) {
        keep = c->index;
        n->disk->log.retired_index = 0;
        n->disk->log.is_rolled = false;
    }
    if (keep <= n->disk->log.released_index)
        return;
    term = keep == c->index ? c->term : raft_term_at(n->raft, keep);
    if (!term)
        return; /* forgotten in memory before the log was told: the next checkpoint releases it */
    wal_release(n->options.wal, keep, term);
    n->disk->log.released_index = keep;
}
