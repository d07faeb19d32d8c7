/* SPDX-License-Identifier: Apache-2.0 */
/* Routes each plain HTTP request on a client port by its path. */
#include "raftd/api/core/context.h"
#include "raftd/api/http/browsers.h"
#include "raftd/api/http/gateway.h"
#include "raftd/api/http/kv_endpoint.h"
#include "raftd/api/http/write_headers.h"
#include "web/page.h"

#include "common/cleanup.h"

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

static bool writes_keys(const struct http_request *request, struct slice path, bool is_key)
{
    if (is_key)
        return slice_is(request->method, "PUT") || slice_is(request->method, "DELETE");
    return slice_is(path, "kv/put") || slice_is(path, "kv/txn") || slice_is(path, "kv/deleterange");
}

/* Responds and returns false if the request writes keys, and has a header that raftd cannot honor. */
static bool admit_write(struct http_call *call, const struct http_request *request, struct slice path, bool is_key)
{
    bool is_write = writes_keys(request, path, is_key);
    const char *why = NULL;
    enum http_status status = is_write ? write_headers_check(request, is_key, &why) : HTTP_OK;

    if (status == HTTP_UNSUPPORTED_TYPE && request->headers[HTTP_HEADER_CONTENT_ENCODING].data)
        http_call_add_header(call, "Accept-Encoding", slice_of_text("identity")); /* RFC 9110 12.5.3 */
    if (status != HTTP_OK)
        http_call_respond_text(call, status, why);
    return status == HTTP_OK;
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
    else if (!admit_write(call, request, path, is_key))
        return;
    else if (is_key)
        kv_endpoint_serve(call, request, slice_behind(path, strlen("/kv")));
    else
        gateway_serve(gateway_routes, gateway_route_count, call, request, path);
}

static void on_request(struct http_call *call, const struct http_request *request, void *service_arg)
{
    CLEANUP(buf_fini) struct buf path = {0};

    if (!http_path_decode(request->path, &path))
        http_call_respond_text(call, HTTP_BAD_REQUEST, "invalid percent-encoding in the path; write a percent sign as %25");
    else if (slice_is(buf_slice(&path), "/ui") || slice_has_prefix(buf_slice(&path), slice_of_text("/ui/")))
        route_page(service_arg, call, request, buf_slice(&path));
    else
        route(service_arg, call, request, buf_slice(&path));
}

/* Only probes wait without being forwarded. */
static void on_cancel(struct http_call *call, void *service_arg)
{
    api_probes.cancel_fn(call, service_arg);
}

const struct http_service api_http = {on_request, on_cancel};
