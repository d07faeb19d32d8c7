/* SPDX-License-Identifier: Apache-2.0 */
/* A connection to the control socket of raftctl run, and its one request. manager.h defines the protocol. Nothing blocks. */
#ifndef CTL_RUN_REQUESTS_H
#define CTL_RUN_REQUESTS_H

#include "ctl/run/services.h"

struct request {
    int fd;                  /* -1: closed */
    struct service *awaited; /* NULL: the request has not arrived */
    bool is_start;           /* otherwise it waits for a stop */
};

/* Reads and performs the request of a readable connection. Closes the connection, unless the response has to wait. */
void request_receive(struct request *r, struct services *all);
/* Responds and closes the connection if the awaited start or stop has ended. Call it after services_advance. */
void request_settle(struct request *r);

#endif
