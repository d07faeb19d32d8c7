/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Plain HTTP requests on a gRPC server's port, over HTTP/1.0, HTTP/1.1 and HTTP/2.
 *
 * The http_service gets each request when its headers have arrived. It either responds itself, and the body is discarded, or it forwards
 * the request to a gRPC method. A forwarded request is an ordinary grpc_call, so the method's handler needs no special case, and all
 * limits of the server apply. A codec converts the body to messages and the messages to the response.
 *
 * Responses are converted as the client reads them, HTTP_STEP_BYTES at a time and at most HTTP_TURN_BYTES per loop iteration. HTTP/1
 * requests are served in order, with at most HTTP_AHEAD_BYTES_MAX of pipelined input.
 */
#ifndef NET_GRPC_HTTP_CALL_H
#define NET_GRPC_HTTP_CALL_H

#include "common/error.h"
#include "net/http/http1.h"

struct http_call;

struct http_service {
    /* Handles a request. Calls http_call_forward now, or http_call_respond now or later. `request` is valid only during the callback. */
    void (*request_fn)(struct http_call *call, const struct http_request *request, void *service_arg);
    /* Reports that the call ended before http_call_respond, which must not be called any more. */
    void (*cancel_fn)(struct http_call *call, void *service_arg);
};

/* Stores and returns a pointer for the service and its codec. */
void http_call_set_data(struct http_call *call, void *data);
void *http_call_data(const struct http_call *call);

/* Adds a header to the response, before its status is set. The value is copied, and must not contain CR or LF. */
void http_call_add_header(struct http_call *call, const char *name, struct slice value);

/* Sends the response and ends the call. The body is copied. */
void http_call_respond(struct http_call *call, const struct http_response *response);
/* Responds with a line of plain text. */
void http_call_respond_text(struct http_call *call, enum http_status status, const char *line);

enum http_progress {
    HTTP_PROGRESS_PARTIAL, /* call again with the rest of the message */
    HTTP_PROGRESS_MESSAGE, /* the message is done */
    HTTP_PROGRESS_LAST,    /* the response is complete: cancel the gRPC call, and do not call end_fn */
};

/* encode_fn and end_fn append the response's body to `out`. They set head->status no later than they append the first byte. */
struct http_codec {
    /* Returns the length of the first message in the body so far, or 0 if it is incomplete. NULL: the whole body is one message. */
    size_t (*split_fn)(struct http_call *call, struct slice body);
    /* Appends the request message for a part of the body. May be called again for the same part. A failure ends the call. */
    enum status (*decode_fn)(struct http_call *call, struct slice body, struct buf *out, struct error *ret_error);
    /* Converts about HTTP_STEP_BYTES of a response message, and removes them from *message. */
    enum http_progress (*encode_fn)(struct http_call *call, struct slice *message, struct http_response *head, struct buf *out);
    /* Completes the response after the last message. */
    void (*end_fn)(struct http_call *call, enum status st, const char *text, struct http_response *head, struct buf *out);
    /* Frees the call's data. */
    void (*free_fn)(void *data);
};

struct http_forward {
    const char *method; /* the path of one of the server's gRPC methods */
    const struct http_codec *codec;
    bool may_block;    /* the call can wait without limit, so the end of the client's input cancels it; otherwise that is a half-close */
    int64_t wait_ns;   /* end the call with ST_OK after this time; 0: never */
    size_t data_bytes; /* the memory of the call's data, which is charged to its connection */
};

/*
 * Turns the request into a call of a gRPC method. The headers Authorization, Grpc-Metadata-Token, Grpc-Metadata-Hasleader and
 * Grpc-Timeout become its metadata.
 */
void http_call_forward(struct http_call *call, const struct http_request *request, const struct http_forward *to);

#endif
