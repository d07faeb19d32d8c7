/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects to the first of several endpoints that accepts.
 *
 * If an endpoint refuses, the next one is tried at once. After all have refused, the dialer backs off for up to DIALER_INTERVAL_NS. If
 * an endpoint does not respond, as in a network partition, the others are tried meanwhile, and it gets a new attempt every
 * DIALER_INTERVAL_NS: the kernel would retransmit the SYN only after a second or more. Each attempt stays open for DIALER_ATTEMPT_NS.
 *
 * Every address of a host name is tried. The name is resolved again every second; the previous addresses are used until that succeeds.
 * If its first lookup takes longer than DIALER_INTERVAL_NS, the dialer uses the addresses that earlier dialers of the process have found.
 */
#ifndef NET_SOCKET_DIALER_H
#define NET_SOCKET_DIALER_H

#include "common/buf.h"
#include "common/clock.h"
#include "net/event/loop.h"
#include "net/socket/url.h"

#define DIALER_INTERVAL_NS (NS_PER_S / 4)
#define DIALER_ATTEMPT_NS (2 * NS_PER_S)

/* Why the last attempt at an endpoint failed, from the least to the most specific. */
enum dial_failure {
    DIAL_OTHER,
    DIAL_REFUSED,    /* nothing listens there */
    DIAL_TLS,        /* a TLS failure other than the following ones */
    DIAL_REVOKED,    /* the server reports that the client's certificate is revoked */
    DIAL_WRONG_HOST, /* the server's certificate is for other hosts */
    DIAL_UNTRUSTED,  /* no trusted CA has signed the server's certificate */
};

static inline bool dial_failure_is_tls(enum dial_failure kind)
{
    return kind >= DIAL_TLS;
}

struct dialer;

/*
 * Starts dialing. `endpoints` must outlive the dialer. found_fn receives a connected socket and must close it. The dialer then pauses
 * until dialer_redial.
 */
struct dialer *dialer_new(struct loop *l, const struct url *endpoints, unsigned endpoint_count,
                          void (*found_fn)(void *arg, int fd, unsigned endpoint), void *arg);
void dialer_free(struct dialer *d); /* accepts NULL */
/* Makes a new dialer try only its first endpoint, until that refuses or DIALER_ATTEMPT_NS have passed. Otherwise a nearer one may win. */
void dialer_prefer_first(struct dialer *d);
/* Call it before dialer_redial if the endpoint accepts connections but does not serve. More distant ones then get a second to accept. */
void dialer_postpone(struct dialer *d);
/* Resets the backoff. Call it once the connection has proved usable. */
void dialer_reset_backoff(struct dialer *d);
/* Records why the connection failed or was lost, and resumes dialing with the next endpoint. */
void dialer_redial(struct dialer *d, enum dial_failure kind, const char *why);
/* Returns whether a full round of endpoints has failed and there is no connection. */
bool dialer_is_refused(const struct dialer *d);
/* Returns whether the dialer has no address for an endpoint, because the first lookup of its name is still running. */
bool dialer_is_resolving(const struct dialer *d);
/* Returns the index of the endpoint that is tried next. */
unsigned dialer_next_endpoint(const struct dialer *d);
/* Returns whether the last failure of any endpoint is of that kind. */
bool dialer_has_failure(const struct dialer *d, enum dial_failure kind);
/* Returns the most specific of the endpoints' last failures, or DIAL_OTHER if there is none. */
enum dial_failure dialer_main_failure(const struct dialer *d);
/* Appends "URL: reason" for each endpoint that has failed, separated by semicolons. */
void dialer_list_failures(const struct dialer *d, struct buf *out);

#endif
