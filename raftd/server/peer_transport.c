/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/peer_transport.h"

#include "common/clock.h"

/* ---- for the node ---- */

static void on_message(void *arg, const struct raft_message *m)
{
    struct neighbours *n = arg;

    node_step(n->owner->node, m);
    node_owner_run_soon(n->owner);
}

static void on_snapshot(void *arg, const struct snapshot_message *m)
{
    struct neighbours *n = arg;

    node_on_snapshot_message(n->owner->node, m);
    node_owner_run_soon(n->owner);
}

static void on_unreachable(void *arg, uint64_t member_id)
{
    struct neighbours *n = arg;

    node_on_unreachable(n->owner->node, member_id);
}

static void on_gone(void *arg, uint64_t member_id)
{
    struct neighbours *n = arg;

    node_on_gone(n->owner->node, member_id);
    node_owner_run_soon(n->owner);
}

static struct peer_levels on_levels(void *arg)
{
    const struct neighbours *n = arg;

    return (struct peer_levels){node_members(n->owner->node)->level, n->owner->dir->initial.level};
}

/* ---- for the roster ---- */

static enum peer_verdict on_judge(void *arg, uint64_t member_id, uint64_t incarnation)
{
    struct neighbours *n = arg;

    return roster_judge(n->roster, member_id, incarnation);
}

static void on_question(void *arg, struct buf *ret_founders, struct buf *ret_members)
{
    struct neighbours *n = arg;

    roster_tell_cluster(n->roster, ret_founders, ret_members);
}

static void on_dismissed(void *arg, enum dismissal_reason reason, const char *why)
{
    struct neighbours *n = arg;

    roster_on_dismissed(n->roster, reason, why);
}

/* ---- life ---- */

enum status neighbours_open(struct neighbours *n, struct error *ret_error)
{
    struct node_owner *o = n->owner;
    struct roster_options roster = {
        .loop = o->loop,
        .node = o->node,
        .storage = o->storage,
        .dir_fd = o->dir->member_fd,
        .member_id = o->dir->member_id,
        .incarnation = o->dir->incarnation,
        .founders = &o->dir->initial,
        .end_fn = n->end_fn,
        .fail_fn = node_owner_fail,
        .arg = n->arg,
    };
    struct peers_options peers = {
        .loop = o->loop,
        .cluster_id = o->dir->cluster_id,
        .member_id = o->dir->member_id,
        .incarnation = o->dir->incarnation,
        .urls = o->conf->advertise_peer.list,
        .url_count = o->conf->advertise_peer.count,
        .tls = n->certificates->to_members,
        .level = LEVEL_NOW,
        .levels_fn = on_levels,
        .dead_ns = 2 * o->conf->flags.election_ms * NS_PER_MS,
        .judge_fn = on_judge,
        .cluster_fn = on_question,
        .dismissed_fn = on_dismissed,
        .message_fn = on_message,
        .snapshot_fn = on_snapshot,
        .unreachable_fn = on_unreachable,
        .gone_fn = on_gone,
        .arg = n,
    };
    enum status st = roster_open(&roster, &n->roster, ret_error);

    if (st != ST_OK)
        return st;
    n->peers = peers_new(&peers);
    roster_set_peers(n->roster, n->peers);
    o->roster = n->roster;
    o->peers = n->peers;
    roster_sync(n->roster);
    return ST_OK;
}

void neighbours_accept(void *arg, int fd)
{
    struct neighbours *n = arg;

    peers_accept(n->peers, fd, NULL);
}

void neighbours_accept_tls(void *arg, int fd)
{
    struct neighbours *n = arg;

    peers_accept(n->peers, fd, n->certificates->members);
}

void neighbours_close(struct neighbours *n)
{
    peers_free(n->peers);
    roster_free(n->roster);
}
