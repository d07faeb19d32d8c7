/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Enforces the table of reserved keys (proto/reserved.h), from LEVEL_0_4 on. The write gate (write_gate.h) calls these checks.
 *
 * The rules for the shape, the value and the lease apply to every client. The limits per user apply while authentication is enabled, and
 * not to the root role.
 *
 * The limits on a user's leases and leased keys are checked here too.
 */
#ifndef RAFTD_STATE_AUTH_RESERVED_WRITES_H
#define RAFTD_STATE_AUTH_RESERVED_WRITES_H

#include "raftd/state/state.h"

/* Returns the ID of the user whose limits apply to the current command, or 0 if none do. */
uint64_t state_limited_user(const struct state *s);

/* Returns whether a write or delete of the span can change a key that only the root role may change. */
bool reserved_needs_root(const struct state *s, const struct mvcc_span *span);
/* Checks the shape, value and lease of a key of the family. Fails with ST_RESERVED_KEY, its over_limit or ST_PERMISSION_DENIED. */
enum status reserved_check_form(const struct state *s, const struct principal *who, const struct key_family *f,
                                const struct kv_write *w) MUST_CHECK;
/* Charges a key of the family to the current command's user. Fails with the family's over_limit or ST_PERMISSION_DENIED. */
enum status reserved_charge_key(struct state *s, const struct key_family *f, const struct kv_write *w) MUST_CHECK;
/* Returns whether the limits let this user add so many bytes of keys to the lease. */
bool reserved_lease_has_space(const struct state *s, uint64_t user, const struct lease *lease, uint64_t added_bytes);
/* Charges a write of the current command to its lease, if it has one. Fails with ST_LEASE_LIMIT or ST_LIMIT. */
enum status reserved_charge_lease(struct state *s, const struct kv_write *w) MUST_CHECK;
/* Checks that one more lease fits into its user's part of the quota. Fails with ST_LEASE_LIMIT. */
enum status reserved_check_grant(const struct state *s) MUST_CHECK;
/* Checks that a tree move from or to this name covers no reserved keys but attributes. Fails with ST_RESERVED_KEY. */
enum status reserved_check_move(const struct state *s, struct slice name) MUST_CHECK;
/* Checks that the records which a put of this key may have to count are readable. Fails with ST_CORRUPT or ST_IO. */
enum status reserved_foresee_put(struct state *s, struct slice key) MUST_CHECK;

#endif
