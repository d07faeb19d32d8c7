/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/http1_parser.h"

#include <llhttp.h>
#include <stdlib.h>

#include "common/limits.h"
#include "common/mem.h"

#define HEAD_KEEP_BYTES 1024u /* an idle connection keeps no larger buffer */

struct http1_parser {
    llhttp_t llhttp;
    struct buf head; /* the method, then the head as llhttp gets it (copy_head) */
    struct http_request request;
    struct slice target, name;
    enum http_status error; /* found by a callback */
    void (*body_fn)(void *arg, struct slice part);
    void *arg;
};

/* ---- llhttp's callbacks. A head is parsed in one call, so each of its parts arrives whole. ---- */

static int on_url(llhttp_t *llhttp, const char *at, size_t len)
{
    ((struct http1_parser *)llhttp->data)->target = slice_of(at, len);
    return 0;
}

static int on_header_field(llhttp_t *llhttp, const char *at, size_t len)
{
    ((struct http1_parser *)llhttp->data)->name = slice_of(at, len);
    return 0;
}

static int on_header_value(llhttp_t *llhttp, const char *at, size_t len)
{
    struct http1_parser *p = llhttp->data;
    struct slice value = slice_trim(slice_of(at, len));
    enum http_header header;

    if (!buf_len(&p->head))
        return 0; /* a trailer */
    header = http_header_find(p->name);
    if (header == HTTP_HEADER_CONTENT_TYPE && p->request.headers[header].data)
        return 0;
    if (header < HTTP_HEADER_COUNT && p->request.headers[header].data)
        p->error = HTTP_BAD_REQUEST;
    else if (header < HTTP_HEADER_COUNT)
        p->request.headers[header] = value;
    else if (http_equals_nocase(p->name, "transfer-encoding") && !http_equals_nocase(value, "chunked"))
        p->error = HTTP_NOT_IMPLEMENTED;
    return 0;
}

/* llhttp clears its flags at the end of a request. */
static int on_headers_complete(llhttp_t *llhttp)
{
    struct http1_parser *p = llhttp->data;

    p->request.closes = !llhttp_should_keep_alive(llhttp);
    p->request.is_http10 = llhttp->http_minor == 0;
    if (llhttp->http_major != 1)
        p->error = llhttp->http_major ? HTTP_BAD_VERSION : HTTP_BAD_REQUEST;
    else if (p->request.is_http10 ? llhttp->flags & F_TRANSFER_ENCODING : !p->request.headers[HTTP_HEADER_HOST].data)
        p->error = HTTP_BAD_REQUEST;
    return 0;
}

static int on_body(llhttp_t *llhttp, const char *at, size_t len)
{
    struct http1_parser *p = llhttp->data;

    if (len)
        p->body_fn(p->arg, slice_of(at, len));
    return 0;
}

/* Stops before the next request. This also ignores an Upgrade header, with which clients offer HTTP/2. */
static int on_message_complete(llhttp_t *llhttp)
{
    (void)llhttp;
    return HPE_PAUSED;
}

static const llhttp_settings_t settings = {
    .on_url = on_url,
    .on_header_field = on_header_field,
    .on_header_value = on_header_value,
    .on_headers_complete = on_headers_complete,
    .on_body = on_body,
    .on_message_complete = on_message_complete,
};

/* ---- the head ---- */

/* Removes a line and returns it without its ending, which is CRLF or LF. */
static struct slice cut_line(struct slice *rest)
{
    struct slice line = slice_cut_at(rest, '\n');

    if (line.len && line.data[line.len - 1] == '\r')
        line.len--;
    return line;
}

/* Returns the length of the head, including the empty line at its end, or 0 if it is incomplete. */
static size_t head_length(struct slice bytes)
{
    struct slice rest = bytes;

    (void)slice_strip_prefix(&rest, slice_of_text("\r\n")); /* some clients send it after a body (RFC 9112 2.2) */
    while (rest.len && memchr(rest.data, '\n', rest.len))
        if (!cut_line(&rest).len)
            return bytes.len - rest.len;
    return 0;
}

/*
 * Copies the head in the form that every version of llhttp accepts. Probes in shell scripts end their lines with LF alone, and an
 * unknown method must get 405 and not 400. So lines get CRLF, and the method, which does not affect the framing, is replaced with GET.
 * Returns false for a malformed method or a folded line.
 */
