/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/http/write_headers.h"

#include "common/array.h"
#include "common/decimal.h"

#define NUMBER_DIGITS_MAX 18

static bool parse_number(struct slice text, uint64_t *ret_number)
{
    return text.len <= NUMBER_DIGITS_MAX && decimal_parse(text, UINT64_MAX, ret_number);
}

uint64_t write_headers_range_bytes(const struct http_request *request)
{
    struct slice text = request->headers[HTTP_HEADER_CONTENT_RANGE];
    uint64_t last, total;

    if (!slice_strip_prefix(&text, slice_of_text("bytes 0-")) || !parse_number(slice_cut_at(&text, '/'), &last))
        return 0;
    return parse_number(text, &total) && total == last + 1 ? total : 0;
}

/* Some clients, mostly in Java, send their character set as the encoding. Their bodies are not encoded. */
static bool is_unencoded(struct slice encoding)
{
    static const char *const names[] = {"", "identity", "binary", "8bit", "7bit", "utf-8", "utf8", "us-ascii", "iso-8859-1"};

    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (http_equals_nocase(encoding, names[i]))
            return true;
    return false;
}

static const char *check_format(const struct slice *headers)
{
    struct slice parameters = headers[HTTP_HEADER_CONTENT_TYPE], type = slice_trim(slice_cut_at(&parameters, ';'));

    if (!is_unencoded(headers[HTTP_HEADER_CONTENT_ENCODING]))
        return "Content-Encoding is not supported; send the body uncompressed, or omit the header to store the bytes as they are";
    if (!is_unencoded(headers[HTTP_HEADER_CONTENT_TRANSFER_ENCODING]))
        return "Content-Transfer-Encoding is not supported; send the body unencoded";
    if (http_equals_nocase(type, "multipart/form-data") || http_equals_nocase(type, "multipart/byteranges"))
        return "a multipart body is not supported; send the value alone, as with curl -T FILE instead of -F";
    return NULL;
}

/* RFC 9110 13.1.4: If-Match overrides If-Unmodified-Since. */
static bool depends_on_date(const struct slice *headers)
{
    if (headers[HTTP_HEADER_IF_UNMODIFIED_SINCE].data && !headers[HTTP_HEADER_IF_MATCH].data)
        return true;
    return headers[HTTP_HEADER_IF_MODIFIED_SINCE].data && !headers[HTTP_HEADER_IF_NONE_MATCH].data;
}

static const char *check_conditions(const struct slice *headers, bool has_etags)
{
    bool has_date = depends_on_date(headers);
    bool has_match = headers[HTTP_HEADER_IF_MATCH].data || headers[HTTP_HEADER_IF_NONE_MATCH].data;
    bool is_conditional = has_date || has_match || headers[HTTP_HEADER_IF].data;

    if (is_conditional && !has_etags)
        return "the gateway does not support conditional headers; use a compare in kv/txn";
    if (headers[HTTP_HEADER_IF].data)
        return "the If header of WebDAV is not supported; use If-Match with the key's ETag";
    return has_date ? "a write cannot depend on a date; use If-Match with the key's ETag" : NULL;
}

static bool is_partial_write(const struct http_request *request)
{
    if (request->headers[HTTP_HEADER_RANGE].data)
        return true;
    return request->headers[HTTP_HEADER_CONTENT_RANGE].data && !write_headers_range_bytes(request);
}

enum http_status write_headers_check(const struct http_request *request, bool has_etags, const char **ret_why)
{
    const struct slice *headers = request->headers;
    const char *format = check_format(headers), *why = format ? format : check_conditions(headers, has_etags);

    /* RFC 9110 14.5 requires status 400 for a partial PUT. */
    if (!why && is_partial_write(request))
        why = "a partial or resumed write is not supported; send the whole value, without Content-Range or Range";
    if (!why && headers[HTTP_HEADER_METHOD_OVERRIDE].data && !slice_equal(headers[HTTP_HEADER_METHOD_OVERRIDE], request->method))
        why = "X-HTTP-Method-Override is not supported; send the request with that method";
    if (!why)
        return HTTP_OK;
    *ret_why = why;
    return format ? HTTP_UNSUPPORTED_TYPE : HTTP_BAD_REQUEST;
}
