/* SPDX-License-Identifier: Apache-2.0 */
#include "web/gateway.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/strict_json.h"
#include "proto/proto_json.h"

#define JSON_TYPE "application/json"
#define ENCODER_BYTES 512u /* of the open messages in a proto_json_encoder */

struct gateway_call {
    const struct gateway_route *route;
    struct strict_json_splitter splitter;
    struct proto_json_encoder encoder;
};

/* ---- errors ---- */

/* Clients of etcd 3.5 and older read the member `error`, and newer ones `message`. */
static void append_error(enum grpc_code code, const char *text, struct buf *out)
{
    buf_append_text(out, "{\"error\":");
    proto_json_quote(slice_of_text(text), out);
    buf_printf(out, ",\"code\":%d,\"message\":", (int)code);
    proto_json_quote(slice_of_text(text), out);
    buf_append_text(out, "}");
}

/* Clients of etcd 3.5 and older read `grpc_code`, `http_code` and `http_status`. */
static void append_stream_error(enum grpc_code code, const char *text, struct buf *out)
{
    enum http_status status = http_status_of_grpc(code);

    buf_printf(out, "{\"error\":{\"grpc_code\":%d,\"http_code\":%d,", (int)code, (int)status);
    buf_printf(out, "\"http_status\":\"%s\",\"code\":%d,\"message\":", http_status_reason(status), (int)code);
    proto_json_quote(slice_of_text(text), out);
    buf_append_text(out, "}}\n");
}

static void respond_error(struct http_call *call, enum grpc_code code, const char *text)
{
    CLEANUP(buf_fini) struct buf body = {0};

    append_error(code, text, &body);
    http_call_respond(call, &(struct http_response){.status = http_status_of_grpc(code), .type = JSON_TYPE, .body = buf_slice(&body)});
}

/* ---- the codec ---- */

static size_t split(struct http_call *call, struct slice body)
{
    struct gateway_call *g = http_call_data(call);

    return strict_json_split(&g->splitter, body);
}

static enum status decode(struct http_call *call, struct slice body, struct buf *out, struct error *ret_error)
{
    const struct gateway_call *g = http_call_data(call);

    if (g->route->flags & GATEWAY_EXTENSIONS)
        return proto_json_decode_extended(g->route->request, body, out, ret_error);
    return proto_json_decode(g->route->request, body, out, ret_error);
}

/* The first message or error of a call decides the status. */
static void begin_response(const struct gateway_call *g, enum http_status status, struct http_response *head)
{
    if (head->status == HTTP_UNFINISHED)
        *head = (struct http_response){.status = status, .type = JSON_TYPE, .is_stream = g->route->flags & GATEWAY_STREAMS_OUT};
}

static enum http_progress encode(struct http_call *call, struct slice *message, struct http_response *head, struct buf *out)
{
    struct gateway_call *g = http_call_data(call);

    begin_response(g, HTTP_OK, head);
    if (head->is_stream && !g->encoder.depth)
        buf_append_text(out, "{\"result\":");
    if (!proto_json_encode(&g->encoder, g->route->response, message, HTTP_STEP_BYTES, out))
        return HTTP_PROGRESS_PARTIAL;
    if (!head->is_stream)
        return HTTP_PROGRESS_LAST;
    buf_append_text(out, "}\n");
    return HTTP_PROGRESS_MESSAGE;
}

static void end(struct http_call *call, enum status st, const char *text, struct http_response *head, struct buf *out)
{
    enum grpc_code code = status_grpc_code(st);

    begin_response(http_call_data(call), http_status_of_grpc(code), head);
    if (st != ST_OK && head->is_stream)
        append_stream_error(code, text, out);
    else if (st != ST_OK)
        append_error(code, text, out);
}

static void free_call(void *data)
{
    struct gateway_call *g = data;

    proto_json_encoder_fini(&g->encoder);
    free(g);
}

static const struct http_codec single_codec = {.decode_fn = decode, .encode_fn = encode, .end_fn = end, .free_fn = free_call};
static const struct http_codec stream_codec = {
    .split_fn = split, .decode_fn = decode, .encode_fn = encode, .end_fn = end, .free_fn = free_call};

/* ---- requests ---- */

static const struct gateway_route *find_route(const struct gateway_route *routes, size_t count, struct slice name)
{
    for (size_t i = 0; i < count; i++)
        if (slice_is(name, routes[i].name))
            return &routes[i];
    return NULL;
}

static void forward(struct http_call *call, const struct http_request *request, const struct gateway_route *route)
{
    struct gateway_call *g = mem_zero(sizeof *g);
    struct http_forward to = {.method = route->method,
                              .codec = route->flags & GATEWAY_STREAMS_IN ? &stream_codec : &single_codec,
                              .may_block = route->flags & GATEWAY_MAY_BLOCK,
                              .data_bytes = sizeof *g + ENCODER_BYTES};

    g->route = route;
    g->encoder.has_extensions = route->flags & GATEWAY_EXTENSIONS;
    http_call_set_data(call, g);
    http_call_forward(call, request, &to);
}

void gateway_serve(const struct gateway_route *routes, size_t route_count, struct http_call *call, const struct http_request *request,
                   struct slice name)
{
    const struct gateway_route *route = find_route(routes, route_count, name);

    if (!route)
        respond_error(call, GRPC_NOT_FOUND, "Not Found");
    else if (!slice_is(request->method, "POST"))
        respond_error(call, GRPC_UNIMPLEMENTED, "Method Not Allowed");
    else
        forward(call, request, route);
}
