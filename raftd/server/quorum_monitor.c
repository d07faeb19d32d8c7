/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/quorum_monitor.h"

#include <inttypes.h>

#include "common/buf.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"

#define GRACE_ELECTIONS 3 /* an election starts within two election timeouts */
#define LOG_INTERVAL_NS (60 * NS_PER_S)

struct view {
    uint64_t self;
    const struct peers *peers;
};

static bool is_reachable(const void *arg, uint64_t id)
{
    const struct view *v = arg;

    return id == v->self || peers_connected_since(v->peers, id) != INT64_MAX;
}

/* Appends a member as NAME(ID). One that has never started has no name yet, and is shown by its peer URL. */
static void append_member(const struct member *m, struct buf *list)
{
    const char *name = *m->name || !m->peer_url_count ? m->name : m->peer_urls[0];

    buf_printf(list, "%s%s(%" PRIx64 ")", buf_len(list) ? "," : "", name, m->id);
}

static void log_outage(const struct members *members, const struct view *v)
{
    CLEANUP(buf_fini) struct buf unreachable = {0};
    unsigned voters = 0, reachable = 0;

    for (unsigned i = 0; i < members->count; i++) {
        const struct member *m = &members->list[i];
        if (members_is_learner(members, m->id))
            continue;
        voters++;
        if (is_reachable(v, m->id))
            reachable++;
        else
            append_member(m, &unreachable);
    }
    if (members_is_quorum(&members->conf, is_reachable, v))
        log_warning("cluster.no_leader",
                    "no leader, although a quorum is connected; check the other members for stalls, overload and one-way network failures "
                    "reachable=%u voters=%u unreachable=\"%s\"",
                    reachable, voters, buf_text(&unreachable));
    else
        log_warning("cluster.no_quorum",
                    "no quorum: writes and linearizable reads fail; start the unreachable members or repair the network reachable=%u "
                    "voters=%u unreachable=\"%s\"",
                    reachable, voters, buf_text(&unreachable));
}

void quorum_monitor_on_tick(struct quorum_monitor *m, struct node *node, const struct peers *peers, int64_t now_ns)
{
    struct raft_status status;

    node_get_raft_status(node, &status);
    if (status.leader) {
        if (m->has_logged)
            log_notice("cluster.quorum_restored", "the cluster has a quorum and a leader leader=%" PRIx64, status.leader);
        m->has_logged = false;
        m->next_log_ns = 0;
    } else if (!m->next_log_ns) {
        m->next_log_ns = now_ns + GRACE_ELECTIONS * m->election_ns;
    } else if (now_ns >= m->next_log_ns) {
        log_outage(node_members(node), &(struct view){status.id, peers});
        m->has_logged = true;
        m->next_log_ns = now_ns + LOG_INTERVAL_NS;
    }
}
