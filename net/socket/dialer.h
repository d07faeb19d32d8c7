/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects to one of several endpoints, whichever answers first. Who refuses is followed by the next one at once, and when all have refused there is a
 * pause that grows to DIALER_INTERVAL_NS. Who is silent, as behind a cable that was cut, is asked anew every DIALER_INTERVAL_NS, and others meanwhile: the kernel
 * alone would repeat its question after a second or more. Older questions stand for DIALER_ATTEMPT_NS beside newer ones.
 *
 * A name is tried at each of its addresses. It is looked up again every second; until there is an answer, what was found before is tried.
 */
#ifndef NET_SOCKET_DIALER_H
#define NET_SOCKET_DIALER_H

#include "common/buf.h"
#include "common/clock.h"
#include "net/event/loop.h"
#include "net/socket/url.h"

#define DIALER_INTERVAL_NS (NS_PER_S / 4)
#define DIALER_ATTEMPT_NS (2 * NS_PER_S)

struct dialer;

/*
 * Begins at once. endpoints: the caller's, as long as it lives. found_fn gets a socket that is connected, and is to close it; then nobody is asked any more
 * until dialer_redial.
 */
struct dialer *dialer_new(struct loop *l, const struct url *endpoints, unsigned endpoint_count,
                            void (*found_fn)(void *arg, int fd, unsigned endpoint), void *arg);
void dialer_free(struct dialer *d); /* NULL is fine */
/* What was found serves: when it is lost, pauses are short again. */
void dialer_reset_backoff(struct dialer *d);
/* It led nowhere, or was lost. The next endpoint is asked first. */
void dialer_redial(struct dialer *d, const char *why);
/* Have they been asked, and the last one has refused? */
bool dialer_is_refused(const struct dialer *d);
/* Which endpoint is that? */
unsigned dialer_next_endpoint(const struct dialer *d);
/* "URL: why" of each endpoint that has failed, with semicolons. */
void dialer_list_failures(const struct dialer *d, struct buf *out);

#endif
