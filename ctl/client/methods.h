/* SPDX-License-Identifier: Apache-2.0 */
/* The methods that raftctl calls, and what the status of a failed call says about repeating it. Pure. */
#ifndef CTL_CLIENT_METHODS_H
#define CTL_CLIENT_METHODS_H

#include <stdbool.h>

#include "common/status.h"
#include "proto/arena.h"

enum rpc_method {
    RPC_RANGE,
    RPC_PUT,
    RPC_TXN,
    RPC_COMMIT,
    RPC_DIGESTS,
    RPC_LEASE_GRANT,
    RPC_LEASE_REVOKE,
    RPC_LEASE_KEEP_ALIVE,
    RPC_LEASE_TTL,
    RPC_LEASE_LIST,
    RPC_STATUS,
    RPC_REPORT,
    RPC_VIEWER,
    RPC_SNAPSHOT,
    RPC_MOVE_LEADER,
    RPC_MEMBERS,
    RPC_MEMBER_ADD,
    RPC_MEMBER_PROMOTE,
    RPC_MEMBER_REMOVE,
    RPC_MEMBER_UPDATE,
    RPC_AUTHENTICATE,
    RPC_AUTH_ENABLE,
    RPC_AUTH_STATUS,
    RPC_USER_ADD,
    RPC_USER_GET,
    RPC_USER_LIST,
    RPC_USER_DELETE,
    RPC_USER_CHANGE_PASSWORD,
    RPC_USER_GRANT_ROLE,
    RPC_ROLE_ADD,
    RPC_ROLE_GET,
    RPC_ROLE_LIST,
    RPC_ROLE_DELETE,
    RPC_ROLE_REVOKE_PERMISSION,
    RPC_ROLE_GRANT_PERMISSION
};

struct rpc_method_row {
    const char *path;
    const ProtobufCMessageDescriptor *response; /* NULL: rpc_call does not decode it */
    enum {
        RPC_HAS_HEADER = 1, /* a response without a header is malformed */
        RPC_NEEDS_ROOT,     /* a denial asks for the root role, unless the client has a scope */
    } rule;
};
extern const struct rpc_method_row rpc_methods[];

enum retry_rule {
    RETRY_LATER = 1,           /* the same request may succeed later */
    RETRY_AFTER_JOIN = 2,      /* it may succeed when a member change has settled */
    RETRY_WITH_NEW_TOKEN = 4,  /* the token is missing, invalid or outdated */
    RETRY_SMALLER = 8,         /* the request exceeds a size limit */
    RETRY_OUTCOME_UNKNOWN = 16 /* a write may have been committed */
};
/* Returns whether any of these rules applies to a status. */
bool status_has_rule(enum status st, unsigned rules);

#endif
