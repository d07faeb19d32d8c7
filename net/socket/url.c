/* SPDX-License-Identifier: Apache-2.0 */
/* URLs of endpoints. */
#include "net/socket/url.h"

#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/un.h>

#include "common/slice.h"

/* As in etcd, the certificate at a Unix socket must be for the name of the socket file, without a ":PORT" at its end. */
static void set_unix_host(struct url *url)
{
    const char *slash = strrchr(url->path, '/'), *name = slash ? slash + 1 : url->path, *colon = strrchr(name, ':');
    struct slice host = slice_of(name, colon ? (size_t)(colon - name) : strlen(name));

    if (host.len > 2 && name[0] == '[' && name[host.len - 1] == ']')
        host = slice_of(name + 1, host.len - 2);
    memcpy(url->host, host.data, host.len);
}

static enum status parse_unix(const char *text, const char *path, struct url *ret_url, struct error *ret_error)
{
    if (!*path || strlen(path) >= sizeof ret_url->path)
        return error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\": the path of a Unix socket must have 1 to %zu bytes", text,
                         sizeof ret_url->path - 1);
    ret_url->is_unix = true;
    snprintf(ret_url->path, sizeof ret_url->path, "%s", path);
    if (!ret_url->tls)
        return ST_OK;
    set_unix_host(ret_url);
    if (!*ret_url->host)
        return error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\": the socket's file name must be the host name in the server's certificate",
                         text);
    return ST_OK;
}

/* Where the characters end that a host can have: none that mean something else in a URL or in a list of them. */
static const char *skip_host(const char *text, bool in_brackets)
{
    while ((unsigned char)*text > ' ' && *text != 0x7f && !strchr(in_brackets ? "/@?#[]," : ":/@?#[],", *text))
        text++;
    return text;
}

/* [ADDRESS]:PORT or NAME:PORT: where the host ends, and where the colon is; NULL if it is neither. */
static const char *find_host_end(const char **host, const char **ret_colon)
{
    bool in_brackets = **host == '[';
    const char *end;

    *host += in_brackets;
    end = skip_host(*host, in_brackets);
    if (in_brackets && *end != ']')
        return NULL;
    *ret_colon = end + in_brackets;
    return **ret_colon == ':' ? end : NULL;
}

/* The number that the text begins with, and how many digits it has; -1 if it is none in 0..65535. */
static int parse_port(const char *text, size_t *ret_digits)
{
    size_t digits = strspn(text, "0123456789");
    int number = 0;

    *ret_digits = digits;
    for (size_t i = 0; i < digits && i < 6; i++)
        number = number * 10 + (text[i] - '0');
    return digits < 1 || digits > 5 || number > 65535 ? -1 : number;
}

enum status url_parse(const char *text, struct url *ret_url, struct error *ret_error)
{
    struct url url = {0};
    const char *host = text, *end, *colon;
    enum status st;
    size_t digits;
    int port;

    url.tls = strncasecmp(text, "unixs://", 8) == 0;
    if (url.tls || strncasecmp(text, "unix://", 7) == 0) {
        st = parse_unix(text, strstr(text, "://") + 3, &url, ret_error);
        if (st == ST_OK)
            *ret_url = url;
        return st;
    }
    if (strncasecmp(text, "http://", 7) == 0) {
        host = text + 7;
    } else if (strncasecmp(text, "https://", 8) == 0) {
        host = text + 8;
        url.tls = true;
    } else if (strstr(text, "://")) {
        return error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\": unsupported URL scheme; use http://, https://, unix:// or unixs://", text);
    }
    end = find_host_end(&host, &colon);
    if (!end || end == host || (size_t)(end - host) >= sizeof url.host || !slice_is_utf8(slice_of(host, (size_t)(end - host))))
        return error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\": expected HOST:PORT, such as 127.0.0.1:2379", text);
    port = parse_port(colon + 1, &digits);
    if (port < 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\": the port must be a number from 0 to 65535", text);
    if (colon[1 + digits] && strcmp(colon + 1 + digits, "/") != 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "\"%s\": the URL must end after the port; remove the rest", text);
    memcpy(url.host, host, (size_t)(end - host));
    url.port = (uint16_t)port;
    *ret_url = url;
    return ST_OK;
}

enum status url_parse_list(const char *text, struct url *ret_urls, unsigned max, unsigned *ret_count,
                           struct error *ret_error)
{
    unsigned count = 0;
    bool more = *text != 0;

    while (more) {
        size_t len = strcspn(text, ",");
        struct slice one = slice_trim(slice_of(text, len));
        char word[512];
        enum status st;
        if (one.len >= sizeof word)
            return error_set(ret_error, ST_BAD_ARGUMENT, "a URL of %zu bytes is too long", one.len);
        if (count == max)
            return error_set(ret_error, ST_LIMIT, "more than %u URLs; remove some", max);
        memcpy(word, one.data, one.len);
        word[one.len] = 0;
        st = url_parse(word, &ret_urls[count], ret_error);
        if (st != ST_OK)
            return st;
        count++;
        more = text[len] == ','; /* and then there must be one */
        text += len + more;
    }
    *ret_count = count;
    return ST_OK;
}

