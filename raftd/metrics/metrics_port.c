/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/metrics/metrics_port.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/mem.h"
#include "raftd/metrics/member_metrics.h"

#define METRICS_CONNS_MAX 64u /* they are part of FILES_OWN */

struct metrics_port {
    struct listener *listeners[CONF_URLS_MAX];
    unsigned listener_count;
    struct grpc_server *server; /* without gRPC methods */
    struct tls_context *tls;
    const struct process_metrics *process;
    struct api *api; /* NULL during startup */
    bool is_serving;

    struct loop *startup_loop; /* NULL after startup */
    struct loop_wake *stop;    /* NULL: the thread is not running */
    pthread_t thread;
};

/* ---- requests ---- */

static void respond_text(struct http_call *call, enum http_status status, const char *text)
{
    http_call_respond(call, &(struct http_response){.status = status, .body = slice_of_text(text)});
}

static void respond_startup_metrics(const struct metrics_port *p, struct http_call *call)
{
    struct metrics m = {0};

    process_metrics_write(p->process, &m);
    member_metrics_write_state(true, false, &m);
    http_call_respond(call, &(struct http_response){.status = HTTP_OK, .type = METRICS_CONTENT_TYPE, .body = buf_slice(&m.text)});
    metrics_fini(&m);
}

static void on_request(struct http_call *call, const struct http_request *r, void *service_arg)
{
    const struct metrics_port *p = service_arg;
    bool is_metrics = slice_is(r->path, "/metrics"), is_health = slice_is(r->path, "/health");
    bool is_livez = slice_is(r->path, "/livez") || slice_has_prefix(r->path, slice_of_text("/livez/"));
    bool is_readyz = slice_is(r->path, "/readyz") || slice_has_prefix(r->path, slice_of_text("/readyz/"));
    bool is_probe = is_health || is_livez || is_readyz;

    if (!is_metrics && !is_probe)
        respond_text(call, HTTP_NOT_FOUND, "404 page not found\n");
    else if (!slice_is(r->method, "GET") && !(is_metrics && slice_is(r->method, "HEAD")))
        respond_text(call, HTTP_METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    else if (is_readyz && !p->is_serving)
        respond_text(call, HTTP_UNAVAILABLE, "[-]serving failed: the member is starting or stopping\n\n");
    else if (p->api)
        api_probes.request_fn(call, r, p->api);
    else if (is_metrics)
        respond_startup_metrics(p, call);
    else if (is_health)
        respond_text(call, HTTP_UNAVAILABLE, "{\"health\":\"false\",\"reason\":\"STARTING\"}\n");
    else
        respond_text(call, HTTP_OK, "ok\n"); /* a restart by a liveness probe would only repeat the startup */
}

/* Only the API responds later, so only its calls can be canceled. */
static void on_cancel(struct http_call *call, void *service_arg)
{
    const struct metrics_port *p = service_arg;

    api_probes.cancel_fn(call, p->api);
}

static void on_accept(void *arg, int fd)
{
    struct metrics_port *p = arg;

    grpc_server_accept(p->server, fd, NULL);
}

static void on_accept_tls(void *arg, int fd)
{
    struct metrics_port *p = arg;

    grpc_server_accept(p->server, fd, p->tls);
}

static struct grpc_server *server_new(struct metrics_port *p, struct loop *loop)
{
    static const struct http_service service = {.request_fn = on_request, .cancel_fn = on_cancel};

    return grpc_server_new(&(struct grpc_server_options){.loop = loop, .http = &service, .service_arg = p, .conns_max = METRICS_CONNS_MAX});
}

/* ---- the startup thread ---- */

static void *thread_main(void *loop)
{
    loop_run(loop);
    return NULL;
}

static void on_stop(void *loop)
{
    loop_stop(loop);
}

static void stop_thread(struct metrics_port *p)
{
    if (!p->stop)
        return;
    loop_wake_send(p->stop);
    INVARIANT(pthread_join(p->thread, NULL) == 0);
    loop_wake_free(p->stop);
    p->stop = NULL;
}

/* Call it when no listener and no server uses the startup loop any more. */
static void free_startup(struct metrics_port *p)
{
    if (!p->startup_loop)
        return;
    tls_context_free(p->tls);
    loop_free(p->startup_loop);
    p->startup_loop = NULL;
}

/* ---- lifetime ---- */

enum status metrics_port_open(const struct conf_urls *urls, struct tls_context *startup_tls, const struct process_metrics *process,
                              struct metrics_port **ret_port, struct error *ret_error)
{
    struct metrics_port *p = mem_zero(sizeof *p);

    p->tls = startup_tls;
    p->process = process;
    p->startup_loop = loop_new();
    p->server = server_new(p, p->startup_loop);
    for (; p->listener_count < urls->count; p->listener_count++) {
        const struct url *url = &urls->list[p->listener_count];
        struct error why;
        enum status st =
            listener_open(p->startup_loop, url, url->tls ? on_accept_tls : on_accept, p, &p->listeners[p->listener_count], &why);
        if (st != ST_OK) {
            metrics_port_close(p);
            return error_set(ret_error, st, "--listen-metrics-urls: %s", why.text);
        }
    }
    p->stop = loop_wake_new(p->startup_loop, on_stop, p->startup_loop);
    INVARIANT(pthread_create(&p->thread, NULL, thread_main, p->startup_loop) == 0);
    *ret_port = p;
    return ST_OK;
}

void metrics_port_attach(struct metrics_port *p, struct loop *loop, struct api *api, struct tls_context *tls)
{
    if (!p)
        return;
    stop_thread(p);
    grpc_server_free(p->server);
    for (unsigned i = 0; i < p->listener_count; i++)
        listener_move(p->listeners[i], loop);
    free_startup(p);
    p->server = server_new(p, loop);
    p->api = api;
    p->tls = tls;
}

void metrics_port_set_serving(struct metrics_port *p, bool is_serving)
{
    if (p && p->api) /* until then, the startup thread reads the flag */
        p->is_serving = is_serving;
}

void metrics_port_close(struct metrics_port *p)
{
    if (!p)
        return;
    stop_thread(p);
    for (unsigned i = 0; i < p->listener_count; i++)
        listener_close(p->listeners[i]);
    grpc_server_free(p->server);
    free_startup(p);
    free(p);
}
