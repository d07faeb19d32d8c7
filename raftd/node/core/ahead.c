/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/ahead.h"

#include "raftd/node/internal.h"

#define REPORT_TICKS 3u /* a leader up to 0.8.0 never responds to the report */

static void send_report(const struct node *n)
{
    struct raft_message m = {.type = RAFT_MSG_AHEAD_REPORT, .from = n->options.member_id, .to = n->ahead->leader};
    struct raft_status st;

    raft_get_status(n->raft, &st);
    m.index = st.hard.commit;
    n->options.send_fn(n->options.arg, &m);
}

static void stop(const struct node *n)
{
    n->options.reverted_fn(n->options.arg, n->ahead->leader, true);
}

bool ahead_is_stopping(const struct node *n)
{
    return n->ahead->leader != 0;
}

bool node_accepts_proof(const struct node *n, raft_id from)
{
    if (!from || !n->options.reverted_fn)
        return false;
    if (n->options.force_new_cluster) /* it drops acknowledged entries on purpose */
        return false;
    return !members_is_replica(&n->state.members, from); /* a replica has never led */
}

void ahead_on_proof(struct node *n, raft_id leader)
{
    if (!node_accepts_proof(n, leader))
        return;
    n->ahead->leader = leader;
    send_report(n);
}

void ahead_on_message(struct node *n, const struct raft_message *m)
{
    if (m->type == RAFT_MSG_AHEAD_REPORT)
        raft_note_ahead(n->raft, m->from, m->index);
    if (raft_proves_ahead(n->raft, m))
        ahead_on_proof(n, m->from);
    if (m->type == RAFT_MSG_AHEAD_NOTICE && ahead_is_stopping(n))
        stop(n);
}

void ahead_on_tick(struct node *n)
{
    if (!ahead_is_stopping(n))
        return;
    if (++n->ahead->ticks > REPORT_TICKS)
        stop(n);
    send_report(n);
}
