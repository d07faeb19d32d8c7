/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Validates the header fields of an HTTP/2 request (RFC 9113, 8.2 and 8.3). A malformed request is never served, because a proxy that
 * parses it differently would allow request smuggling. Pure.
 *
 * :authority is not validated: older etcd clients put a scheme in it, and gRPC does not use it.
 */
#ifndef NET_HTTP_FIELDS_H
#define NET_HTTP_FIELDS_H

#include <stdbool.h>

#include "common/slice.h"

/* Initialize with zeros. */
struct http_fields {
    unsigned seen;   /* bit mask of the pseudo-headers received */
    bool is_regular; /* a regular field was received, so no pseudo-header may follow */
    bool is_broken;
    bool has_length; /* content-length was received */
    uint64_t length;
};

void http_fields_add(struct http_fields *f, struct slice name, struct slice value);
/* Returns whether the fields form a valid request. Call it after the last field. */
bool http_fields_are_request(const struct http_fields *f);
/* Returns whether a field with this name is allowed in trailers. */
bool http_field_is_valid_trailer(struct slice name);

#endif
