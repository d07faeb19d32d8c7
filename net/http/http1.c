/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/http1.h"

#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/clock.h"
#include "common/limits.h"

/* ---- requests ---- */

/* Removes a line and returns it without its ending, which is CRLF or LF. */
static struct slice cut_line(struct slice *rest)
{
    struct slice line = slice_cut_at(rest, '\n');

    if (line.len && line.data[line.len - 1] == '\r')
        line.len--;
    return line;
}

static bool equals_nocase(struct slice s, const char *word)
{
    return s.len == strlen(word) && strncasecmp((const char *)s.data, word, s.len) == 0;
}

/* RFC 9110 5.6.2: the syntax of methods and header names. */
static bool is_token(struct slice s)
{
    static const char others[] = "!#$%&'*+-.^_`|~";

    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = s.data[i], letter = c | 32;
        if (!(letter >= 'a' && letter <= 'z') && !(c >= '0' && c <= '9') && !memchr(others, c, sizeof others - 1))
            return false;
    }
    return s.len > 0;
}

/* Returns the length of the header section, including the empty line at its end, or 0 if it is incomplete. */
static size_t head_length(struct slice bytes)
{
    struct slice rest = bytes;

    while (rest.len && memchr(rest.data, '\n', rest.len))
        if (!cut_line(&rest).len)
            return bytes.len - rest.len;
    return 0;
}

/* Parses "/path?query", optionally preceded by "http://host". */
static bool parse_target(struct slice target, struct http_request *r)
{
    if (slice_strip_prefix(&target, slice_of_text("http://")))
        while (target.len && target.data[0] != '/')
            target = slice_behind(target, 1);
    r->path = slice_cut_at(&target, '?');
    r->query = target;
    return r->path.len && (r->path.data[0] == '/' || equals_nocase(r->path, "*"));
}

static enum http_status parse_request_line(struct slice line, struct http_request *r, bool *ret_is_http10)
{
    struct slice target;

    r->method = slice_cut_at(&line, ' ');
    target = slice_cut_at(&line, ' ');
    *ret_is_http10 = equals_nocase(line, "HTTP/1.0");
    if (!is_token(r->method) || !parse_target(target, r) || !slice_has_prefix(line, slice_of_text("HTTP/")))
        return HTTP_BAD_REQUEST;
    return *ret_is_http10 || equals_nocase(line, "HTTP/1.1") ? HTTP_OK : HTTP_BAD_VERSION;
}

static void parse_connection(struct slice value, struct http_request *r, bool is_http10)
{
    while (value.len) {
        struct slice word = slice_trim(slice_cut_at(&value, ','));
        if (equals_nocase(word, "close"))
            r->closes = true;
        else if (is_http10 && equals_nocase(word, "keep-alive"))
            r->closes = false;
    }
}

enum http_status http_request_parse(struct slice bytes, struct http_request *ret_request, size_t *ret_len)
{
    size_t len = head_length(slice_of(bytes.data, bytes.len < CONN_HEADER_BYTES_MAX ? bytes.len : CONN_HEADER_BYTES_MAX));
    struct slice rest = slice_of(bytes.data, len), line;
    struct http_request r = {0};
    bool is_http10, has_body = false;
    unsigned hosts = 0;
    enum http_status st;

    if (!len)
        return bytes.len < CONN_HEADER_BYTES_MAX ? HTTP_UNFINISHED : HTTP_HEAD_TOO_LARGE;
    st = parse_request_line(cut_line(&rest), &r, &is_http10);
    if (st != HTTP_OK)
        return st;
    r.closes = is_http10;
    while ((line = cut_line(&rest)).len) {
        bool is_pair = memchr(line.data, ':', line.len) != NULL;
        struct slice name = slice_cut_at(&line, ':'), value = slice_trim(line);
        if (!is_pair || !is_token(name))
            return HTTP_BAD_REQUEST;
        hosts += equals_nocase(name, "host");
        if (equals_nocase(name, "connection"))
            parse_connection(value, &r, is_http10);
        has_body |= equals_nocase(name, "transfer-encoding") || (equals_nocase(name, "content-length") && !equals_nocase(value, "0"));
    }
    if (hosts > 1 || (!hosts && !is_http10))
        return HTTP_BAD_REQUEST;
    r.closes |= has_body;
    *ret_request = r;
    *ret_len = len;
    return HTTP_OK;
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

static const char *reason_of(enum http_status status)
{
    switch (status) {
    case HTTP_OK:
        return "OK";
    case HTTP_NOT_FOUND:
        return "Not Found";
    case HTTP_METHOD_NOT_ALLOWED:
        return "Method Not Allowed";
    case HTTP_HEAD_TOO_LARGE:
        return "Request Header Fields Too Large";
    case HTTP_UNAVAILABLE:
        return "Service Unavailable";
    case HTTP_BAD_VERSION:
        return "HTTP Version Not Supported";
    case HTTP_UNFINISHED:
    case HTTP_BAD_REQUEST:
        break;
    }
    return "Bad Request";
}

void http_response_format(struct buf *out, const struct http_response *a)
{
    time_t seconds = (time_t)(a->wall_ns / NS_PER_S);
    char date[40];
    struct tm tm;

    strftime(date, sizeof date, "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&seconds, &tm));
    buf_printf(out, "HTTP/1.1 %d %s\r\n", (int)a->status, reason_of(a->status));
    /* Allow cross-origin requests, as etcd does. */
    buf_append_text(out, "Access-Control-Allow-Headers: accept, content-type, authorization\r\n"
                         "Access-Control-Allow-Methods: POST, GET, OPTIONS, PUT, DELETE\r\n"
                         "Access-Control-Allow-Origin: *\r\n");
    if (a->status == HTTP_METHOD_NOT_ALLOWED)
        buf_append_text(out, "Allow: GET\r\n");
    if (a->body.len)
        buf_printf(out, "Content-Type: %s\r\n", a->type ? a->type : "text/plain; charset=utf-8");
    if (a->body.len && !a->allows_sniffing)
        buf_append_text(out, "X-Content-Type-Options: nosniff\r\n");
    buf_printf(out, "Date: %s\r\nContent-Length: %zu\r\n%s\r\n", date, a->body.len, a->closes ? "Connection: close\r\n" : "");
    if (!a->omits_body)
        buf_append_slice(out, a->body);
}
