/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How many connections come from where: one IPv4 address, one IPv6 network (a host may have all of its /64), one local user. So that one place
 * cannot take all connections that there may be. Pure.
 */
#ifndef NET_CONN_LIMIT_H
#define NET_CONN_LIMIT_H

#include <sys/queue.h>

#include "common/principal.h"

#define CONN_LIMIT_BUCKETS 4096u

struct conn_source {
    unsigned count;
    uint8_t key[9];
    LIST_ENTRY(conn_source) link;
};

/* All zero: nobody is there. */
struct conn_limit {
    LIST_HEAD(, conn_source) buckets[CONN_LIMIT_BUCKETS];
};

/* One more from there. The place is the crowd's, and gone when all have left it. */
struct conn_source *conn_limit_add(struct conn_limit *c, const struct principal *who);
void conn_limit_remove(struct conn_source *place);

/* May one more come, which is counted in place already? The last places are for those from where few have come. */
bool conn_limit_allows(const struct conn_source *place, unsigned count, unsigned max);

#endif
