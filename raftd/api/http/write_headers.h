/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds request headers that change the meaning of a write, and that raftd does not implement. Ignoring one would store something that
 * the client did not mean, such as the tail of a file. Pure.
 */
#ifndef RAFTD_API_HTTP_WRITE_HEADERS_H
#define RAFTD_API_HTTP_WRITE_HEADERS_H

#include "net/http/http1.h"

/* Returns HTTP_OK, or the status and the text to reject the write with. has_etags: the route implements If-Match and If-None-Match. */
enum http_status write_headers_check(const struct http_request *request, bool has_etags, const char **ret_why);
/* Returns the length of a Content-Range that covers a whole value, as in "bytes 0-9/10". Returns 0 for any other, and without one. */
uint64_t write_headers_range_bytes(const struct http_request *request);

#endif
