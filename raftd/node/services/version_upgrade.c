/* SPDX-License-Identifier: Apache-2.0 */
/* Publishes this member's version and locks older programs out of its data directory. It also proposes the upgrade. */
#include "raftd/node/services/version_upgrade.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/planted.h"
#include "proto/state.pb-c.h"
#include "raftd/node/internal.h"
#include "raftd/node/propose/proposals.h"
#include "raftd/state/commands/cluster_commands.h"
#include "raftd/state/commands/command_table.h"

/* ---- applying ---- */

/* A member that is not ready, or misses the hold, may have run an older program when this member last published. */
void version_upgrade_on_published(struct node *n, const struct member *member, bool has_old_hold)
{
    if (member->id == n->options.member_id)
        n->upgrade->published_level = n->state.members.level;
    else
        n->upgrade->needs_republish |= member->level_min < n->level_min || has_old_hold;
}

/* Ends the process: applying or skipping an unknown command would make this member diverge. */
static void end_as_too_old(const struct node *n, const struct command *c, unsigned level, raft_index index)
{
    char text[200];

    snprintf(text, sizeof text,
             "entry %llu has command %u of cluster version %u, but raftd %s supports only up to %u; start a newer version of raftd",
             (unsigned long long)index, (unsigned)c->kind, level, PACKAGE_VERSION, n->options.level);
    n->options.fail_fn(n->options.arg, text);
}

bool version_upgrade_admits(struct node *n, const struct raft_entry *e)
{
    const Raftfs__State__LevelRaise *r;
    struct command c;
    bool is_kept;

    if (!command_parse(e, &c))
        return true;
    if (!command_row_of(c.kind) || c.level > n->options.level)
        end_as_too_old(n, &c, c.level, e->index);
    if (c.kind != COMMAND_LEVEL)
        return true;
    r = raftfs__state__level_raise__unpack(&n->arena.allocator, c.payload.len, c.payload.data);
    if (r && r->level > n->options.level)
        end_as_too_old(n, &c, r->level, e->index);
    is_kept = !r || !version_may_rise(&n->state.members, r) || version_is_persisted(n, r->level);
    arena_reset(&n->arena);
    return is_kept;
}

/* ---- publishing ---- */

/* Returns the version that this member advertises. */
static unsigned advertised_version(const struct node *n)
{
    return n->options.holds_level ? MAX(n->state.members.level, LEVEL_MIN) : n->options.level;
}

static enum status propose_record(struct node *n, const struct principal *who, const struct member *self, const struct level_hold *hold,
                                  int64_t deadline_ns, node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    Raftfs__State__Member m;
    Raftfs__State__LevelHold row = RAFTFS__STATE__LEVEL_HOLD__INIT;
    CLEANUP(buf_fini) struct buf b = {0};
    size_t len;

    raftfs__state__member__init(&m);
    m.id = n->options.member_id;
    m.name = self->name;
    m.client_urls = self->client_urls;
    m.n_client_urls = self->client_url_count;
    m.incarnation = self->incarnation;
    m.level = advertised_version(n);
    m.level_min = n->level_min;
    m.memory_bytes = n->options.memory_bytes;
    m.is_tiebreaker = n->options.is_tiebreaker;
    row.number = hold->number;
    row.is_on = hold->is_on;
    row.level = hold->level;
    m.hold = hold->number ? &row : NULL;
    len = raftfs__state__member__get_packed_size(&m);
    raftfs__state__member__pack(&m, buf_reserve(&b, len));
    buf_commit(&b, len);
    return node_propose(n, who, COMMAND_MEMBER_PUBLISH, buf_slice(&b), deadline_ns, done_fn, arg, ret_request);
}

/* Publishes the attributes from the local member table. They are current, because only this member changes them. */
static enum status propose_again(struct node *n, const struct principal *who, const struct level_hold *hold, int64_t deadline_ns,
                                 node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    const struct member *me = members_look_up(&n->state.members, n->options.member_id);

    if (!me || !n->upgrade->is_published)
        return ST_NO_CLUSTER_VERSION;
    return propose_record(n, who, me, hold, deadline_ns, done_fn, arg, ret_request);
}

static void on_published(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;
    struct version_upgrade *own = n->upgrade;

    own->is_published |= st == ST_OK;
    if (st == ST_OK)
        n->options.catch_up = CATCH_UP_DONE;
    own->done_fn(own->arg, st, answer);
}

enum status node_publish(struct node *n, const struct member *self, int64_t deadline_ns, node_done_fn done_fn, void *arg)
{
    struct version_upgrade *own = n->upgrade;

    own->done_fn = done_fn;
    own->arg = arg;
    own->published_term = n->last_status.hard.term;
    return propose_record(n, NULL, self, &n->state.members.hold, deadline_ns, on_published, n, NULL);
}

enum status node_hold_version(struct node *n, const struct principal *who, bool is_on, int64_t deadline_ns, node_done_fn done_fn, void *arg,
                              struct node_request **ret_request)
{
    struct level_hold hold = {n->state.members.hold.number + 1, is_on, n->state.members.level};

    return propose_again(n, who, &hold, deadline_ns, done_fn, arg, ret_request);
}

static void on_republished(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)answer;
    n->upgrade->is_republishing = false;
    if (st != ST_OK)
        n->upgrade->published_term = 0;
}

