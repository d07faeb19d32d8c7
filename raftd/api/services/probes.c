/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Routes the HTTP/1.1 endpoints for load balancers, containers and scripts. /health, /livez, /readyz and /version respond as in etcd 3.7:
 * https://etcd.io/docs/v3.6/op-guide/monitoring/
 */
#include "raftd/api/services/probe.h"

#include <stdlib.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/mem.h"

/* ---- /version ---- */

static bool begin_version(struct probe *p, struct slice query)
{
    char cluster[API_VERSION_BYTES];
    CLEANUP(buf_fini) struct buf text = {0};

    (void)query;
    api_cluster_version(p->api, cluster);
    buf_printf(&text, "{\"etcdserver\":\"" ETCD_API_VERSION "\",\"etcdcluster\":\"%s\",\"storage\":\"%s\"}", cluster, cluster);
    http_call_respond(
        p->call, &(struct http_response){.status = HTTP_OK, .type = "application/json", .body = buf_slice(&text), .allows_sniffing = true});
    return false;
}

/* ---- routing ---- */

static const struct probe_path paths[] = {
    {"/debug/vars", 0, probe_begin_debug_vars, NULL},
    {"/health", 0, probe_begin_health, probe_reply_health},
    {"/livez", SERIALIZABLE_READ, probe_begin_checks, probe_reply_checks},
    {"/metrics", 0, probe_begin_metrics, probe_reply_metrics},
    {"/readyz", DATA_CORRUPTION | SERIALIZABLE_READ | LINEARIZABLE_READ | NON_LEARNER, probe_begin_checks, probe_reply_checks},
    {"/version", 0, begin_version, NULL},
};

/* Looks up a path such as "/readyz". For "/readyz/non_learner", *ret_checks contains only that check. */
static const struct probe_path *find_path(struct slice name, unsigned *ret_checks)
{
    for (size_t i = 0; i < COUNT_OF(paths); i++) {
        struct slice path = slice_of_text(paths[i].path);
        if (!slice_has_prefix(name, path))
            continue;
        *ret_checks = paths[i].checks;
        if (name.len > path.len + 1 && name.data[path.len] == '/')
            *ret_checks &= probe_find_check(slice_of(name.data + path.len + 1, name.len - path.len - 1));
        else if (name.len > path.len)
            return NULL;
        return name.len == path.len || *ret_checks ? &paths[i] : NULL;
    }
    return NULL;
}

static void on_read(void *arg, enum status st, struct slice answer)
{
    struct probe *p = arg;

    (void)answer;
    p->path->reply_fn(p, st);
    free(p);
}

static void begin(struct api *a, struct http_call *call, const struct probe_path *path, unsigned wanted, struct slice query)
{
    struct probe *p = mem_alloc(sizeof *p);
    enum status st = ST_OK;

    *p = (struct probe){.api = a, .call = call, .path = path, .wanted = wanted};
    if (!path->begin_fn(p, query)) {
        free(p);
        return;
    }
    if (p->awaits_report) {
        probe_await_report(p);
        return;
    }
    if (p->wanted & LINEARIZABLE_READ) {
        http_call_set_data(call, p);
        st = node_read(a->node, INT64_MAX, on_read, p, &p->read);
        if (st == ST_OK)
            return;
    }
    on_read(p, st, slice_of(NULL, 0));
}

static void reject_method(struct http_call *call, bool allows_head)
{
    http_call_add_header(call, "Allow", slice_of_text(allows_head ? "GET, HEAD" : "GET"));
    probe_reply_text(call, HTTP_METHOD_NOT_ALLOWED, slice_of_text("Method Not Allowed\n"));
}

static void on_request(struct http_call *call, const struct http_request *r, void *service_arg)
{
    struct buf name = {0};
    unsigned wanted = 0;
    const struct probe_path *path = http_path_decode(r->path, &name) ? find_path(buf_slice(&name), &wanted) : NULL;
    bool allows_head = path && path->begin_fn == probe_begin_metrics; /* as in etcd */

    buf_fini(&name);
    if (slice_equal(r->method, slice_of_text("OPTIONS")))
        probe_reply_text(call, HTTP_OK, slice_of(NULL, 0));
    else if (!path)
        probe_reply_text(call, HTTP_NOT_FOUND, slice_of_text("404 page not found\n"));
    else if (!slice_is(r->method, "GET") && !(allows_head && slice_is(r->method, "HEAD")))
        reject_method(call, allows_head);
    else
        begin(service_arg, call, path, wanted, r->query);
}

static void on_cancel(struct http_call *call, void *service_arg)
{
    struct probe *p = http_call_data(call);
    struct api *a = service_arg;

    if (p->awaits_report) {
        LIST_REMOVE(p, link);
        loop_timer_cancel(a->loop, &p->timer);
    } else {
        node_cancel(a->node, p->read);
    }
    free(p);
}

const struct http_service api_probes = {on_request, on_cancel};
