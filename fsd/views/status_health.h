/* SPDX-License-Identifier: Apache-2.0 */
/* The line in .status/health: "ok", or the reason why calls on the mount fail. Pure. */
#ifndef FSD_VIEWS_STATUS_HEALTH_H
#define FSD_VIEWS_STATUS_HEALTH_H

#include "common/buf.h"
#include "common/status.h"
#include "proto/rpc.pb-c.h"

struct health_facts {
    bool is_connected;
    const char *connect_failures; /* why there is no connection; never NULL */
    bool has_tls_failure;         /* among those failures */
    bool is_responding;           /* the member has sent something since the check began */
    enum status login;            /* the result of the last authentication */
    bool is_login_refused;
    bool is_login_pending;
    enum status request;                        /* of a linearizable read, or of the status request that failed before it */
    bool is_user_found, is_user_unknown;        /* both false: the user was not looked up */
    bool has_no_permission;                     /* on any key of the mount */
    bool is_behind;                             /* the watch or the kernel has long failed to reach the cluster's revision */
    const Etcdserverpb__StatusResponse *status; /* NULL: none was received */
};

/* Appends the line, with its newline. */
void health_append(const struct health_facts *f, struct buf *out);

#endif
