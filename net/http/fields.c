/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/fields.h"

#include <string.h>

#include "common/decimal.h"

enum { METHOD = 1, SCHEME = 2, PATH = 4, AUTHORITY = 8 };

/* RFC 9113 8.2.1: visible ASCII without upper case. Only the first character may be a colon. */
static bool is_name(struct slice name)
{
    unsigned bad = !name.len;

    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.data[i];
        bad |= (uint8_t)(c - '!') > '~' - '!' || (uint8_t)(c - 'A') <= 'Z' - 'A' || (c == ':' && i);
    }
    return !bad;
}

static bool is_value(struct slice value)
{
    return !value.len || !(memchr(value.data, 0, value.len) || memchr(value.data, '\n', value.len) || memchr(value.data, '\r', value.len));
}

static unsigned pseudo_bit(struct slice name)
{
    if (slice_is(name, ":method"))
        return METHOD;
    if (slice_is(name, ":scheme"))
        return SCHEME;
    if (slice_is(name, ":path"))
        return PATH;
    return slice_is(name, ":authority") ? AUTHORITY : 0;
}

static void add_pseudo(struct http_fields *f, struct slice name, struct slice value)
{
    unsigned bit = pseudo_bit(name);

    f->is_broken |= !bit || f->seen & bit || f->is_regular || (bit == PATH && !value.len);
    f->seen |= bit;
}

static void add_length(struct http_fields *f, struct slice value)
{
    uint64_t length = 0;

    f->is_broken |= value.len > 18 || f->has_length;
    if (!f->is_broken)
        f->is_broken = !decimal_parse(value, UINT64_MAX, &length);
    f->has_length = true;
    f->length = length;
}

/* RFC 9113 8.2.2 forbids the connection-specific fields of HTTP/1.1. */
static bool is_connection_specific(struct slice name)
{
    return slice_is(name, "connection") || slice_is(name, "keep-alive") || slice_is(name, "proxy-connection") ||
           slice_is(name, "transfer-encoding") || slice_is(name, "upgrade");
}

static void add_regular(struct http_fields *f, struct slice name, struct slice value)
{
    f->is_regular = true;
    if (slice_is(name, "te"))
        f->is_broken |= !slice_is(value, "trailers");
    else if (slice_is(name, "content-length"))
        add_length(f, value);
    else
        f->is_broken |= !is_name(name) || is_connection_specific(name);
}

void http_fields_add(struct http_fields *f, struct slice name, struct slice value)
{
    if (!is_value(value))
        f->is_broken = true;
    else if (name.len && name.data[0] == ':')
        add_pseudo(f, name, value);
    else
        add_regular(f, name, value);
}

bool http_fields_are_request(const struct http_fields *f)
{
    static const unsigned needed = METHOD | SCHEME | PATH;

    return !f->is_broken && (f->seen & needed) == needed;
}

bool http_field_is_valid_trailer(struct slice name)
{
    return is_name(name) && name.data[0] != ':';
}
