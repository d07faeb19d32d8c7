/* SPDX-License-Identifier: Apache-2.0 */
/* The start of a member, what ends it, and its end. */
#include "raftd/server/server.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "net/event/loop.h"
#include "net/socket/socket.h"
#include "raftd/backup/backups.h"
#include "raftd/cluster/publish.h"
#include "raftd/config/client_limits.h"
#include "raftd/server/bootstrap.h"
#include "raftd/server/client_listeners.h"
#include "raftd/server/client_transport.h"
#include "raftd/server/crash_report.h"
#include "raftd/server/graceful_shutdown.h"
#include "raftd/server/loop_latency.h"
#include "raftd/server/monitoring.h"
#include "raftd/server/node_owner.h"
#include "raftd/server/peer_transport.h"
#include "raftd/server/service_status.h"
#include "raftd/server/signals.h"

struct server {
    const struct conf *conf;
    struct loop *loop;
    struct certificates certificates;
    struct data_dir dir;
    struct node_owner owner;
    struct peer_transport peers;
    struct client_transport clients;
    struct client_listeners client_listeners;
    struct listener *listeners[CONF_URLS_MAX]; /* for peers */
    unsigned listener_count;
    struct publisher publisher;
    struct service_status service_status;
    struct loop_latency latency;
    struct backups backups;
    struct monitoring monitoring;
    struct graceful_shutdown shutdown;
    struct loop_timer end;
    bool ending; /* no member any more */
    int exit_status;
};

/* ---- what ends it ---- */

static void on_end(void *arg)
{
    struct server *s = arg;

    loop_stop(s->loop);
}

/* etcd's words, and its exit status where it has one. */
static void on_no_member(void *arg, int exit_status, int64_t delay_ns, const char *why)
{
    struct server *s = arg;

    if (s->ending)
        return;
    s->ending = true;
    s->exit_status = exit_status ? service_status_of_lost_data() : 0;
    log_error("cluster.membership_ended", "server error: %s", why);
    log_error("cluster.data_dir_obsolete",
              "data-dir used by this member must be removed before it can rejoin: move it aside, and keep it until you know that the "
              "cluster has its writes; then use etcdctl member add and --initial-cluster-state existing, or if the others have no "
              "quorum, see Lost quorum in doc/guide/backup.md "
              "node=%" PRIx64,
              s->dir.member_id);
    loop_timer_set(s->loop, &s->end, loop_now_ns(s->loop) + delay_ns);
}

static void on_publish_refused(void *arg, enum status why)
{
    on_no_member(arg, 1, 0, status_text(why));
}

static void on_signal(void *arg)
{
    struct server *s = arg;

    publisher_on_stopping(&s->publisher);
    metrics_port_set_serving(s->monitoring.port, false);
    graceful_shutdown_begin(&s->shutdown);
}

static enum status limit_clients(struct server *s, struct error *ret_error)
{
    struct limiter_rates rates;
    enum status st = client_limits_read(s->conf, &rates, ret_error);

    if (st != ST_OK)
        return st;
    api_set_rates(s->owner.api, &rates);
    if (rates.requests || rates.bytes || *s->conf->flags.client_limits_file)
        client_limits_log(&rates);
    return ST_OK;
}

/* As systemctl reload has it. */
static void on_hangup(void *arg)
{
    struct error error;

    if (limit_clients(arg, &error) != ST_OK)
        log_error("config.limits_reload_failed", "%s; the previous client limits stay in effect", error.text);
}

/* ---- opening: all that can be refused ---- */

typedef void (*accept_fn)(void *arg, int fd);

static enum status listen_at(struct server *s, const struct conf_urls *urls, accept_fn accept, accept_fn accept_tls, void *arg,
                             struct error *ret_error)
{
    enum status st = ST_OK;

