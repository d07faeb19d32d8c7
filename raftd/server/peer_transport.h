/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The other members, as raftd meets them: their connections (peers.h) and who may speak (roster.h). What they say of the log goes to the
 * node, and what it says to them.
 */
#ifndef RAFTD_SERVER_PEER_TRANSPORT_H
#define RAFTD_SERVER_PEER_TRANSPORT_H

#include "raftd/server/certificates.h"
#include "raftd/server/node_owner.h"

struct neighbours {
    struct node_owner *owner; /* open */
    const struct certificates *certificates;
    /* As in roster_options: this process can be no member any more. */
    void (*end_fn)(void *arg, int exit_status, int64_t delay_ns, const char *why);
    void *arg;
    /* private */
    struct peers *peers;
    struct roster *roster;
};

/* Connects to them. The owner talks to them from here on. */
enum status neighbours_open(struct neighbours *n, struct error *ret_error) MUST_CHECK;
/* accept_fn of a listener, for http and for https; arg: the neighbours. */
void neighbours_accept(void *arg, int fd);
void neighbours_accept_tls(void *arg, int fd);
/* After the node is gone. */
void neighbours_close(struct neighbours *n);

#endif
