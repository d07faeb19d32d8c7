/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When a client renews a lease. The rules are pure: the caller owns the timer and the requests.
 *
 * A renewal is due three times per TTL. It is sent even if an earlier one is outstanding, and a failure is retried soon, because two missed
 * renewals would lose the lease.
 *
 * A lease of unknown TTL is renewed as if it had the shortest one. Most of those renewals are far too early, so they must not pile up at a
 * member in trouble: a failure waits for the next one, and an outstanding renewal suppresses the next unless a transfer explains its delay.
 */
#ifndef FSKEYS_RENEWAL_H
#define FSKEYS_RENEWAL_H

#include <stdbool.h>
#include <stdint.h>

#define RENEWAL_TTL_UNKNOWN 0

/* Returns when the next renewal is due, if the lease was granted or a renewal was due at now_ns. */
int64_t renewal_next_ns(int64_t ttl_s, int64_t now_ns);
/* Returns whether to send a due renewal although an earlier one is outstanding. That is always so for a known TTL. */
bool renewal_may_overlap(int64_t ttl_s, bool is_transferring);
/* Returns the time that replaces due_ns if the only outstanding renewal fails at now_ns. It is never later. */
int64_t renewal_retry_ns(int64_t ttl_s, int64_t due_ns, int64_t now_ns);

#endif
