/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/service_status.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

#include "common/clock.h"
#include "net/socket/sd_notify.h"

#define INTERVAL_NS (500 * NS_PER_MS) /* well below the time slot of raftd-restart */

struct voter_counts {
    unsigned all, connected;
    unsigned position; /* of this member, from 1; 0: it does not vote */
};

static struct voter_counts count_voters(const struct service_status *s, struct raft_status *ret_raft)
{
    const struct members *members = node_members(s->publisher->node);
    struct voter_counts v = {0};

    node_get_raft_status(s->publisher->node, ret_raft);
    for (unsigned i = 0; i < members->count; i++) {
        uint64_t id = members->list[i].id;

        if (members_is_learner(members, id))
            continue;
        v.all++;
        v.connected += id == ret_raft->id || peers_connected_since(s->collector->peers, id) != INT64_MAX;
        if (id == ret_raft->id)
            v.position = v.all;
    }
    return v;
}

static void schedule_update(struct service_status *s)
{
    loop_timer_set(s->publisher->loop, &s->timer, loop_now_ns(s->publisher->loop) + INTERVAL_NS);
}

static const char *role_of(const struct raft_status *raft)
{
    if (!raft->leader)
        return "no leader";
    return raft->leader == raft->id ? "leader" : "follower";
}

static void send_status(struct service_status *s, bool is_spare)
{
    struct raft_status raft;
    const struct voter_counts v = count_voters(s, &raft);
    const char *role = role_of(&raft);
    bool is_outdated = v.connected < s->polled_count; /* a voter has stopped during the round */
    char text[SERVICE_STATUS_BYTES_MAX];
    struct error error;

    if (v.position)
        snprintf(text, sizeof text, "STATUS=%s, %u of %u voters connected, %s be spared, voter %u", role, v.connected, v.all,
                 is_spare && !is_outdated ? "can" : "cannot", v.position);
    else
        snprintf(text, sizeof text, "STATUS=learner, %u of %u voters connected", v.connected, v.all);
    /* A failed message is sent again at the next interval. The readiness notification has already logged a bad socket. */
    if (strcmp(text, s->sent) != 0 && systemd_notify(text, &error) == ST_OK)
        snprintf(s->sent, sizeof s->sent, "%s", text);
    schedule_update(s);
}

static void on_report(void *arg, Raftfs__ClusterReport *report)
{
    const Raftfs__MemberReport *self = report_find_member(report, report->reporter);

    send_status(arg, self && self->is_spare);
}

static void on_timer(void *arg)
{
    struct service_status *s = arg;
    struct raft_status raft;
    const struct voter_counts v = count_voters(s, &raft);

    s->polled_count = v.connected;
    if (!s->publisher->serves || !s->publisher->is_published)
        schedule_update(s);
    else if (v.position)
        collector_request_voters(s->collector, on_report, s);
    else
        send_status(s, true);
}

void service_status_start(struct service_status *s)
{
    loop_timer_init(&s->timer, on_timer, s);
    if (systemd_is_listening())
        on_timer(s);
}

void service_status_stop(struct service_status *s)
{
    loop_timer_cancel(s->publisher->loop, &s->timer);
}

int service_status_of_lost_data(void)
{
    return systemd_is_listening() ? EX_CONFIG : 1;
}