    for (unsigned i = 0; st == ST_OK && i < urls->count; i++) {
        st = listener_open(s->loop, &urls->list[i], urls->list[i].tls ? accept_tls : accept, arg, &s->listeners[s->listener_count],
                           ret_error);
        if (st == ST_OK)
            s->listener_count++;
    }
    return st;
}

static enum status let_neighbours_in(struct server *s, struct error *ret_error)
{
    return listen_at(s, &s->conf->listen_peer, peer_transport_accept, peer_transport_accept_tls, &s->peers, ret_error);
}

static enum status let_clients_in(struct server *s, struct error *ret_error)
{
    return client_listeners_open(&s->client_listeners, s->loop, s->conf, s->clients.grpc, s->certificates.clients, ret_error);
}

static enum status open_all(struct server *s, struct error *ret_error)
{
    enum status st = client_transport_load_keys(&s->clients, ret_error);

    if (st == ST_OK)
        st = bootstrap_member(s->conf, &s->dir, &s->certificates, ret_error);
    if (st == ST_OK)
        st = monitoring_listen(&s->monitoring, ret_error);
    if (st == ST_OK)
        st = bootstrap_identity(s->conf, &s->dir, &s->certificates, ret_error);
    if (st == ST_OK)
        st = node_owner_open(&s->owner, ret_error);
    if (st == ST_OK)
        st = peer_transport_open(&s->peers, ret_error);
    if (st != ST_OK)
        return st;
    certificates_start(&s->certificates, s->loop);
    client_transport_open(&s->clients);
    st = limit_clients(s, ret_error);
    if (st == ST_OK)
        st = let_neighbours_in(s, ret_error);
    if (st == ST_OK && !s->conf->flags.initial_corrupt_check)
        st = let_clients_in(s, ret_error);
    return st;
}

enum status server_open(const struct conf *conf, struct server **ret_server, struct error *ret_error)
{
    struct server *s = mem_zero(sizeof *s);
    enum status st;

    s->conf = conf;
    s->loop = loop_new();
    s->dir = (struct data_dir){.lock_fd = -1, .member_fd = -1};
    s->owner = (struct node_owner){.loop = s->loop, .conf = conf, .dir = &s->dir, .certificates = &s->certificates};
    s->peers = (struct peer_transport){.owner = &s->owner, .certificates = &s->certificates, .end_fn = on_no_member, .arg = s};
    s->clients = (struct client_transport){.owner = &s->owner, .conns_max = fd_limit_client_share(fd_limit_raise())};
    s->latency = (struct loop_latency){.loop = s->loop};
    s->monitoring = (struct monitoring){.clients = &s->clients, .certificates = &s->certificates, .backups = &s->backups};
    monitoring_init(&s->monitoring);
    s->clients.guard.process = &s->monitoring.process;
    s->peers.collector = &s->monitoring.collector;
    loop_timer_init(&s->end, on_end, s);
    st = open_all(s, ret_error);
    if (st != ST_OK) {
        server_close(s);
        return st;
    }
    *ret_server = s;
    return ST_OK;
}

/* ---- running ---- */

static void on_work(void *arg)
{
    struct server *s = arg;

    node_owner_run_soon(&s->owner);
}

/* --initial-corrupt-check: clients are let in when it is known that they get what the others would give them. */
static void on_compared(void *arg, bool may_serve)
{
    struct server *s = arg;
    struct error error;

    if (!may_serve) {
        log_error("corruption.initial_check_failed",
                  "checkInitialHashKV failed: %" PRIx64 " found data inconsistency with peers; remove this member and add it again",
                  s->dir.member_id);
        s->exit_status = 1;
        loop_stop(s->loop);
    } else if (s->shutdown.is_started) {
        return;
    } else if (let_clients_in(s, &error) != ST_OK) {
        node_owner_fail(s, error.text);
    } else {
        metrics_port_set_serving(s->monitoring.port, true);
        publisher_on_serving(&s->publisher);
    }
}

