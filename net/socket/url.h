/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Addresses as etcd writes them: http://HOST:PORT, https://HOST:PORT, unix:///PATH (also unix://PATH), and HOST:PORT
 * for http. IPv6 in brackets. unixs:// is unix:// with TLS.
 */
#ifndef NET_SOCKET_URL_H
#define NET_SOCKET_URL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "common/error.h"
#include "common/limits.h"

struct url {
    bool tls;
    bool is_unix;
    char host[256]; /* without brackets; for unixs://, the name that the server's certificate must have */
    uint16_t port;  /* host byte order */
    char path[108]; /* is_unix; a sun_path */
};

/* Where a URL leads to. A name may have several addresses, of IPv6 and IPv4 for instance, and not each of them need answer. */
struct url_addresses {
    unsigned count;
    struct {
        struct sockaddr_storage address;
        socklen_t len;
    } list[NAME_ADDRESSES_MAX];
};

/* ST_BAD_ARGUMENT says what is wrong with which part. A path behind host:port other than "/" is refused. */
enum status url_parse(const char *text, struct url *ret_url, struct error *ret_error) MUST_CHECK;

/* URLs separated by commas, perhaps with blanks around them; at most max; ST_LIMIT beyond. */
enum status url_parse_list(const char *text, struct url *ret_urls, unsigned max, unsigned *ret_count,
                           struct error *ret_error) MUST_CHECK;

/* scheme://host:port or unix://path, the canonical spelling. */
void url_format(const struct url *url, char *ret_text, size_t cap);

/*
 * The address of an IP address, "localhost" or a Unix path, at once. ST_BAD_ARGUMENT: it is a name. Addresses to listen on are no names, as
 * with etcd: these do not resolve quickly or surely at start.
 */
enum status url_address(const struct url *url, struct sockaddr_storage *ret_address, socklen_t *ret_len, struct error *ret_error)
    MUST_CHECK;
/* Is it reached on this machine alone: a Unix socket, localhost, 127.0.0.1? */
bool url_is_local(const struct url *url);
/* All of a name, too. Blocks, for seconds when no name server answers: never on a loop (net/socket/resolver.h). ST_UNREACHABLE says why not. */
enum status url_resolve(const struct url *url, struct url_addresses *ret_addresses, struct error *ret_error) MUST_CHECK;
/* Makes url_resolve pass host names to this function instead of getaddrinfo(3). Call it before the process starts a thread. */
void url_set_resolver(enum status (*resolve_fn)(const struct url *url, struct url_addresses *ret_addresses, struct error *ret_error));

/* Do both lead to the same place, by their text or by an address that both have? Blocks as url_resolve does. */
bool url_is_same_place(const struct url *a, const struct url *b);

#endif
