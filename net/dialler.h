/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Connects to one of several endpoints, whichever answers first. Who refuses is followed by the next one at once, and when all have refused there is a
 * pause that grows to DIAL_APART_NS. Who is silent, as behind a cable that was cut, is asked anew every DIAL_APART_NS, and others meanwhile: the kernel
 * alone would repeat its question after a second or more. Older questions stand for DIAL_STANDS_NS beside newer ones.
 *
 * A name is tried at each of its addresses. It is looked up again every second; until there is an answer, what was found before is tried.
 */
#ifndef NET_DIALLER_H
#define NET_DIALLER_H

#include "common/buf.h"
#include "common/clock.h"
#include "net/loop.h"
#include "net/url.h"

#define DIAL_APART_NS (NS_PER_S / 4)
#define DIAL_STANDS_NS (2 * NS_PER_S)

struct dialler;

/*
 * Begins at once. endpoints: the caller's, as long as it lives. found_fn gets a socket that is connected, and is to close it; then nobody is asked any more
 * until dialler_go_on.
 */
struct dialler *dialler_new(struct loop *l, const struct url *endpoints, unsigned endpoint_count,
                            void (*found_fn)(void *arg, int fd, unsigned endpoint), void *arg);
void dialler_free(struct dialler *d); /* NULL is fine */
/* What was found serves: when it is lost, pauses are short again. */
void dialler_praise(struct dialler *d);
/* It led nowhere, or was lost. The next endpoint is asked first. */
void dialler_go_on(struct dialler *d, const char *why);
/* Have they been asked, and the last one has refused? */
bool dialler_is_refused(const struct dialler *d);
/* Which endpoint is that? */
unsigned dialler_next(const struct dialler *d);
/* "URL: why" of each endpoint that has failed, with semicolons. */
void dialler_list_failures(const struct dialler *d, struct buf *out);

#endif
