/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Authorization: the permissions that each method requires while authentication is enabled. This member may not yet know of a
 * permission that was just granted, so api.c checks a denial again after a read index. Writes are also checked when they are applied.
 */
#ifndef RAFTD_API_ACCESS_AUTHORIZE_H
#define RAFTD_API_ACCESS_AUTHORIZE_H

#include "raftd/api/core/method.h"

/* Calls api_identify, unless the method is open to anyone: a client with an expired token must be able to log in again. */
enum status api_identify_caller(struct api *a, struct grpc_call *call, bool is_new) MUST_CHECK;
/*
 * Runs the method's authorizer for the caller that was just identified. ST_OK while authentication is disabled. is_new: the request has
 * not been authorized before.
 */
enum status api_authorize(struct api *a, struct grpc_call *call, struct slice message, bool is_new, bool *ret_is_local) MUST_CHECK;
/* Returns whether the denial of a new request is checked again after a read index, instead of being final. */
bool api_rechecks_denial(const struct api_method *row, bool is_local);
/* For authorizers: checks read permission on the span. */
enum status api_may_read_keys(struct api *a, struct access_request *q, const struct mvcc_span *span) MUST_CHECK;
/* Checks that an open stream may still read the span. Denies it if the user's password has changed since *password was recorded. */
enum status api_reauthorize_read(const struct api *a, const struct grpc_call *call, uint64_t *password,
                                 const struct mvcc_span *span) MUST_CHECK;
/* Returns the keys of a lock or an election: the prefix "NAME/". The span points into `keys`, which must be zeroed. */
struct mvcc_span wait_queue_span(struct slice name, struct buf *keys);

api_authorizer api_may_anyone, api_may_user, api_may_root, api_may_alarm, api_may_read_user, api_may_read_role;
api_authorizer api_may_range, api_may_digest, api_may_put, api_may_delete, api_may_txn, api_may_move, api_may_commit;
api_authorizer api_may_grant_lease, api_may_renew_lease, api_may_revoke_lease, api_may_read_lease, api_may_list_leases;
api_authorizer api_may_lock, api_may_campaign, api_may_read_leader;

/*
 * Returns whether the list of all leases omits this one, because it holds only the records of a published directory. Such a lease never
 * ends, so it would deny the list to the users of other directories for ever.
 */
bool api_hides_lease(struct api *a, int64_t id);

#endif
