/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/peer_transport.h"

#include <sys/param.h>

#include "common/cleanup.h"
#include "common/clock.h"

/* ---- callbacks to the node ---- */

static void on_message(void *arg, const struct raft_message *m)
{
    struct peer_transport *t = arg;

    if (collector_on_message(t->collector, m))
        return;
    node_step(t->owner->node, m);
    node_owner_run_soon(t->owner);
}

static void on_snapshot(void *arg, const struct snapshot_message *m)
{
    struct peer_transport *t = arg;

    node_on_snapshot_message(t->owner->node, m);
    node_owner_run_soon(t->owner);
}

static void on_unreachable(void *arg, uint64_t member_id)
{
    struct peer_transport *t = arg;

    node_on_unreachable(t->owner->node, member_id);
}

static void on_gone(void *arg, uint64_t member_id)
{
    struct peer_transport *t = arg;

    node_on_member_exited(t->owner->node, member_id);
    node_owner_run_soon(t->owner);
}

static void on_drained(void *arg)
{
    struct peer_transport *t = arg;

    node_owner_run_soon(t->owner);
}

static unsigned get_version(void *arg)
{
    const struct peer_transport *t = arg;

    return MAX(node_members(t->owner->node)->level, LEVEL_MIN);
}

/* ---- callbacks to peer admission ---- */

static enum peer_verdict on_admit(void *arg, uint64_t member_id, uint64_t incarnation)
{
    struct peer_transport *t = arg;

    return roster_judge(t->roster, member_id, incarnation);
}

static bool is_removed(void *arg, uint64_t member_id)
{
    const struct peer_transport *t = arg;

    return members_is_removed(node_members(t->owner->node), member_id);
}

static void on_handshake(void *arg, const struct greeting *g)
{
    struct peer_transport *t = arg;

    collector_on_handshake(t->collector, g);
}

static void on_cluster_request(void *arg, struct buf *ret_founders, struct buf *ret_members)
{
    struct peer_transport *t = arg;

    roster_tell_cluster(t->roster, ret_founders, ret_members);
}

static void on_dismissed(void *arg, uint64_t peer_id, enum dismissal_reason reason, const char *why)
{
    struct peer_transport *t = arg;

    if (reason != DISMISSAL_REMOVED || roster_trusts_removal(t->roster, peer_id))
        roster_on_dismissed(t->roster, reason, why);
}

/* ---- lifetime ---- */

enum status peer_transport_open(struct peer_transport *t, struct error *ret_error)
{
    struct node_owner *o = t->owner;
    struct roster_options roster = {
        .loop = o->loop,
        .node = o->node,
        .storage = o->storage,
        .dir_fd = o->dir->member_fd,
        .member_id = o->dir->member_id,
        .incarnation = o->dir->incarnation,
        .founders = &o->dir->initial,
        .end_fn = t->end_fn,
        .fail_fn = node_owner_fail,
        .arg = t->arg,
    };
    struct peers_options peers = {
        .loop = o->loop,
        .cluster_id = o->dir->cluster_id,
        .member_id = o->dir->member_id,
        .incarnation = o->dir->incarnation,
        .urls = o->conf->advertise_peer.list,
        .url_count = o->conf->advertise_peer.count,
        .tls = t->certificates->peer_dialer,
        .level = LEVEL_NOW,
        .level_fn = get_version,
        .queue_bytes_max = o->memory.queue_bytes,
        .dead_ns = 2 * o->conf->flags.election_ms * NS_PER_MS,
        .judge_fn = on_admit,
        .is_removed_fn = is_removed,
        .handshake_fn = on_handshake,
        .cluster_fn = on_cluster_request,
        .dismissed_fn = on_dismissed,
        .message_fn = on_message,
        .snapshot_fn = on_snapshot,
        .unreachable_fn = on_unreachable,
        .gone_fn = on_gone,
        .drained_fn = on_drained,
        .arg = t,
    };

    RETURN_IF_ERROR(roster_open(&roster, &t->roster, ret_error));
    t->peers = peers_new(&peers);
    roster_set_peers(t->roster, t->peers);
    o->roster = t->roster;
    o->peers = t->peers;
    roster_sync(t->roster);
    return ST_OK;
}

void peer_transport_accept(void *arg, int fd)
{
    struct peer_transport *t = arg;

    peers_accept(t->peers, fd, NULL);
}

void peer_transport_accept_tls(void *arg, int fd)
{
    struct peer_transport *t = arg;

    peers_accept(t->peers, fd, t->certificates->peers);
}

void peer_transport_close(struct peer_transport *t)
{
    peers_free(t->peers);
    roster_free(t->roster);
}
