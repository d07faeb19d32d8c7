/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The text of HTTP/1.1 (RFC 9112), as far as short questions need it: heads of requests, names and values behind a question mark, whole
 * answers. Bodies of requests are never looked at. Pure.
 */
#ifndef NET_HTTP_HTTP1_H
#define NET_HTTP_HTTP1_H

#include "common/buf.h"

enum http_status {
    HTTP_UNFINISHED = 0, /* of a request: more must come */
    HTTP_OK = 200,
    HTTP_BAD_REQUEST = 400,
    HTTP_NOT_FOUND = 404,
    HTTP_METHOD_NOT_ALLOWED = 405,
    HTTP_HEAD_TOO_LARGE = 431,
    HTTP_UNAVAILABLE = 503,
    HTTP_BAD_VERSION = 505,
};

struct http_request {
    struct slice method; /* valid as long as the bytes it was read from */
    struct slice path;   /* "/health", as it came */
    struct slice query;  /* behind the question mark */
    bool closes;         /* the connection ends with the answer: the client wants it so, or a body follows */
};

/*
 * The first request in the bytes, which is *ret_len long: HTTP_OK. HTTP_UNFINISHED up to CONN_HEADER_BYTES_MAX. Others are what to refuse
 * it with, and nothing that follows can be understood.
 */
enum http_status http_request_parse(struct slice bytes, struct http_request *ret_request, size_t *ret_len);

/* The path without percent-encoding. False: it is spelled wrong. */
bool http_path_decode(struct slice path, struct buf *ret_plain);
/* Take the next name and value off the query; false: there is none. What is spelled wrong is passed over. */
bool http_query_next(struct slice *query, struct buf *ret_name, struct buf *ret_value);

struct http_response {
    enum http_status status;
    const char *type; /* of the body; NULL: plain text */
    struct slice body;
    bool has_no_body; /* HEAD: only told how long it would be */
    bool allows_sniffing;  /* browsers may guess what it is: etcd says that they must not but for some answers */
    bool closes;
    int64_t wall_ns; /* for its date */
};
void http_response_format(struct buf *out, const struct http_response *a);

#endif
