/* SPDX-License-Identifier: Apache-2.0 */
/* Recovery at startup: loads the state from the newest checkpoint, and the Raft core from the log. */
#include "raftd/node/disk/disk.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/disk/commit_mark.h"
#include "raftd/node/internal.h"

static enum status restore_members(struct node *n, struct slice state, struct error *ret_error)
{
    const struct members *initial = n->options.initial;
    enum status st = ST_OK;

    if (state.len) {
        st = state_decode(&n->state, state);
        if (st == ST_OK && n->state.members.level > n->options.level)
            return error_set(ret_error, ST_BAD_ARGUMENT,
                             "store: the cluster version is %u, but raftd %s supports only up to %u; start a newer version of raftd",
                             n->state.members.level, PACKAGE_VERSION, n->options.level);
        return st == ST_OK ? st : error_set(ret_error, st, "store: cannot decode the member list in the newest segment");
    }
    for (unsigned i = 0; st == ST_OK && i < initial->count; i++)
        st = members_add(&n->state.members, initial->list[i].id, "", initial->list[i].peer_urls, initial->list[i].peer_url_count);
    return st == ST_OK ? st : error_set(ret_error, st, "--initial-cluster: too many members");
}

/* Returns whether the log contains the checkpoint's entry or starts right after it. */
static bool log_covers_checkpoint(const struct raft_options *o, const struct mvcc_checkpoint *c)
{
    raft_index index = c->applied_index;

    if (index == o->snapshot_index)
        return index == 0 || o->snapshot_term == c->applied_term;
    return index > o->snapshot_index && index - o->snapshot_index <= o->entry_count &&
           o->entries[index - o->snapshot_index - 1]->term == c->applied_term;
}

/*
 * Handles a store that is ahead of the log. That is valid only after a crash between installing a snapshot and restarting the log. The
 * entries are then obsolete, but the term and vote still count. In any other case, part of the log is missing.
 */
static enum status start_after_snapshot(const struct store_dir *d, struct raft_options *o, const struct mvcc_checkpoint *c,
                                        struct error *ret_error)
{
    if (c->applied_index != d->installed_index || c->applied_term != d->installed_term || o->snapshot_index >= c->applied_index)
        return error_set(ret_error, ST_CORRUPT,
                         "log: entry %llu of term %llu, where the store ends, is not in the log: part of the log is missing",
                         (unsigned long long)c->applied_index, (unsigned long long)c->applied_term);
    o->snapshot_index = c->applied_index;
    o->snapshot_term = c->applied_term;
    return ST_OK;
}

static void drop_entries(struct raft_entry **entries, size_t *count)
{
    while (*count)
        raft_entry_unref(entries[--*count]);
}

enum status restore_log(struct wal *wal, const struct store_dir *dir, const struct mvcc_checkpoint *c, struct raft_options *o,
                        struct raft_entry ***ret_entries, size_t *ret_count, struct error *ret_error)
{
    enum status st;

    wal_get_begin(wal, &o->snapshot_index, &o->snapshot_term);
    if (o->snapshot_index > c->applied_index)
        return error_set(ret_error, ST_CORRUPT, "log: starts after entry %llu, but the store ends at entry %llu",
                         (unsigned long long)o->snapshot_index, (unsigned long long)c->applied_index);
    st = wal_replay(wal, o->snapshot_index, &o->hard, ret_entries, ret_count, ret_error);
    if (st != ST_OK)
        return st;
    o->entries = *ret_entries;
    o->entry_count = *ret_count;
    if (o->hard.term > RAFT_NUMBER_MAX) {
        st = error_set(ret_error, ST_CORRUPT, "log: corrupt: term %llu is out of range", (unsigned long long)o->hard.term);
    } else if (!log_covers_checkpoint(o, c)) {
        st = start_after_snapshot(dir, o, c, ret_error);
        drop_entries(*ret_entries, ret_count);
        o->entry_count = 0;
    }
    if (st != ST_OK) {
        drop_entries(*ret_entries, ret_count);
        free(*ret_entries);
    }
    return st;
}

static struct raft_options core_options(struct node *n, const struct mvcc_checkpoint *checkpoint)
{
    return (struct raft_options){
        .id = n->options.member_id,
        .conf = n->state.members.conf,
        .judge_conf_fn = changes_judge,
        .judge_conf_arg = n,
        .link_fn = n->options.link_fn,
        .link_arg = n->options.arg,
        .may_offer_fn = offers_cover,
        .step_down_on_removal = true,
        .election_ticks = n->options.election_ticks,
        .heartbeat_ticks = 1,
        .pre_vote = true,
        .check_quorum = true,
        .pull_log = true,
        .random_seed = rng_next(&n->rng),
        .message_bytes_max = n->options.message_bytes_max,
        .inflight_messages_max = n->options.inflight_messages_max,
        .inflight_bytes_max = n->options.bounds.inflight_bytes_max,
        .uncommitted_bytes_max = n->options.bounds.uncommitted_bytes_max,
        .applied = checkpoint->applied_index,
        .lost_term = n->options.force_new_cluster ? 0 : wal_lost_term(n->options.wal), /* a new cluster has no peer to catch up from */
    };
}

/* Truncates the log if the installation of a snapshot was interrupted. */
static void finish_restoring(struct node *n, const struct mvcc_checkpoint *checkpoint)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    if (st.first - 1 == checkpoint->applied_index && checkpoint->applied_index)
        wal_release(n->options.wal, checkpoint->applied_index, checkpoint->applied_term);
}

/* Raft gets the whole log, which may start before the checkpoint for the sake of slow followers. */
static enum status restore_raft(struct node *n, const struct mvcc_checkpoint *checkpoint, struct error *ret_error)
{
    struct raft_options o = core_options(n, checkpoint);
    struct raft_entry **entries = NULL;
    size_t count = 0, decreed = 0;
    enum status st = restore_log(n->options.wal, n->options.dir, checkpoint, &o, &entries, &count, ret_error);

    if (st != ST_OK)
        return st;
    if (o.hard.commit < checkpoint->applied_index)
        o.hard.commit = checkpoint->applied_index; /* a checkpoint contains only committed entries */
    commit_mark_restore(n, &o, checkpoint->applied_index);
    if (n->options.force_new_cluster)
        st = alone_decree(n, &o, &entries, &count, &decreed, ret_error);
    if (st == ST_OK) {
        o.entries = entries;
        o.entry_count = count;
        n->raft = raft_new(&o);
        n->commit_marks->written.index = o.hard.commit; /* the replay waits for no mark */
        wal_start(n->options.wal);
        finish_restoring(n, checkpoint);
    }
    if (st == ST_OK && n->options.force_new_cluster)
        storage_decree(n, &o.hard, entries + decreed, count - decreed);
    drop_entries(entries, &count);
    free(entries);
    return st;
}

enum status restore_all(struct node *n, struct error *ret_error)
{
    struct mvcc_checkpoint checkpoint;

    mvcc_get_checkpoint(n->state.store, &checkpoint);
    storage_init(n, &checkpoint);
    RETURN_IF_ERROR(restore_members(n, checkpoint.state, ret_error));
    RETURN_IF_ERROR(leases_restore(&n->state.leases, n->state.store, node_lease_clock(n), ret_error));
    return restore_raft(n, &checkpoint, ret_error);
}
