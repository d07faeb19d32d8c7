/* SPDX-License-Identifier: Apache-2.0 */
#include "web/page.h"

#include "common/array.h"

/* Trusted Types without a policy make every DOM function that parses markup throw. */
#define CONTENT_SECURITY_POLICY                                                                                                            \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "   \
    "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

static const struct {
    const char *extension, *type;
} types[] = {
    {".html", "text/html; charset=utf-8"},
    {".css", "text/css; charset=utf-8"},
    {".js", "text/javascript; charset=utf-8"},
    {".svg", "image/svg+xml"},
};

/* Returns NULL for plain text. */
static const char *type_of(const char *name)
{
    for (size_t i = 0; i < COUNT_OF(types); i++)
        if (strcmp(strrchr(name, '.'), types[i].extension) == 0)
            return types[i].type;
    return NULL;
}

static void add_header(struct http_call *call, const char *name, const char *value)
{
    http_call_add_header(call, name, slice_of_text(value));
}

static void serve_file(struct http_call *call, const struct http_request *request, struct slice name)
{
    const struct page_file *file = page_files;

    while (file->name && !slice_is(name, file->name))
        file++;
    if (!file->name) {
        http_call_respond_text(call, HTTP_NOT_FOUND, "404 page not found");
    } else if (!slice_is(request->method, "GET") && !slice_is(request->method, "HEAD")) {
        add_header(call, "Allow", "GET, HEAD");
        http_call_respond_text(call, HTTP_METHOD_NOT_ALLOWED, "Method Not Allowed");
    } else {
        http_call_respond(call,
                          &(struct http_response){.status = HTTP_OK, .type = type_of(file->name), .body = slice_of(file->data, file->len)});
    }
}

bool page_is_same_origin(const struct http_request *request)
{
    struct slice origin = request->headers[HTTP_HEADER_ORIGIN];

    if (!origin.data)
        return true;
    return (slice_strip_prefix(&origin, slice_of_text("http://")) || slice_strip_prefix(&origin, slice_of_text("https://"))) &&
           origin.len && slice_equal(origin, request->headers[HTTP_HEADER_HOST]);
}

void page_serve(struct http_call *call, const struct http_request *request, struct slice path)
{
    add_header(call, "Content-Security-Policy", CONTENT_SECURITY_POLICY);
    add_header(call, "Cross-Origin-Opener-Policy", "same-origin");
    add_header(call, "Cross-Origin-Resource-Policy", "same-origin");
    add_header(call, "Referrer-Policy", "same-origin");
    add_header(call, "Cache-Control", "no-store");
    if (!slice_strip_prefix(&path, slice_of_text("/"))) {
        add_header(call, "Location", "ui/");
        http_call_respond_text(call, HTTP_FOUND, "the page is at ui/");
    } else if (slice_strip_prefix(&path, slice_of_text("api/"))) {
        gateway_serve(page_routes, page_route_count, call, request, path);
    } else {
        serve_file(call, request, path.len ? path : slice_of_text("index.html"));
    }
}
