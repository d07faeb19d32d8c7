/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The connection limit of a server. It counts connections by source, so that one source cannot take all of them. A source is an IPv4
 * address, an IPv6 /64 network (one host may own all of it) or a local user. Pure.
 */
#ifndef NET_CONN_LIMIT_H
#define NET_CONN_LIMIT_H

#include <sys/queue.h>

#include "common/principal.h"

#define CONN_LIMIT_BUCKETS 4096u

struct conn_source {
    unsigned count;
    struct principal_source key;
    LIST_ENTRY(conn_source) link;
};

/* Initialize with zeros. */
struct conn_limit {
    LIST_HEAD(, conn_source) buckets[CONN_LIMIT_BUCKETS];
};

/* Counts a connection and returns its source. The source is freed when its last connection is removed. */
struct conn_source *conn_limit_add(struct conn_limit *limit, const struct principal *client);
void conn_limit_remove(struct conn_source *source);

/*
 * Returns whether a new connection, already added to its source, may join `count` others. The last max / CONNS_PLACE_SHARE slots are
 * reserved for sources that have no more than that many connections.
 */
bool conn_limit_allows(const struct conn_source *source, unsigned count, unsigned max);

#endif
