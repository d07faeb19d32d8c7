/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files that serve plain HTTP share. http_call.c: requests. http_output.c: responses. http1_conn.c: HTTP/1 connections.
 * Each request has a grpc_call, which owns the http_call. The call's input buffer holds the body as it arrived; its output buffer holds
 * gRPC messages, which http_output.c converts.
 */
#ifndef NET_GRPC_HTTP_INTERNAL_H
#define NET_GRPC_HTTP_INTERNAL_H

#include "net/grpc/grpc_server_internal.h"

struct http_call {
    struct grpc_call *call;
    const struct http_codec *codec; /* NULL: the request is not forwarded */
    void *data;
    char *meta[META_COUNT];
    size_t request_bytes; /* the memory of `data` and `meta` */
    bool with_service;    /* the http_service owes a response */
    bool is_head;
    bool may_block;

    struct http_response head; /* without its body */
    struct buf headers;        /* lines */
    struct buf piece;          /* the part of the body that is being converted */
    struct buf ready;          /* bytes for the transport; for HTTP/1 with the head and the chunk framing */
    size_t counted_bytes;      /* of `piece` and `ready` in the output budgets */
    size_t message_left;       /* of the message at the front of the call's output */
    bool in_message;           /* the frame header of that message has been removed */
    bool is_chunked;
    bool is_complete; /* nothing more is added to `ready` */
    bool is_queued;   /* in the server's list `converting` */
    TAILQ_ENTRY(http_call) link;
};

/* ---- http_call.c ---- */

/* Makes the call a plain HTTP request, and passes it to the http_service. */
void http_call_start(struct grpc_call *call, struct http_request *request);
void http_call_free(struct http_call *h);
/* Notifies the http_service that the call has ended, if it has not responded yet. */
void http_call_cancel_service(struct http_call *h);
/* Decodes the next message of the body into `out`. ST_NOT_FOUND: there is none yet. After any other failure, the call has ended. */
enum status http_call_next_message(struct http_call *h, struct buf *out, size_t *ret_used);
/* Ends the call and returns true if `len` bytes of the body are too many for one message. */
bool http_call_reject_large_body(struct http_call *h, size_t len);

/* ---- http_output.c ---- */

/* Schedules the conversion of what the handler has added to the call. */
void http_output_wake(struct http_call *h);
/* Removes bytes that the transport has taken from h->ready. */
void http_output_sent(struct http_call *h, size_t len);
/* Discards the rest of the response. */
void http_output_abandon(struct http_call *h);
/* The server's task and timer: convert the responses of this loop iteration, and of the next. */
void http_output_convert(void *server);
void http_output_convert_more(void *server);

/* ---- http1_conn.c ---- */

/* `start` is the input that was read to choose the protocol. */
struct http1_conn *http1_conn_new(struct server_conn *sc, struct slice start);
void http1_conn_free(struct http1_conn *c);
void http1_conn_receive(struct http1_conn *c, struct slice bytes);
/* Moves output to the connection, and starts the next request if the current one is done. */
void http1_conn_serve(struct http1_conn *c);
/* Closes the connection after the current response. */
void http1_conn_drain(struct http1_conn *c);
size_t http1_conn_input_bytes(const struct http1_conn *c);
/* Closes the connection if its client is late. Otherwise sets the connection's timer for that. */
void http1_conn_check_timeout(struct http1_conn *c);
/* Appends the head of the current response to h->ready, and chooses its framing. */
void http1_conn_begin_response(struct http1_conn *c, struct http_call *h, bool has_length);

#endif