/*
 * Returns whether another member may lack this member's attributes, because an older program dropped them. Only a record that was applied
 * at the member's highest version is certain to be kept. Until then, each new leader may lack it.
 */
static bool may_be_unknown(const struct node *n)
{
    const struct version_upgrade *own = n->upgrade;
    const struct member *me = members_look_up(&n->state.members, n->options.member_id);

    if (own->published_level < n->state.members.level)
        return true;
    if (advertised_version(n) <= n->state.members.level)
        return false;
    if (!me || me->level != advertised_version(n) || me->level_min != n->level_min)
        return true;
    return own->needs_republish || own->published_term != n->last_status.hard.term;
}

static void republish(struct node *n)
{
    struct version_upgrade *own = n->upgrade;

    if (own->is_republishing || !n->last_status.leader || !may_be_unknown(n))
        return;
    if (propose_again(n, NULL, &n->state.members.hold, INT64_MAX, on_republished, n, NULL) != ST_OK)
        return;
    own->is_republishing = true;
    own->needs_republish = false;
    own->published_term = n->last_status.hard.term;
}

/* ---- raising ---- */

/* Returns the next cluster version, or 0. The leader takes the minimum of all members; followers go by a member that is ready. */
static unsigned next_version(const struct node *n)
{
    const struct members *m = &n->state.members;
    bool leads = n->last_status.role == RAFT_LEADER;
    unsigned next = advertised_version(n), ready = 0;

    for (unsigned i = 0; i < m->count; i++) {
        bool is_ignored = PLANTED(level_without_learners) && members_is_learner(m, m->list[i].id);
        if (leads && m->list[i].level < next && !is_ignored)
            next = m->list[i].level;
        if (m->list[i].level_min > ready)
            ready = m->list[i].level_min;
    }
    if (!leads && ready < next)
        next = ready;
    return next > m->level && !version_is_held(m) ? next : 0;
}

static bool all_are_ready(const struct members *m, unsigned level)
{
    for (unsigned i = 0; i < m->count; i++)
        if (m->list[i].level_min < level && !(PLANTED(level_without_learners) && members_is_learner(m, m->list[i].id)))
            return false;
    return true;
}

static void on_raised(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)st; /* after a failure, the next tick checks again */
    (void)answer;
    n->upgrade->is_raising = false;
}

static void propose_version(struct node *n, unsigned level)
{
    Raftfs__State__LevelRaise r = RAFTFS__STATE__LEVEL_RAISE__INIT;

    if (n->upgrade->is_raising)
        return;
    r.level = level;
    r.judged = mvcc_applied_index(n->state.store);
    n->upgrade->is_raising = propose_message(n, COMMAND_LEVEL, &r.base, on_raised) == ST_OK;
}

/*
 * Returns a peer that may have last run release 0.1.0, or NULL. That release publishes neither a version nor its memory. It would skip
 * the raise and all newer commands, and so diverge.
 */
static const struct member *find_first_release(const struct node *n)
{
    const struct members *m = &n->state.members;

    for (const struct member *row = m->list; !m->level && row < m->list + m->count; row++)
        if (row->id != n->options.member_id && row->incarnation && !row->level && !row->memory_bytes)
            return row;
    return NULL;
}

/* Any member raises the cluster to LEVEL_MIN, whatever is held and whoever is absent. Releases 0.2.0 to 0.7.0 exit at that entry. */
static void raise_to_minimum(struct node *n)
{
    const struct member *old = find_first_release(n);

    if (!old) {
        propose_version(n, LEVEL_MIN);
        return;
    }
    if (n->upgrade->awaited_id != old->id)
        node_report_event(n, &(struct node_event){.kind = NODE_LEVEL_BLOCKED, .member = old->id});
    n->upgrade->awaited_id = old->id;
    republish(n); /* a member that ran 0.1.0 has dropped the versions of all others */
}

void version_upgrade_step(struct node *n)
{
    struct version_upgrade *own = n->upgrade;
    unsigned next;

    /* A hold that began and ended before the start is not reported again. */
    if (own->is_held != version_is_held(&n->state.members) && mvcc_applied_index(n->state.store) >= n->replay_end) {
        own->is_held = !own->is_held;
        node_report_event(n, &(struct node_event){.kind = own->is_held ? NODE_LEVEL_HELD : NODE_LEVEL_RELEASED});
    }
    /* The file that locks out older programs was replaced by an older copy. */
    if (n->level_min < n->state.members.level && version_is_persisted(n, n->state.members.level))
        n->level_min = n->state.members.level;
    if (!own->is_published)
        return;
    if (!version_allows_writes(n)) {
        raise_to_minimum(n);
        return;
    }
    next = next_version(n);
    if (next > n->level_min && version_is_persisted(n, next))
        n->level_min = next;
    republish(n);
    if (next && n->last_status.role == RAFT_LEADER && all_are_ready(&n->state.members, next))
        propose_version(n, next);
}

bool version_upgrade_is_pending(const struct node *n)
{
    const struct version_upgrade *own = n->upgrade;

    if (own->is_republishing)
        return true;
    if (!n->last_status.leader)
        return false;
    if (!version_allows_writes(n))
        return !own->is_published || !find_first_release(n);
    return !own->is_published || may_be_unknown(n) || next_version(n) > n->level_min;
}
