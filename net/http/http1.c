/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/http1.h"

#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/clock.h"

/* ---- requests ---- */

enum http_header http_header_find(struct slice name)
{
    static const char *const names[HTTP_HEADER_COUNT] = {
        [HTTP_HEADER_HOST] = "host",
        [HTTP_HEADER_ORIGIN] = "origin",
        [HTTP_HEADER_AUTHORIZATION] = "authorization",
        [HTTP_HEADER_TOKEN] = "grpc-metadata-token",
        [HTTP_HEADER_HASLEADER] = "grpc-metadata-hasleader",
        [HTTP_HEADER_TIMEOUT] = "grpc-timeout",
        [HTTP_HEADER_IF_MATCH] = "if-match",
        [HTTP_HEADER_IF_NONE_MATCH] = "if-none-match",
        [HTTP_HEADER_EXPECT] = "expect",
        [HTTP_HEADER_CONTENT_TYPE] = "content-type",
        [HTTP_HEADER_CONTENT_ENCODING] = "content-encoding",
        [HTTP_HEADER_CONTENT_TRANSFER_ENCODING] = "content-transfer-encoding",
        [HTTP_HEADER_CONTENT_RANGE] = "content-range",
        [HTTP_HEADER_RANGE] = "range",
        [HTTP_HEADER_IF_MODIFIED_SINCE] = "if-modified-since",
        [HTTP_HEADER_IF_UNMODIFIED_SINCE] = "if-unmodified-since",
        [HTTP_HEADER_IF] = "if",
        [HTTP_HEADER_METHOD_OVERRIDE] = "x-http-method-override",
    };
    enum http_header header = 0;

    while (header < HTTP_HEADER_COUNT && !http_equals_nocase(name, names[header]))
        header++;
    return header;
}

bool http_equals_nocase(struct slice s, const char *word)
{
    return s.len == strlen(word) && (!s.len || strncasecmp((const char *)s.data, word, s.len) == 0);
}

/* ---- percent-encoding ---- */

static int hex_digit(uint8_t c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c |= 32;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Appends the decoded text. Returns false if a percent sign is not followed by two hex digits. */
static bool decode(struct slice s, bool is_query, struct buf *out)
{
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.data[i];
        if (c == '%') {
            int high = i + 2 < s.len ? hex_digit(s.data[i + 1]) : -1;
            int low = high >= 0 ? hex_digit(s.data[i + 2]) : -1;
            if (low < 0)
                return false;
            c = (uint8_t)(high << 4 | low);
            i += 2;
        } else if (c == '+' && is_query) {
            c = ' ';
        }
        buf_append_byte(out, c);
    }
    return true;
}

bool http_path_decode(struct slice path, struct buf *ret_decoded)
{
    buf_clear(ret_decoded);
    return decode(path, false, ret_decoded);
}

void http_path_encode(struct slice path, struct buf *out)
{
    static const char plain[] = "/-._~!$&()*+,:=@", hex[] = "0123456789ABCDEF";

    for (size_t i = 0; i < path.len; i++) {
        uint8_t c = path.data[i], letter = c | 32;
        if ((letter >= 'a' && letter <= 'z') || (c >= '0' && c <= '9') || memchr(plain, c, sizeof plain - 1))
            buf_append_byte(out, c);
        else
            buf_append(out, (char[]){'%', hex[c >> 4], hex[c & 15]}, 3);
    }
}

bool http_query_next(struct slice *query, struct buf *ret_name, struct buf *ret_value)
{
    while (query->len) {
        struct slice value = slice_cut_at(query, '&'), name;
        if (!value.len || memchr(value.data, ';', value.len))
            continue;
        name = slice_cut_at(&value, '=');
        buf_clear(ret_name);
        buf_clear(ret_value);
        if (decode(name, true, ret_name) && decode(value, true, ret_value))
            return true;
    }
    return false;
}

/* ---- responses ---- */

enum http_status http_status_of_grpc(enum grpc_code code)
{
    static const enum http_status statuses[] = {
        [GRPC_OK] = HTTP_OK,
        [GRPC_CANCELED] = HTTP_CLIENT_CLOSED,
        [GRPC_UNKNOWN] = HTTP_INTERNAL_ERROR,
        [GRPC_INVALID_ARGUMENT] = HTTP_BAD_REQUEST,
        [GRPC_DEADLINE_EXCEEDED] = HTTP_GATEWAY_TIMEOUT,
        [GRPC_NOT_FOUND] = HTTP_NOT_FOUND,
        [GRPC_ALREADY_EXISTS] = HTTP_CONFLICT,
        [GRPC_PERMISSION_DENIED] = HTTP_FORBIDDEN,
        [GRPC_RESOURCE_EXHAUSTED] = HTTP_TOO_MANY_REQUESTS,
        [GRPC_FAILED_PRECONDITION] = HTTP_BAD_REQUEST,
        [GRPC_ABORTED] = HTTP_CONFLICT,
        [GRPC_OUT_OF_RANGE] = HTTP_BAD_REQUEST,
        [GRPC_UNIMPLEMENTED] = HTTP_NOT_IMPLEMENTED,
        [GRPC_INTERNAL] = HTTP_INTERNAL_ERROR,
        [GRPC_UNAVAILABLE] = HTTP_UNAVAILABLE,
        [GRPC_DATA_LOSS] = HTTP_INTERNAL_ERROR,
        [GRPC_UNAUTHENTICATED] = HTTP_UNAUTHORIZED,
    };

    return statuses[code];
}

const char *http_status_reason(enum http_status status)
{
    switch (status) {
#define STATUS_CASE(name, number, reason)                                                                                                  \
    case name:                                                                                                                             \
        return reason;
        HTTP_STATUS_TABLE(STATUS_CASE)
#undef STATUS_CASE
    }
    return "";
}

void http_append_header(struct buf *headers, const char *name, struct slice value)
{
    buf_append_text(headers, name);
    buf_append_text(headers, ": ");
    buf_append_slice(headers, value);
    buf_append_text(headers, "\r\n");
}

void http1_format_head(enum http_status status, struct slice headers, int64_t wall_ns, struct buf *out)
{
    time_t seconds = (time_t)(wall_ns / NS_PER_S);
    char date[40];
    struct tm tm;

    strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&seconds, &tm));
    buf_printf(out, "HTTP/1.1 %d %s\r\nDate: %s\r\n", (int)status, http_status_reason(status), date);
    buf_append_slice(out, headers);
    buf_append_text(out, "\r\n");
}
