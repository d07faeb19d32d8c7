/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ownership of the leases that mounts create, while authentication is enabled.
 *
 * An owner key is a lease's name key or a lock key (proto/reserved.h). Its owner is the user in its author record. A lease belongs to
 * the owner of its name key, or else of its first lock key. Any other lease has no owner, and only etcd's rules apply to it. A key that was
 * written without an authenticated user has no owner either. User names are compared up to AUTHOR_NAME_BYTES_MAX, as they are stored.
 *
 * The checks depend only on replicated state. They come on top of etcd's, and pass for the root role and below LEVEL_0_3.
 * They return ST_PERMISSION_DENIED, or ST_CORRUPT or ST_IO if the record of an owner key cannot be read.
 */
#ifndef RAFTD_STATE_AUTH_LEASE_ACCESS_H
#define RAFTD_STATE_AUTH_LEASE_ACCESS_H

#include "auth/auth.h"
#include "common/principal.h"
#include "common/status.h"
#include "mvcc/mvcc.h"

struct state;

/*
 * Checks the user's permission on all keys of a lease (lease_permissions.h). AUTH_WRITE is the right to renew, change or revoke it, or to
 * attach a key, and also needs ownership. Passes if the lease does not exist.
 */
enum status state_authorize_lease(const struct state *s, const struct principal *who, enum auth_right right, int64_t id) MUST_CHECK;
/* Checks that a span that the user writes or deletes contains no owner key of another user. */
enum status lease_access_check_keys(const struct state *s, const struct principal *who, const struct mvcc_span *span) MUST_CHECK;

#endif
