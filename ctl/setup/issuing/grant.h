/* SPDX-License-Identifier: Apache-2.0 */
/* The signer's decision on one request: a join, a machine's report and renewal, or a program's renewal. Logs what it issues. */
#ifndef CTL_SETUP_ISSUING_GRANT_H
#define CTL_SETUP_ISSUING_GRANT_H

#include "ctl/client/client.h"
#include "ctl/setup/cluster/uptime.h"
#include "proto/certificates.pb-c.h"

struct grantor {
    struct client *client;    /* with the root role */
    int64_t skips_store_ns;   /* until this monotonic time, because a read has just failed */
    struct error store_error; /* of that read */
    struct uptime_meter *meter;
};

/* Blocks, and appends the signed response, also for a request that fails. It appends nothing if the CA's key is unusable. */
enum status grant_request(struct grantor *grantor, const Raftfs__Relayed *relayed, struct buf *out, struct error *ret_error) MUST_CHECK;

#endif
