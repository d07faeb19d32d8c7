/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The part of HTTP/1.1 (RFC 9112) that health checks need: parses request headers and query strings, and formats responses. Request
 * bodies are never read. Pure.
 */
#ifndef NET_HTTP_HTTP1_H
#define NET_HTTP_HTTP1_H

#include "common/buf.h"

enum http_status {
    HTTP_UNFINISHED = 0, /* the request is incomplete */
    HTTP_OK = 200,
    HTTP_BAD_REQUEST = 400,
    HTTP_NOT_FOUND = 404,
    HTTP_METHOD_NOT_ALLOWED = 405,
    HTTP_HEAD_TOO_LARGE = 431,
    HTTP_UNAVAILABLE = 503,
    HTTP_BAD_VERSION = 505,
};

struct http_request {
    struct slice method; /* the slices point into the parsed bytes */
    struct slice path;   /* such as "/health"; still percent-encoded */
    struct slice query;  /* the text after '?' */
    bool closes;         /* close after the response: the client asked for it, or the request has a body */
};

/*
 * Parses the first request in `bytes`. Returns HTTP_OK and its length, or HTTP_UNFINISHED if it is incomplete and still shorter than
 * CONN_HEADER_BYTES_MAX. Any other result is the status to reject it with; the remaining input cannot be parsed then.
 */
enum http_status http_request_parse(struct slice bytes, struct http_request *ret_request, size_t *ret_len);

/* Removes the percent-encoding from a path. Returns false if it is malformed. */
bool http_path_decode(struct slice path, struct buf *ret_decoded);
/* Removes the next parameter from the query and decodes it. Skips malformed parameters. Returns false if none is left. */
bool http_query_next(struct slice *query, struct buf *ret_name, struct buf *ret_value);

struct http_response {
    enum http_status status;
    const char *type; /* Content-Type; NULL: plain text */
    struct slice body;
    bool omits_body;      /* for HEAD: send only the length of the body */
    bool allows_sniffing; /* omit "X-Content-Type-Options: nosniff", as etcd does for some responses */
    bool closes;
    int64_t wall_ns; /* for the Date header */
};
void http_response_format(struct buf *out, const struct http_response *a);

#endif
