/* SPDX-License-Identifier: Apache-2.0 */
/* Routes each plain HTTP request on a client port by its path. */
#include "raftd/api/core/context.h"
#include "raftd/api/http/browsers.h"
#include "raftd/api/http/gateway.h"
#include "raftd/api/http/kv_endpoint.h"
#include "web/page.h"

void api_set_http_options(struct api *a, const struct api_http_options *options)
{
    a->http = *options;
}

static void route_page(struct api *a, struct http_call *call, const struct http_request *request, struct slice path)
{
    if (!browsers_admit_page(&a->http, call, request))
        return;
    if (a->http.disables_page)
        http_call_respond_text(call, HTTP_NOT_FOUND, "this member runs with --enable-ui=false");
    else if (a->http.disables_gateway)
        http_call_respond_text(call, HTTP_NOT_FOUND, "this member runs with --enable-grpc-gateway=false");
    else
        page_serve(call, request, slice_behind(path, strlen("/ui")));
}

static void route(struct api *a, struct http_call *call, const struct http_request *request, struct slice path)
{
    bool is_key = slice_has_prefix(path, slice_of_text("/kv/"));
    bool is_gateway = slice_strip_prefix(&path, slice_of_text("/v3/")) || slice_strip_prefix(&path, slice_of_text("/v3beta/"));

    if (!browsers_admit(&a->http, call, request, is_key))
        return;
    if ((!is_key && !is_gateway) || slice_is(request->method, "OPTIONS"))
        api_probes.request_fn(call, request, a);
    else if (a->http.disables_gateway)
        http_call_respond_text(call, HTTP_NOT_FOUND, "this member runs with --enable-grpc-gateway=false");
    else if (is_key)
        kv_endpoint_serve(call, request, slice_behind(path, strlen("/kv")));
    else
        gateway_serve(gateway_routes, gateway_route_count, call, request, path);
}

static void on_request(struct http_call *call, const struct http_request *request, void *service_arg)
{
    struct buf path = {0};

    if (!http_path_decode(request->path, &path))
        http_call_respond_text(call, HTTP_BAD_REQUEST, "invalid percent-encoding in the path; write a percent sign as %25");
    else if (slice_is(buf_slice(&path), "/ui") || slice_has_prefix(buf_slice(&path), slice_of_text("/ui/")))
        route_page(service_arg, call, request, buf_slice(&path));
    else
        route(service_arg, call, request, buf_slice(&path));
    buf_fini(&path);
}

/* Only probes wait without being forwarded. */
static void on_cancel(struct http_call *call, void *service_arg)
{
    api_probes.cancel_fn(call, service_arg);
}

const struct http_service api_http = {on_request, on_cancel};
