/* SPDX-License-Identifier: Apache-2.0 */
/*
 * --force-new-cluster: what is left of a cluster that lost its quorum for good goes on as one member. Its whole log counts as
 * committed, because the stored commit index can lag behind acknowledged writes. Entries that remove all other members follow it.
 */
#include "raftd/node/internal.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/planted.h"
#include "raftd/node/disk/disk.h"
#include "raftd/state/state_apply.h"

/* The entries that are appended to the kept log. */
struct decree {
    struct raft_options *o;
    struct raft_entry **entries;
    size_t count, cap;
    raft_term term;
    struct state forecast; /* as of the last entry */
};

static void append(struct decree *d, struct raft_entry *e)
{
    d->entries = mem_grow(d->entries, &d->cap, d->count + 1, sizeof(*d->entries));
    e->term = d->term;
    e->index = d->o->snapshot_index + d->count + 1;
    d->entries[d->count++] = e;
}

static enum status change(struct decree *d, enum member_change_kind kind, uint64_t id)
{
    struct membership_entry m = {.change = {.kind = kind, .id = id}};

    append(d, membership_encode(&m));
    return state_forecast_entry(&d->forecast, d->entries[d->count - 1]);
}

static enum status remove_others(struct decree *d)
{
    enum status st = ST_OK;
    unsigned at = 0;

    if (members_is_learner(&d->forecast.members, d->o->id))
        st = change(d, MEMBER_PROMOTE, d->o->id);
    while (st == ST_OK && at < d->forecast.members.count)
        if (d->forecast.members.list[at].id == d->o->id || (PLANTED(alone_keeps_member) && at == 0))
            at++;
        else
            st = change(d, MEMBER_REMOVE, d->forecast.members.list[at].id);
    return st;
}

static void leave_joint(struct decree *d)
{
    struct raft_conf_change leave = {0};

    if (!raft_conf_is_joint(&d->forecast.members.conf))
        return;
    append(d, raft_conf_change_encode(&leave));
    if (state_forecast_entry(&d->forecast, d->entries[d->count - 1]) != ST_OK)
        INVARIANT(false); /* to leave is always possible */
}

static enum status decree_all(struct decree *d, size_t kept, struct error *ret_error)
{
    enum status st;

    for (size_t i = 0; i < kept; i++) {
        if (PLANTED(alone_follows_denied))
            d->forecast.auth.is_on = false;
        if (d->entries[i]->index > d->o->applied)
            (void)state_forecast_entry(&d->forecast, d->entries[i]);
    }
    if (!members_look_up(&d->forecast.members, d->o->id))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--force-new-cluster: this member was removed from the cluster; use a current member's data or restore a backup");
    leave_joint(d);
    st = remove_others(d);
    if (st != ST_OK)
        return error_set(ret_error, st, "--force-new-cluster: cannot remove the other members: %s", status_text(st));
    if (d->count == kept)
        append(d, raft_entry_new(RAFT_ENTRY_NORMAL, 0)); /* on disk it takes the place of what was dropped */
    return ST_OK;
}

/* Returns how many entries stay. The log ends before an uncommitted removal of this member, which would leave no member to continue. */
static size_t count_kept(const struct node *n, const struct raft_options *o, struct raft_entry *const *entries, size_t count)
{
    CLEANUP(state_forecast_fini) struct state forecast = {0};

    state_forecast_init(&forecast, &n->state);
    for (size_t i = 0; i < count; i++) {
        bool was_member = members_look_up(&forecast.members, o->id) != NULL;

        if (entries[i]->index <= o->applied)
            continue;
        if (PLANTED(alone_drops_unflushed))
            return i;
        (void)state_forecast_entry(&forecast, entries[i]);
        if (entries[i]->index <= o->hard.commit || PLANTED(alone_keeps_own_removal))
            continue;
        if (PLANTED(alone_drops_tail) || (was_member && !members_look_up(&forecast.members, o->id)))
            return i;
    }
    return count;
}

enum status alone_decree(struct node *n, struct raft_options *o, struct raft_entry ***entries, size_t *count, size_t *ret_from,
                         struct error *ret_error)
{
    size_t kept = count_kept(n, o, *entries, *count);
    struct decree d = {.o = o, .entries = *entries, .count = *count, .cap = *count, .term = o->hard.term};
    enum status st;

    INVARIANT(o->hard.commit >= o->snapshot_index);
    while (d.count > kept)
        raft_entry_unref(d.entries[--d.count]);
    if (kept && d.entries[kept - 1]->term > d.term)
        d.term = d.entries[kept - 1]->term;
    if (o->snapshot_term > d.term || !d.term)
        d.term = o->snapshot_term ? o->snapshot_term : 1;
    state_forecast_init(&d.forecast, &n->state);
    st = decree_all(&d, kept, ret_error);
    state_forecast_fini(&d.forecast);
    if (d.term != o->hard.term)
        o->hard.vote = 0;
    o->hard.term = d.term;
    o->hard.commit = o->snapshot_index + d.count;
    *entries = d.entries;
    *count = d.count;
    *ret_from = kept;
    return st;
}
