/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/http/kv_endpoint.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "proto/wire_read.h"
#include "raftd/api/http/kv_request.h"

/* Field numbers in proto/rpc.proto and proto/kv.proto. Responses are read in place, because a listing can be very large. */
enum { RESPONSE_HEADER = 1, HEADER_REVISION = 3, RANGE_KVS = 2, DELETE_DELETED = 2 };
enum { TXN_RESPONSES = 3, OP_DELETE = 3 };
enum { WATCH_CREATED = 3, WATCH_CANCELED = 4, WATCH_COMPACT_REVISION = 5, WATCH_CANCEL_REASON = 6, WATCH_EVENTS = 11 };
enum { EVENT_IS_DELETE = 1, EVENT_KV = 2, PAIR_KEY = 1, PAIR_MOD_REVISION = 3, PAIR_VALUE = 5 };

#define NOT_FOUND_TEXT "key not found"
#define PRECONDITION_TEXT "the key's revision does not meet If-Match or If-None-Match"

/* ---- parts of responses ---- */

static int64_t revision_of(struct slice response)
{
    return (int64_t)wire_find(wire_find(response, RESPONSE_HEADER).bytes, HEADER_REVISION).value;
}

/* A long poll with this revision misses no change after the response. */
static void add_revision(struct http_call *call, int64_t revision)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRId64, revision);
    http_call_add_header(call, "Raftfs-Revision", slice_of_text(text));
}

static void add_etag(struct http_call *call, int64_t revision)
{
    char text[24];

    snprintf(text, sizeof text, "\"%" PRId64 "\"", revision);
    http_call_add_header(call, "ETag", slice_of_text(text));
}

static void set_text(enum http_status status, const char *line, struct http_response *head, struct buf *out)
{
    head->status = status;
    buf_printf(out, "%s\n", line);
}

static void set_value(struct slice pair, struct http_response *head, struct buf *out)
{
    head->status = HTTP_OK;
    head->type = "application/octet-stream";
    buf_append_slice(out, wire_find(pair, PAIR_VALUE).bytes);
}

static enum http_status http_status_of(enum status st)
{
    switch (st) {
    case ST_COMPACTED:
        return HTTP_GONE;
    case ST_REQUEST_TOO_LARGE:
    case ST_MESSAGE_TOO_LARGE:
        return HTTP_BODY_TOO_LARGE;
    case ST_TOO_MANY_REQUESTS:
        return HTTP_TOO_MANY_REQUESTS;
    case ST_NO_SPACE:
    case ST_INDEX_FULL:
        return HTTP_INSUFFICIENT_STORAGE;
    case ST_USER_EMPTY:
    case ST_AUTH_OLD_REVISION:
        return HTTP_UNAUTHORIZED;
    default:
        return http_status_of_grpc(status_grpc_code(st));
    }
}

static void set_error(struct http_call *call, enum status st, const char *text, struct http_response *head, struct buf *out)
{
    set_text(http_status_of(st), text, head, out);
    if (head->status == HTTP_UNAUTHORIZED)
        http_call_add_header(call, "WWW-Authenticate", slice_of_text("Bearer"));
}

/* Appends the key of a pair as a relative URL and a newline. */
static void append_name(const struct kv_request *r, struct slice pair, struct buf *out)
{
    http_path_encode(slice_behind(wire_find(pair, PAIR_KEY).bytes, buf_len(&r->key)), out);
    buf_append_byte(out, '\n');
}

/* ---- reads and writes ---- */

static void encode_get(struct http_call *call, struct slice response, struct http_response *head, struct buf *out)
{
    const struct kv_request *r = http_call_data(call);
    struct wire_field pair = wire_find(response, RANGE_KVS);
    int64_t revision = (int64_t)wire_find(pair.bytes, PAIR_MOD_REVISION).value;

    add_revision(call, r->revision ? r->revision : revision_of(response));
    if (!pair.number) {
        set_text(HTTP_NOT_FOUND, NOT_FOUND_TEXT, head, out);
        return;
    }
    add_etag(call, revision);
    if (r->if_match.is_present && !kv_tags_match(&r->if_match, revision))
        set_text(HTTP_PRECONDITION_FAILED, PRECONDITION_TEXT, head, out);
    else if (kv_tags_match(&r->if_none_match, revision))
        head->status = HTTP_NOT_MODIFIED;
    else
        set_value(pair.bytes, head, out);
}