static bool copy_head(struct http1_parser *p, struct slice head)
{
    struct slice line, method;
    bool is_valid;

    (void)slice_strip_prefix(&head, slice_of_text("\r\n"));
    line = cut_line(&head);
    method = slice_cut_at(&line, ' ');
    is_valid = method.len > 0;
    for (size_t i = 0; i < method.len; i++)
        is_valid &= method.data[i] > ' ' && method.data[i] <= '~';
    buf_append_slice(&p->head, method);
    buf_append_text(&p->head, "GET ");
    for (;; line = cut_line(&head)) {
        is_valid &= !line.len || (line.data[0] != ' ' && line.data[0] != '\t' && !memchr(line.data, '\r', line.len));
        buf_append_slice(&p->head, line);
        buf_append_text(&p->head, "\r\n");
        if (!head.len)
            break;
    }
    p->request.method = slice_of(p->head.data, method.len);
    return is_valid;
}

/* Parses "/path?query", or the absolute form "http://host/path?query", whose host replaces the Host header. */
static bool parse_target(struct slice target, struct http_request *r)
{
    if (slice_strip_prefix(&target, slice_of_text("http://")) || slice_strip_prefix(&target, slice_of_text("https://"))) {
        struct slice rest = target;
        r->headers[HTTP_HEADER_HOST] = slice_cut_at(&rest, '/');
        target = slice_behind(target, r->headers[HTTP_HEADER_HOST].len);
    }
    r->path = slice_cut_at(&target, '?');
    r->query = target;
    return r->path.len && (r->path.data[0] == '/' || slice_is(r->path, "*"));
}

void http1_parser_drop_head(struct http1_parser *p)
{
    if (p->head.cap > HEAD_KEEP_BYTES)
        buf_fini(&p->head);
    buf_clear(&p->head);
}

enum http_status http1_parse_head(struct http1_parser *p, struct slice bytes, struct http_request *ret_request, size_t *ret_len)
{
    size_t len = head_length(slice_of(bytes.data, bytes.len < CONN_HEADER_BYTES_MAX ? bytes.len : CONN_HEADER_BYTES_MAX));
    struct slice text;
    llhttp_errno_t result;

    http1_parser_drop_head(p);
    if (!len)
        return bytes.len < CONN_HEADER_BYTES_MAX ? HTTP_UNFINISHED : HTTP_HEAD_TOO_LARGE;
    p->request = (struct http_request){0};
    p->target = slice_of(NULL, 0);
    p->error = HTTP_OK;
    if (!copy_head(p, slice_of(bytes.data, len)))
        return HTTP_BAD_REQUEST;
    llhttp_init(&p->llhttp, HTTP_REQUEST, &settings);
    p->llhttp.data = p;
    text = slice_behind(buf_slice(&p->head), p->request.method.len);
    result = llhttp_execute(&p->llhttp, (const char *)text.data, text.len);
    if (p->error != HTTP_OK)
        return p->error;
    if (result != HPE_OK && result != HPE_PAUSED)
        return result == HPE_INVALID_VERSION ? HTTP_BAD_VERSION : HTTP_BAD_REQUEST;
    if (!parse_target(p->target, &p->request))
        return HTTP_BAD_REQUEST;
    p->request.has_body = result == HPE_OK;
    *ret_request = p->request;
    *ret_len = len;
    return HTTP_OK;
}

enum http_status http1_parse_body(struct http1_parser *p, struct slice bytes, size_t *ret_len)
{
    llhttp_errno_t result;

    http1_parser_drop_head(p);
    result = bytes.len ? llhttp_execute(&p->llhttp, (const char *)bytes.data, bytes.len) : HPE_OK;
    *ret_len = result == HPE_PAUSED ? (size_t)(llhttp_get_error_pos(&p->llhttp) - (const char *)bytes.data) : bytes.len;
    if (result == HPE_PAUSED)
        return HTTP_OK;
    return result == HPE_OK ? HTTP_UNFINISHED : HTTP_BAD_REQUEST;
}

struct http1_parser *http1_parser_new(void (*body_fn)(void *arg, struct slice part), void *arg)
{
    struct http1_parser *p = mem_zero(sizeof *p);

    p->body_fn = body_fn;
    p->arg = arg;
    return p;
}

void http1_parser_free(struct http1_parser *p)
{
    buf_fini(&p->head);
    free(p);
}
