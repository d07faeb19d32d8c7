/* SPDX-License-Identifier: Apache-2.0 */
/* Brings this machine's certificates and trusted CAs up to date, and reports them to a signer. Prints each change. */
#ifndef CTL_SETUP_ISSUING_RENEWAL_H
#define CTL_SETUP_ISSUING_RENEWAL_H

#include "ctl/client/client.h"

struct renewal_options {
    bool is_forced;        /* renew now. A voter then uses only its own files, and does not report */
    bool is_service;       /* log what has changed, instead of printing it */
    int64_t lifetime_s;    /* 0: unchanged */
    int64_t timeout_ns;    /* how long to wait for a signer; 0: try each endpoint once */
    const char *sans;      /* with is_forced: the member's extra names; NULL: unchanged */
    const char *endpoints; /* NULL: those of raftctl.env */
    struct client *client; /* an open connection to try before the endpoints; may be NULL */
};

/* Blocks. A member's certificate is for the address in cluster.env. */
enum status renewal_run(const struct renewal_options *options, struct error *ret_error) MUST_CHECK;
/* Enables and starts the agent and, if this machine has the CA's key, the signer. */
enum status renewal_enable(struct error *ret_error) MUST_CHECK;

#endif
