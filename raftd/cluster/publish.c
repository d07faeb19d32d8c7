/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/cluster/publish.h"

#include "common/clock.h"
#include "common/log.h"

#define RETRY_NS (500 * NS_PER_MS)
#define PENDING_MAX 2u

static void again_later(struct publisher *p)
{
    loop_timer_set(p->loop, &p->timer, loop_now_ns(p->loop) + RETRY_NS);
}

static void log_client_urls(const struct publisher *p, bool is_ready)
{
    char text[300];

    for (unsigned i = 0; i < p->conf->listen_client.count; i++) {
        url_format(&p->conf->listen_client.list[i], text, sizeof text);
        if (is_ready)
            log_info("server.ready", "ready to serve client requests url=%s", text);
        else
            log_info("server.listening", "listening for clients url=%s", text);
    }
}

/* A member that has applied its own publication has a leader, and has applied all that was committed before it started. */
static void announce_if_ready(struct publisher *p)
{
    if (!p->serves || !p->is_published)
        return;
    log_client_urls(p, true);
    systemd_readiness_start(&p->readiness, p->loop);
}

void publisher_on_serving(struct publisher *p)
{
    log_client_urls(p, false);
    p->serves = true;
    announce_if_ready(p);
}

void publisher_on_stopping(struct publisher *p)
{
    p->serves = false;
    systemd_readiness_stop(&p->readiness);
}

static void on_published(void *arg, enum status st, struct slice answer)
{
    struct publisher *p = arg;

    (void)answer;
    p->pending_count--;
    if (st == ST_OTHER_INCARNATION)
        p->refused_fn(p->arg, st);
    if (st != ST_OK || p->is_published)
        return;
    loop_timer_cancel(p->loop, &p->timer);
    log_info("server.published", "published this member's name and client URLs name=%s", p->conf->flags.name);
    p->is_published = true;
    announce_if_ready(p);
}

static void propose(struct publisher *p)
{
    char texts[CONF_URLS_MAX][300], *urls[CONF_URLS_MAX];
    struct member self = {.name = (char *)(uintptr_t)p->conf->flags.name,
                          .client_urls = urls,
                          .client_url_count = p->conf->advertise_client.count,
                          .incarnation = p->incarnation};
    enum status st;

    for (unsigned i = 0; i < self.client_url_count; i++) {
        url_format(&p->conf->advertise_client.list[i], texts[i], sizeof texts[i]);
        urls[i] = texts[i];
    }
    st = node_publish(p->node, &self, INT64_MAX, on_published, p);
    if (st == ST_OK)
        p->pending_count++;
    p->work_fn(p->arg);
}

/*
 * A joining member may receive from the leader before it can send to it, and then loses its proposal. The node does not retry one
 * that a snapshot may contain (lost_writes.c), and its timeout takes seconds. A duplicate is harmless, so one is sent if a leader has
 * been known for a whole period.
 */
static void on_time(void *arg)
{
    struct publisher *p = arg;
    struct raft_status raft;
    bool may_be_lost;

    node_get_raft_status(p->node, &raft);
    may_be_lost = p->had_leader && raft.leader && p->pending_count < PENDING_MAX;
    p->had_leader = raft.leader != 0;
    again_later(p);
    if (!p->pending_count || may_be_lost)
        propose(p);
}

void publisher_start(struct publisher *p)
{
    loop_timer_init(&p->timer, on_time, p);
    loop_timer_set(p->loop, &p->timer, loop_now_ns(p->loop));
}

void publisher_stop(struct publisher *p)
{
    systemd_readiness_stop(&p->readiness);
    loop_timer_cancel(p->loop, &p->timer);
}
