/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/host.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <ifaddrs.h>
#include <limits.h>
#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <unistd.h>

#include "common/array.h"
#include "common/buf.h"
#include "common/cleanup.h"
#include "net/socket/socket.h"

static bool is_plain_word(const char *text, size_t bytes_max)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";

    return isalnum((unsigned char)*text) && strlen(text) <= bytes_max && !text[strspn(text, allowed)];
}

static bool parse_address(const char *text, struct host *host)
{
    int family = strchr(text, ':') ? AF_INET6 : AF_INET;
    struct in6_addr bytes = {0};

    if (inet_pton(family, text, &bytes) == 1)
        return memcmp(&bytes, &in6addr_any, sizeof bytes) != 0 && inet_ntop(family, &bytes, host->address, sizeof host->address);
    if (!is_plain_word(text, HOST_ADDRESS_BYTES_MAX) || !text[strspn(text, "0123456789.")])
        return false;
    for (size_t i = 0; text[i]; i++)
        host->address[i] = (char)tolower((unsigned char)text[i]);
    host->has_host_name = true;
    return true;
}

static void format_url(const char *address, const char *port, char ret_url[HOST_URL_BYTES])
{
    bool is_ipv6 = strchr(address, ':') != NULL;

    snprintf(ret_url, HOST_URL_BYTES, "https://%s%.*s%s:%s", is_ipv6 ? "[" : "", HOST_ADDRESS_BYTES_MAX, address, is_ipv6 ? "]" : "", port);
}

enum status host_parse(const char *name, const char *address, struct host *ret_host, struct error *ret_error)
{
    struct host host = {0};

    if (!is_plain_word(name, HOST_NAME_BYTES_MAX))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "\"%s\": not a valid NAME; use up to %d letters, digits, '.', '-' and '_', and start with a letter or digit", name,
                         HOST_NAME_BYTES_MAX);
    if (address && !parse_address(address, &host))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "\"%s\": not a valid ADDRESS; give the IP address or host name at which other machines reach the member, "
                         "without a port",
                         address);
    snprintf(host.name, sizeof host.name, "%s", name);
    snprintf(host.user, sizeof host.user, "mount-%s", name);
    if (address) {
        format_url(host.address, HOST_CLIENT_PORT, host.client_url);
        format_url(host.address, HOST_PEER_PORT, host.peer_url);
    }
    *ret_host = host;
    return ST_OK;
}

/* Appends the IPv4 addresses that other machines may reach, separated by ", ". */
static enum status list_addresses(struct buf *out, struct error *ret_error)
{
    struct ifaddrs *list;

    if (getifaddrs(&list) < 0)
        return error_set(ret_error, ST_IO, "cannot list this machine's addresses: %s; give NAME and ADDRESS", strerror(errno));
    for (const struct ifaddrs *i = list; i; i = i->ifa_next) {
        char text[INET_ADDRSTRLEN];
        struct sockaddr_in address;
        if (!i->ifa_addr || i->ifa_addr->sa_family != AF_INET || !(i->ifa_flags & IFF_UP) || (i->ifa_flags & IFF_LOOPBACK))
            continue;
        memcpy(&address, i->ifa_addr, sizeof address);
        buf_printf(out, "%s%s", buf_len(out) ? ", " : "", inet_ntop(AF_INET, &address.sin_addr, text, sizeof text));
    }
    freeifaddrs(list);
    return ST_OK;
}

enum status host_detect(const char *name, const char *address, struct host *ret_host, struct error *ret_error)
{
    char own_name[HOST_NAME_MAX + 1] = "";
    CLEANUP(buf_fini) struct buf found = {0};

    if (!name && gethostname(own_name, sizeof own_name - 1) == 0)
        own_name[strcspn(own_name, ".")] = 0;
    if (!name)
        name = own_name;
    if (address)
        return host_parse(name, address, ret_host, ret_error);
    RETURN_IF_ERROR(list_addresses(&found, ret_error));
    if (!buf_len(&found) || strchr(buf_text(&found), ','))
        return error_set(ret_error, ST_NOT_UNDERSTOOD,
                         "cannot choose among this machine's IPv4 addresses (%s); run raftctl init NAME ADDRESS with the address at which "
                         "other machines reach it",
                         buf_len(&found) ? buf_text(&found) : "none");
    return host_parse(name, buf_text(&found), ret_host, ret_error);
}

static void close_connection(void *arg, int fd)
{
    (void)arg;
    close(fd);
}

static enum status try_listening(const char *text, struct error *ret_error)
{
    struct listener *listener = NULL;
    struct loop *loop;
    struct url url;
    enum status st;

    RETURN_IF_ERROR(url_parse(text, &url, ret_error));
    loop = loop_new();
    st = listener_open(loop, &url, close_connection, NULL, &listener, ret_error);
    listener_close(listener);
    loop_free(loop);
    return st;
}

enum address_kind host_classify_address(const char *address)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    bool is_floating;
    CLEANUP(close_cleanup) int fd = -1;

    if (getaddrinfo(address, NULL, &hints, &found) != 0)
        return ADDRESS_NAME;
    fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    is_floating = fd >= 0 && bind(fd, found->ai_addr, found->ai_addrlen) < 0 && errno == EADDRNOTAVAIL;
    freeaddrinfo(found);
    return is_floating ? ADDRESS_FOREIGN : ADDRESS_OWN;
}

bool host_is_floating(const struct host *host)
{
    return host_classify_address(host->address) == ADDRESS_FOREIGN;
}

const char *host_get_wildcard(const struct host *host)
{
    if (!host->has_host_name && !host_is_floating(host))
        return NULL;
    return strchr(host->address, ':') ? "[::]" : "0.0.0.0";
}

enum status host_check_ports(const struct host *host, struct error *ret_error)
{
    bool uses_wildcard = host_get_wildcard(host) != NULL;
    const char *urls[] = {HOST_LOCAL_URL, uses_wildcard ? "https://0.0.0.0:" HOST_CLIENT_PORT : host->client_url,
                          uses_wildcard ? "https://0.0.0.0:" HOST_PEER_PORT : host->peer_url};
    struct error why;

    for (size_t i = 0; i < COUNT_OF(urls); i++)
        if (try_listening(urls[i], &why) != ST_OK)
            return error_set(ret_error, ST_BAD_ARGUMENT, "member %s cannot run on this machine at %s: %s", host->name, host->address,
                             why.text);
    return ST_OK;
}
