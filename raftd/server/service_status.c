/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/service_status.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

#include "common/clock.h"
#include "net/socket/sd_notify.h"

#define INTERVAL_NS (250 * NS_PER_MS) /* well below the time slot of raftd-restart */

static void format_status(const struct service_status *s, char ret_text[SERVICE_STATUS_BYTES_MAX])
{
    const struct members *members = node_members(s->publisher->node);
    unsigned voters = 0, connected = 0, position = 0;
    struct raft_status raft;
    const char *role;

    node_get_raft_status(s->publisher->node, &raft);
    for (unsigned i = 0; i < members->count; i++) {
        uint64_t id = members->list[i].id;

        if (members_is_learner(members, id))
            continue;
        voters++;
        connected += id == raft.id || peers_connected_since(s->peers, id) != INT64_MAX;
        if (id == raft.id)
            position = voters;
    }
    role = !raft.leader ? "no leader" : raft.leader == raft.id ? "leader" : "follower";
    if (position)
        snprintf(ret_text, SERVICE_STATUS_BYTES_MAX, "STATUS=%s, %u of %u voters connected, voter %u", role, connected, voters, position);
    else
        snprintf(ret_text, SERVICE_STATUS_BYTES_MAX, "STATUS=learner, %u of %u voters connected", connected, voters);
}

static void on_timer(void *arg)
{
    struct service_status *s = arg;
    struct loop *loop = s->publisher->loop;
    char text[SERVICE_STATUS_BYTES_MAX];
    struct error error;

    loop_timer_set(loop, &s->timer, loop_now_ns(loop) + INTERVAL_NS);
    if (!s->publisher->serves || !s->publisher->is_published)
        return;
    format_status(s, text);
    /* A failed message is sent again at the next interval. The readiness notification has already logged a bad socket. */
    if (strcmp(text, s->sent) != 0 && systemd_notify(text, &error) == ST_OK)
        snprintf(s->sent, sizeof s->sent, "%s", text);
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
