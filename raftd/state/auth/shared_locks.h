/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Exceptions for the shared file locks of mounts, which are keys (proto/lock_keys.h) although they change no file.
 *
 * A user who may read a file may put a shared lock on it, change or delete that lock, and keep its lease alive. A lock belongs to the user in
 * its author record. Shared locks and their leases are also admitted during a NOSPACE alarm.
 *
 * The limits below bound what is stored during an alarm. At LEVEL_0_3 they also bound the locks of readers, so they decide how log entries
 * are applied and must not change. From LEVEL_0_4 on, the limits per user of proto/reserved.h do that.
 * Nothing here is in force below LEVEL_0_3.
 */
#ifndef RAFTD_STATE_AUTH_SHARED_LOCKS_H
#define RAFTD_STATE_AUTH_SHARED_LOCKS_H

#include "common/principal.h"
#include "raftd/state/state.h"

#define SHARED_LOCK_BYTES_MAX 4096u /* of a key, and of a value */
#define SHARED_LOCKS_MAX 8192       /* no lock is added by exception while the store has this many lock keys */
#define SHARED_LOCK_TTL_S_MAX 60    /* of a lease that is granted during a NOSPACE alarm */

/*
 * Authorize what the user's write permissions do not cover: the put in a request, and deleting a key or controlling its lease.
 * They return ST_OK, ST_PERMISSION_DENIED or ST_LIMIT, or ST_CORRUPT or ST_IO if the existing key cannot be read.
 */
enum status shared_lock_may_put(const struct state *s, const struct principal *who, const ProtobufCMessage *request) MUST_CHECK;
enum status shared_lock_may_release(const struct state *s, const struct principal *who, struct slice key) MUST_CHECK;

/* Returns whether the request stores nothing but one shared lock within the limits, or the lease for such locks. */
bool shared_lock_is_request(const struct state *s, const ProtobufCMessage *request);

#endif
