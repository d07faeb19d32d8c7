/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/http/browsers.h"

#include "net/http/origins.h"
#include "net/socket/url.h"
#include "web/page.h"

static bool is_own_host(const struct api_http_options *o, struct slice host)
{
    for (unsigned i = 0; i < o->advertised_count; i++)
        if (http_equals_nocase(host, o->advertised[i].host))
            return true;
    return http_host_is_fixed(host);
}

static bool is_host_allowed(const struct api_http_options *o, const struct http_request *r, bool reads_keys)
{
    struct slice host = http_host_name(r->headers[HTTP_HEADER_HOST]);

    if (!r->is_plain_tcp)
        return true;
    if (o->host_whitelist && *o->host_whitelist)
        return http_list_allows(o->host_whitelist, host);
    return !reads_keys || !host.len || is_own_host(o, host);
}

static void add_header(struct http_call *call, const char *name, const char *value)
{
    http_call_add_header(call, name, slice_of_text(value));
}

static void add_cors_headers(struct http_call *call, struct slice origin)
{
    http_call_add_header(call, "Access-Control-Allow-Origin", origin);
    add_header(call, "Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE");
    add_header(call, "Access-Control-Allow-Headers", "accept, content-type, authorization, if-match, if-none-match");
    add_header(call, "Access-Control-Expose-Headers", "etag, raftfs-revision");
    add_header(call, "Vary", "Origin");
}

static bool admit_host(const struct api_http_options *o, struct http_call *call, const struct http_request *r, bool reads_keys)
{
    if (!is_host_allowed(o, r, reads_keys)) {
        http_call_respond_text(call, HTTP_MISDIRECTED,
                               "the Host header is not allowed, to prevent DNS rebinding; add the host to --host-whitelist, or use TLS");
        return false;
    }
    return true;
}

bool browsers_admit(const struct api_http_options *o, struct http_call *call, const struct http_request *r, bool reads_keys)
{
    struct slice origin = r->headers[HTTP_HEADER_ORIGIN];

    if (!admit_host(o, call, r, reads_keys))
        return false;
    if (!origin.data)
        return true;
    if (!o->cors || !http_list_allows(o->cors, origin)) {
        http_call_respond_text(call, HTTP_FORBIDDEN, "requests from this origin are not allowed; add it to --cors");
        return false;
    }
    add_cors_headers(call, origin);
    return true;
}

bool browsers_admit_page(const struct api_http_options *o, struct http_call *call, const struct http_request *r)
{
    if (!admit_host(o, call, r, true))
        return false;
    if (page_is_same_origin(r))
        return true;
    http_call_respond_text(call, HTTP_FORBIDDEN, "only the page itself may use /ui/; a reverse proxy must pass the Host header unchanged");
    return false;
}
