/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Addresses of hosts, without blocking the loop. getaddrinfo(3) honours all that the machine's owner configured, and takes seconds when
 * no name server answers: just when the network is broken, and everything else must go on. So a name that is looked up has a thread of
 * its own for as long. Who asks for a name that is being looked up waits for the same lookup, so at most one thread a name is under way,
 * and RESOLVER_NAMES_MAX of them. resolver_find always starts or joins a lookup.
 *
 * A lookup runs to its end even if its resolver is freed, and the process remembers the last addresses of as many names as a cluster
 * can have (resolver_recall). So a client that reconnects after each timeout also succeeds if every lookup takes longer than that timeout.
 *
 * A name may have several addresses. Who connects tries one after the other: resolver_find gives the first, resolver_next the others.
 */
#ifndef NET_SOCKET_RESOLVER_H
#define NET_SOCKET_RESOLVER_H

#include <sys/queue.h>
#include <sys/socket.h>

#include "net/event/loop.h"
#include "net/socket/url.h"

struct resolver;
struct resolver_name;

/* getaddrinfo, or what a test puts in its place: url_resolve's arguments and answers. Called on any thread. */
typedef enum status (*resolver_look_up_fn)(const struct url *url, struct url_addresses *ret_addresses, struct error *ret_error);

struct resolver *resolver_new(struct loop *l, resolver_look_up_fn look_up_fn);
/* Nobody waits any more. Does not wait for lookups: what their threads hold they free themselves. NULL is fine. */
void resolver_free(struct resolver *r);

/* Embedded in who waits, zero before its first use; not to be moved or freed while it does. */
struct resolver_wait {
    /* On the loop: an address, or NULL and why in words. It may ask again. */
    void (*found_fn)(void *arg, const struct sockaddr_storage *address, socklen_t len, const char *why);
    void *arg;
    struct resolver_name *name; /* NULL: it does not wait */
    uint16_t port;
    struct url_addresses found;
    unsigned told; /* of these */
    TAILQ_ENTRY(resolver_wait) link;
};

/* found_fn is called, once: before this returns unless a name has to be looked up. */
void resolver_find(struct resolver *r, struct resolver_wait *w, const struct url *url);
/* Has the name more addresses than found_fn was told? */
bool resolver_has_next(const struct resolver_wait *w);
/* Tell it the next one, before this returns. */
void resolver_next(struct resolver_wait *w);
/* found_fn will not be called, and other addresses are forgotten. Fine if it does not wait. */
void resolver_cancel(struct resolver_wait *w);

/* Gets the addresses from this process's last successful lookup of the URL's host, however old. Returns false if there are none. */
bool resolver_recall(const struct url *url, struct url_addresses *ret_addresses);
/* Stops waiting, and calls found_fn with the first of those addresses. Returns false, and changes nothing, if there are none. */
bool resolver_use_recalled(struct resolver_wait *w, const struct url *url);

#endif
