/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP/1.1 parser. */
#include "tests/unit/check.h"

#include <string.h>

#include "common/limits.h"
#include "net/http/http1.h"

#define HOST "Host: x\r\n"

static void method_path_and_query_are_parsed(void **state)
{
    static const char text[] = "GET /readyz?verbose HTTP/1.1\r\n" HOST "\r\nGET /next";
    struct http_request r;
    size_t len;

    (void)state;
    assert_int_equal(http_request_parse(slice_of_text(text), &r, &len), HTTP_OK);
    assert_int_equal(len, strstr(text, "GET /next") - text);
    assert_true(slice_equal(r.method, slice_of_text("GET")));
    assert_true(slice_equal(r.path, slice_of_text("/readyz")));
    assert_true(slice_equal(r.query, slice_of_text("verbose")));
    assert_false(r.closes);
    for (size_t part = 0; part < len; part++)
        assert_int_equal(http_request_parse(slice_of(text, part), &r, &len), HTTP_UNFINISHED);
}

static void malformed_requests_are_rejected(void **state)
{
    static const struct {
        const char *text;
        enum http_status status;
    } rows[] = {
        {"GET /a HTTP/1.1\n"
         "host:x\n\n",
         HTTP_OK},
        {"GET http://a:1/b HTTP/1.1\r\n" HOST "\r\n", HTTP_OK},
        {"OPTIONS * HTTP/1.1\r\n" HOST "\r\n", HTTP_OK},
        {"GET /a HTTP/1.0\r\n\r\n", HTTP_OK},
        {"GET /a HTTP/1.1\r\n\r\n", HTTP_BAD_REQUEST},
        {"GET /a HTTP/1.1\r\n" HOST HOST "\r\n", HTTP_BAD_REQUEST},
        {"GET a HTTP/1.1\r\n" HOST "\r\n", HTTP_BAD_REQUEST},
        {"GET http://a HTTP/1.1\r\n" HOST "\r\n", HTTP_BAD_REQUEST},
        {"GET /a\r\n\r\n", HTTP_BAD_REQUEST},
        {"GET\r\n\r\n", HTTP_BAD_REQUEST},
        {"\r\n\r\n", HTTP_BAD_REQUEST},
        {"G\001T /a HTTP/1.1\r\n" HOST "\r\n", HTTP_BAD_REQUEST},
        {"GET /a HTTP/1.1\r\n" HOST "no colon\r\n\r\n", HTTP_BAD_REQUEST},
        {"GET /a HTTP/1.1\r\n" HOST " folded: x\r\n\r\n", HTTP_BAD_REQUEST},
        {"GET /a HTTP/2.0\r\n" HOST "\r\n", HTTP_BAD_VERSION},
    };
    struct http_request r;
    size_t len;

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        assert_int_equal(http_request_parse(slice_of_text(rows[i].text), &r, &len), rows[i].status);
}

static void header_size_is_limited(void **state)
{
    static uint8_t text[CONN_HEADER_BYTES_MAX];
    struct http_request r;
    size_t len;

    (void)state;
    memset(text, 'a', sizeof text);
    assert_int_equal(http_request_parse(slice_of(text, sizeof text - 1), &r, &len), HTTP_UNFINISHED);
    assert_int_equal(http_request_parse(slice_of(text, sizeof text), &r, &len), HTTP_HEAD_TOO_LARGE);
}

static void connection_closes_on_request_or_after_a_body(void **state)
{
    static const struct {
        const char *text;
        bool closes;
    } rows[] = {
        {"GET / HTTP/1.1\r\n" HOST "Connection: keep-alive\r\n\r\n", false},
        {"GET / HTTP/1.1\r\n" HOST "Connection: foo, Close\r\n\r\n", true},
        {"GET / HTTP/1.1\r\n" HOST "Content-Length: 0\r\n\r\n", false},
        {"GET / HTTP/1.1\r\n" HOST "Content-Length: 3\r\n\r\n", true},
        {"GET / HTTP/1.1\r\n" HOST "Transfer-Encoding: chunked\r\n\r\n", true},
        {"GET / HTTP/1.0\r\n\r\n", true},
        {"GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", false},
    };
    struct http_request r;
    size_t len;

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        assert_int_equal(http_request_parse(slice_of_text(rows[i].text), &r, &len), HTTP_OK);
        assert_int_equal(r.closes, rows[i].closes);
    }
}

static void query_parameters_are_decoded(void **state)
{
    struct slice query = slice_of_text("a=1&&%zz&b;c=2&%62+=%3d%&verbose&x=%41=%20");
    static const char *const want[][2] = {{"a", "1"}, {"verbose", ""}, {"x", "A= "}};
    struct buf name = {0}, value = {0};

    (void)state;
    for (size_t i = 0; i < sizeof want / sizeof *want; i++) {
        assert_true(http_query_next(&query, &name, &value));
        assert_string_equal(buf_text(&name), want[i][0]);
        assert_string_equal(buf_text(&value), want[i][1]);
    }
    assert_false(http_query_next(&query, &name, &value));
    buf_fini(&name);
    buf_fini(&value);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(method_path_and_query_are_parsed), cmocka_unit_test(malformed_requests_are_rejected),
        cmocka_unit_test(header_size_is_limited),           cmocka_unit_test(connection_closes_on_request_or_after_a_body),
        cmocka_unit_test(query_parameters_are_decoded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