static void await_signals(struct server *s)
{
    s->shutdown = (struct graceful_shutdown){.loop = s->loop,
                                             .node = s->owner.node,
                                             .clients = s->clients.grpc,
                                             .election_ns = s->conf->flags.election_ms * NS_PER_MS,
                                             .work_fn = on_work,
                                             .arg = s};
    signals_attach(s->loop, &(struct signal_handlers){
                                .stop_fn = on_signal, .reload_fn = *s->conf->flags.client_limits_file ? on_hangup : NULL, .arg = s});
}

static void publish(struct server *s)
{
    s->publisher = (struct publisher){.loop = s->loop,
                                      .node = s->owner.node,
                                      .conf = s->conf,
                                      .member_id = s->dir.member_id,
                                      .incarnation = s->dir.incarnation,
                                      .work_fn = on_work,
                                      .refused_fn = on_publish_refused,
                                      .arg = s};
    publisher_start(&s->publisher);
}

static void start_backups(struct server *s)
{
    const struct conf_flags *f = &s->conf->flags;

    if (!*f->backup_dir)
        return;
    s->backups = (struct backups){.loop = s->loop,
                                  .node = s->owner.node,
                                  .api = s->owner.api,
                                  .interval_ns = f->backup_ns,
                                  .files = {.dir = f->backup_dir, .member_id = s->dir.member_id, .keep = (unsigned)f->backup_count}};
    backups_start(&s->backups);
}

int server_run(struct server *s)
{
    struct raft_status status;

    await_signals(s);
    crash_report_start(s->owner.node, s->conf->data_dir);
    node_get_raft_status(s->owner.node, &status);
    log_info("server.started", "started node=%" PRIx64 " cluster=%" PRIx64 " name=%s rev=%" PRId64 " index=%" PRIu64 " log_index=%" PRIu64,
             s->dir.member_id, s->dir.cluster_id, s->conf->flags.name, mvcc_revision(s->owner.store), mvcc_applied_index(s->owner.store),
             status.last);
    node_owner_start(&s->owner);
    publish(s);
    start_backups(s);
    monitoring_start(&s->monitoring);
    if (!s->conf->flags.initial_corrupt_check)
        publisher_on_serving(&s->publisher);
    on_work(s);
    loop_run_once(s->loop, 0); /* what the log held is applied here: nobody waits yet */
    monitoring_on_replayed(&s->monitoring);
    metrics_port_set_serving(s->monitoring.port, !s->conf->flags.initial_corrupt_check && !s->shutdown.is_started);
    if (s->conf->flags.initial_corrupt_check)
        node_compare_at_start(s->owner.node, on_compared, s);
    loop_latency_start(&s->latency);
    s->service_status = (struct service_status){.publisher = &s->publisher, .collector = &s->monitoring.collector};
    service_status_start(&s->service_status);
    loop_run(s->loop);
    service_status_stop(&s->service_status);
    loop_latency_stop(&s->latency);
    log_info("server.stopped", "stopped longest_iteration_us=%" PRId64, s->latency.longest_ns / 1000);
    return s->exit_status;
}

/* ---- closing ---- */

void server_close(struct server *s)
{
    if (!s)
        return;
    for (unsigned i = 0; i < s->listener_count; i++)
        listener_close(s->listeners[i]);
    client_listeners_close(&s->client_listeners);
    publisher_stop(&s->publisher);
    backups_stop(&s->backups);
    graceful_shutdown_cancel(&s->shutdown);
    loop_timer_cancel(s->loop, &s->end);
    /* The log first: what was proposed is written; then those who wait are told that the outcome is open. */
    node_owner_stop(&s->owner);
    monitoring_fini(&s->monitoring);
    client_transport_close(&s->clients);
    crash_report_stop();
    node_owner_close(&s->owner);
    peer_transport_close(&s->peers);
    data_dir_close(&s->dir);
    certificates_close(&s->certificates);
    backups_close(&s->backups); /* last: its disk may take long, and nobody else waits */
    signals_detach();
    loop_free(s->loop);
    free(s);
}