static enum http_progress encode_list(struct http_call *call, struct slice *response, struct http_response *head, struct buf *out)
{
    const struct kv_request *r = http_call_data(call);
    size_t start = response->len;

    if (head->status == HTTP_UNFINISHED)
        add_revision(call, r->revision ? r->revision : revision_of(*response));
    head->status = HTTP_OK;
    while (response->len && start - response->len < HTTP_STEP_BYTES) {
        struct wire_field f = wire_next(response);
        if (f.number == RANGE_KVS && wire_find(f.bytes, PAIR_KEY).bytes.len > buf_len(&r->key)) /* not the directory's own key */
            append_name(r, f.bytes, out);
    }
    return response->len ? HTTP_PROGRESS_PARTIAL : HTTP_PROGRESS_LAST;
}

static void encode_write(struct http_call *call, struct slice response, struct http_response *head, struct buf *out)
{
    const struct kv_request *r = http_call_data(call);
    int64_t revision = revision_of(response);

    add_revision(call, revision);
    if (kv_request_is_txn(r) && !wire_find(response, TXN_RESPONSES).number) {
        set_text(HTTP_PRECONDITION_FAILED, PRECONDITION_TEXT, head, out);
        return;
    }
    head->status = HTTP_NO_CONTENT;
    if (kv_request_is_txn(r))
        response = wire_find(wire_find(response, TXN_RESPONSES).bytes, OP_DELETE).bytes;
    if (r->action == KV_ACTION_PUT)
        add_etag(call, revision);
    else if (!wire_find(response, DELETE_DELETED).value)
        set_text(HTTP_NOT_FOUND, NOT_FOUND_TEXT, head, out);
}

/* ---- long polls ---- */

/* The Watch service reports a status only as the end of a text. */
static enum status status_of_cancellation(struct slice response)
{
    static const enum status known[] = {ST_PERMISSION_DENIED, ST_BAD_AUTH_TOKEN, ST_USER_EMPTY, ST_AUTH_OLD_REVISION, ST_TOO_MANY_REQUESTS};
    struct slice reason = wire_find(response, WATCH_CANCEL_REASON).bytes;

    if (wire_find(response, WATCH_COMPACT_REVISION).value)
        return ST_COMPACTED;
    for (size_t i = 0; i < COUNT_OF(known); i++) {
        struct slice text = slice_of_text(status_text(known[i]));
        if (reason.len >= text.len && slice_equal(slice_behind(reason, reason.len - text.len), text))
            return known[i];
    }
    return ST_UNKNOWN_ERROR;
}

static void encode_key_event(struct http_call *call, struct slice event, struct http_response *head, struct buf *out)
{
    struct slice pair = wire_find(event, EVENT_KV).bytes;
    int64_t revision = (int64_t)wire_find(pair, PAIR_MOD_REVISION).value;

    add_revision(call, revision);
    if (wire_find(event, EVENT_IS_DELETE).value) {
        set_text(HTTP_NOT_FOUND, NOT_FOUND_TEXT, head, out);
        return;
    }
    add_etag(call, revision);
    set_value(pair, head, out);
}

/* A watch response contains whole revisions, so the next poll can continue after its last event. */
static void encode_directory_events(struct http_call *call, struct slice response, struct http_response *head, struct buf *out)
{
    struct slice pair = {0};

    while (response.len) {
        struct wire_field f = wire_next(&response);
        if (f.number != WATCH_EVENTS)
            continue;
        pair = wire_find(f.bytes, EVENT_KV).bytes;
        buf_append_text(out, wire_find(f.bytes, EVENT_IS_DELETE).value ? "DELETE " : "PUT ");
        append_name(http_call_data(call), pair, out);
    }
    add_revision(call, (int64_t)wire_find(pair, PAIR_MOD_REVISION).value);
    head->status = HTTP_OK;
}

