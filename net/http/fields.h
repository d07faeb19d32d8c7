/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Is the head of a request over HTTP/2 well-formed (RFC 9113, 8.2 and 8.3)? One that is not is never served: what stands behind another server
 * that reads it differently could be led to take one request for two. Pure.
 *
 * One thing is let pass: etcd's older clients send an :authority with a scheme in it. Nothing here depends on it.
 */
#ifndef NET_HTTP_FIELDS_H
#define NET_HTTP_FIELDS_H

#include <stdbool.h>

#include "common/slice.h"

/* Zero before the first field. */
struct http_fields {
    unsigned seen;   /* pseudo-headers */
    bool is_regular; /* other fields have come: no pseudo-header may follow */
    bool is_broken;
    bool has_length; /* of the body, as it is told */
    uint64_t length;
};

void http_fields_add(struct http_fields *f, struct slice name, struct slice value);
/* All have come: do they make a request? */
bool http_fields_are_request(const struct http_fields *f);
/* A field of the trailers behind the body. */
bool http_field_is_valid_trailer(struct slice name);

#endif
