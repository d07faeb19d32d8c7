/* SPDX-License-Identifier: Apache-2.0 */
#include "net/http/origins.h"

#include <arpa/inet.h>
#include <strings.h>

#include "net/http/http1.h"

static struct slice next_entry(struct slice *rest)
{
    return slice_trim(slice_cut_at(rest, ','));
}

static bool has_any(struct slice s, const char *characters)
{
    for (; *characters && s.len; characters++)
        if (memchr(s.data, *characters, s.len))
            return true;
    return false;
}

static bool is_origin(struct slice entry)
{
    struct slice scheme = slice_cut_at(&entry, ':');

    return scheme.len && slice_strip_prefix(&entry, slice_of_text("//")) && entry.len && !has_any(entry, "/?#@* ");
}

static bool is_host(struct slice entry)
{
    return http_host_is_fixed(entry) || !has_any(entry, ":/?#@*[] ");
}

static enum status check_list(const char *flag, const char *list, bool (*is_valid_fn)(struct slice entry), const char *expected,
                              struct error *ret_error)
{
    for (struct slice rest = slice_of_text(list); rest.len;) {
        struct slice entry = next_entry(&rest);
        if (!entry.len || (!slice_is(entry, "*") && !is_valid_fn(entry)))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s: invalid entry \"%.*s\"; use * or %s", flag, (int)entry.len,
                             (const char *)entry.data, expected);
    }
    return ST_OK;
}

enum status http_origins_check(const char *flag, const char *list, struct error *ret_error)
{
    return check_list(flag, list, is_origin, "an origin without a path, such as https://admin.example.com:8443", ret_error);
}

enum status http_hosts_check(const char *flag, const char *list, struct error *ret_error)
{
    return check_list(flag, list, is_host, "a host name or IP address without a scheme, port or brackets", ret_error);
}

bool http_list_allows(const char *list, struct slice value)
{
    for (struct slice rest = slice_of_text(list); rest.len;) {
        struct slice entry = next_entry(&rest);
        if (slice_is(entry, "*"))
            return true;
        if (entry.len && entry.len == value.len && strncasecmp((const char *)entry.data, (const char *)value.data, entry.len) == 0)
            return true;
    }
    return false;
}

struct slice http_host_name(struct slice header)
{
    bool has_brackets = slice_strip_prefix(&header, slice_of_text("["));

    return slice_cut_at(&header, has_brackets ? ']' : ':');
}

bool http_host_is_fixed(struct slice host)
{
    char text[INET6_ADDRSTRLEN] = {0};
    struct in6_addr address;

    if (!host.len || host.len >= sizeof text)
        return false;
    memcpy(text, host.data, host.len);
    return http_equals_nocase(host, "localhost") || inet_pton(AF_INET, text, &address) == 1 || inet_pton(AF_INET6, text, &address) == 1;
}