void url_format(const struct url *url, char *ret_text, size_t cap)
{
    bool v6 = strchr(url->host, ':') != NULL;

    if (url->is_unix)
        snprintf(ret_text, cap, "%s://%s", url->tls ? "unixs" : "unix", url->path);
    else
        snprintf(ret_text, cap, "%s://%s%s%s:%u", url->tls ? "https" : "http", v6 ? "[" : "", url->host, v6 ? "]" : "",
                 url->port);
}

/* getaddrinfo's number: 0, or what gai_strerror tells. */
static int look_up(const struct url *url, int flags, struct addrinfo **ret_found)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV | flags};
    /* like etcd: what listens there is looked for there */
    const char *host = strcmp(url->host, "localhost") == 0 ? "127.0.0.1" : url->host;
    char port[8];

    snprintf(port, sizeof port, "%u", url->port);
    *ret_found = NULL;
    return getaddrinfo(host, port, &hints, ret_found);
}

static void add_address(struct url_addresses *a, const void *address, socklen_t len)
{
    if (a->count == NAME_ADDRESSES_MAX)
        return;
    memcpy(&a->list[a->count].address, address, len);
    a->list[a->count++].len = len;
}

static enum status find_addresses(const struct url *url, int flags, enum status not_found, struct url_addresses *ret_addresses,
                                  struct error *ret_error)
{
    struct sockaddr_un un = {.sun_family = AF_UNIX};
    struct addrinfo *found;
    int error;

    memset(ret_addresses, 0, sizeof *ret_addresses);
    if (url->is_unix) {
        snprintf(un.sun_path, sizeof un.sun_path, "%s", url->path);
        add_address(ret_addresses, &un, sizeof un);
        return ST_OK;
    }
    error = look_up(url, flags, &found);
    if (error)
        return error_set(ret_error, not_found, "%s: %s", url->host,
                         flags & AI_NUMERICHOST ? "must be an IP address, localhost or a Unix socket" : gai_strerror(error));
    for (const struct addrinfo *x = found; x; x = x->ai_next)
        add_address(ret_addresses, x->ai_addr, x->ai_addrlen);
    freeaddrinfo(found);
    return ST_OK;
}

enum status url_address(const struct url *url, struct sockaddr_storage *ret_address, socklen_t *ret_len, struct error *ret_error)
{
    struct url_addresses one;
    enum status st = find_addresses(url, AI_NUMERICHOST, ST_BAD_ARGUMENT, &one, ret_error);

    if (st != ST_OK)
        return st;
    *ret_address = one.list[0].address;
    *ret_len = one.list[0].len;
    return ST_OK;
}

bool url_is_local(const struct url *url)
{
    struct sockaddr_storage address;
    struct error error;
    socklen_t len;

    if (url->is_unix || url_address(url, &address, &len, &error) != ST_OK)
        return url->is_unix;
    if (address.ss_family == AF_INET6)
        return IN6_IS_ADDR_LOOPBACK(&((struct sockaddr_in6 *)&address)->sin6_addr);
    return ntohl(((struct sockaddr_in *)&address)->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

static enum status (*resolver_fn)(const struct url *url, struct url_addresses *ret_addresses, struct error *ret_error);

void url_set_resolver(enum status (*resolve_fn)(const struct url *url, struct url_addresses *ret_addresses, struct error *ret_error))
{
    resolver_fn = resolve_fn;
}

enum status url_resolve(const struct url *url, struct url_addresses *ret_addresses, struct error *ret_error)
{
    if (resolver_fn && !url->is_unix)
        return resolver_fn(url, ret_addresses, ret_error);
    return find_addresses(url, 0, ST_UNREACHABLE, ret_addresses, ret_error);
}

bool url_is_same_place(const struct url *a, const struct url *b)
{
    struct addrinfo *of_a = NULL, *of_b = NULL;
    bool is_same;

    if (a->is_unix || b->is_unix || a->tls != b->tls || a->port != b->port)
        return a->is_unix && b->is_unix && a->tls == b->tls && strcmp(a->path, b->path) == 0;
    is_same = strcmp(a->host, b->host) == 0;
    if (!is_same && look_up(a, 0, &of_a) == 0 && look_up(b, 0, &of_b) == 0)
        for (const struct addrinfo *x = of_a; x && !is_same; x = x->ai_next)
            for (const struct addrinfo *y = of_b; y && !is_same; y = y->ai_next)
                is_same = x->ai_addrlen == y->ai_addrlen && memcmp(x->ai_addr, y->ai_addr, x->ai_addrlen) == 0;
    if (of_a)
        freeaddrinfo(of_a);
    if (of_b)
        freeaddrinfo(of_b);
    return is_same;
}