static enum http_progress encode_wait(struct http_call *call, struct slice response, struct http_response *head, struct buf *out)
{
    struct kv_request *r = http_call_data(call);
    struct wire_field event = wire_find(response, WATCH_EVENTS);

    if (event.number && r->is_directory) {
        encode_directory_events(call, response, head, out);
    } else if (event.number) {
        encode_key_event(call, event.bytes, head, out);
    } else if (wire_find(response, WATCH_CANCELED).value) {
        enum status st = status_of_cancellation(response);
        set_error(call, st, status_text(st), head, out);
    } else if (!r->revision && wire_find(response, WATCH_CREATED).value) {
        r->revision = revision_of(response);
    }
    return head->status == HTTP_UNFINISHED ? HTTP_PROGRESS_MESSAGE : HTTP_PROGRESS_LAST;
}

/* ---- the codec ---- */

static enum status decode(struct http_call *call, struct slice body, struct buf *out, struct error *ret_error)
{
    const struct kv_request *r = http_call_data(call);

    if (r->action == KV_ACTION_PUT && r->range_bytes && r->range_bytes != body.len)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the body has %zu bytes, but Content-Range announces %" PRIu64, body.len,
                         r->range_bytes);
    kv_request_encode(r, body, out);
    return ST_OK;
}

static enum http_progress encode(struct http_call *call, struct slice *message, struct http_response *head, struct buf *out)
{
    const struct kv_request *r = http_call_data(call);

    if (r->action == KV_ACTION_LIST)
        return encode_list(call, message, head, out);
    if (r->action == KV_ACTION_WAIT)
        return encode_wait(call, *message, head, out);
    if (r->action == KV_ACTION_GET)
        encode_get(call, *message, head, out);
    else
        encode_write(call, *message, head, out);
    return HTTP_PROGRESS_LAST;
}

/* Only a long poll that timed out ends without an error and without a result. */
static void end(struct http_call *call, enum status st, const char *text, struct http_response *head, struct buf *out)
{
    const struct kv_request *r = http_call_data(call);

    if (st != ST_OK) {
        set_error(call, st, text, head, out);
    } else if (!r->revision) { /* the watch was never created */
        set_error(call, ST_TIMEOUT, status_text(ST_TIMEOUT), head, out);
    } else {
        add_revision(call, r->revision);
        head->status = HTTP_NO_CONTENT;
    }
}

static void free_request(void *data)
{
    struct kv_request *r = data;

    buf_fini(&r->key);
    free(r);
}

static const struct http_codec codec = {.decode_fn = decode, .encode_fn = encode, .end_fn = end, .free_fn = free_request};

void kv_endpoint_serve(struct http_call *call, const struct http_request *request, struct slice key)
{
    struct kv_request *r = mem_alloc(sizeof *r);
    struct error error;
    enum http_status status = kv_request_parse(r, request, key, &error);
    struct http_forward to = {.codec = &codec};

    /* A browser must not run a value, keep it, or embed it in a page of another origin. */
    http_call_add_header(call, "Content-Security-Policy", slice_of_text("default-src 'none'; frame-ancestors 'none'; sandbox"));
    http_call_add_header(call, "Cross-Origin-Resource-Policy", slice_of_text("same-origin"));
    http_call_add_header(call, "Cache-Control", slice_of_text("no-store"));
    if (status == HTTP_METHOD_NOT_ALLOWED)
        http_call_add_header(call, "Allow", slice_of_text(r->is_directory ? "GET, HEAD" : "GET, HEAD, PUT, DELETE"));
    if (status != HTTP_OK) {
        http_call_respond_text(call, status, error.text);
        free_request(r);
        return;
    }
    to.method = kv_request_method(r);
    to.may_block = r->action == KV_ACTION_WAIT;
    to.wait_ns = r->timeout_s * NS_PER_S;
    to.data_bytes = sizeof *r + r->key.cap;
    http_call_set_data(call, r);
    http_call_forward(call, request, &to);
}
