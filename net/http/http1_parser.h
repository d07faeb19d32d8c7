/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the requests of one HTTP/1.0 or HTTP/1.1 connection (RFC 9112) with llhttp. Pure. */
#ifndef NET_HTTP_HTTP1_PARSER_H
#define NET_HTTP_HTTP1_PARSER_H

#include "net/http/http1.h"

struct http1_parser;

/* body_fn receives the parts of each request's body, without the chunked encoding. */
struct http1_parser *http1_parser_new(void (*body_fn)(void *arg, struct slice part), void *arg);
void http1_parser_free(struct http1_parser *p);

/*
 * Parses the request line and the headers at the start of `bytes`. Returns HTTP_OK and their length, or HTTP_UNFINISHED if they are
 * incomplete and still shorter than CONN_HEADER_BYTES_MAX. Any other result is the status to reject the request with; the remaining
 * input cannot be parsed then. The request points into the parser, and is valid until the next call.
 */
enum http_status http1_parse_head(struct http1_parser *p, struct slice bytes, struct http_request *ret_request, size_t *ret_len);
/* Frees the memory of a large head. The request is invalid afterwards. */
void http1_parser_drop_head(struct http1_parser *p);

/*
 * Parses the next bytes of a request that has a body. Returns HTTP_OK at the end of the body, HTTP_UNFINISHED before it, or
 * HTTP_BAD_REQUEST. *ret_len is the number of bytes that were used.
 */
enum http_status http1_parse_body(struct http1_parser *p, struct slice bytes, size_t *ret_len);

#endif
