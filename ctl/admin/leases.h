/* SPDX-License-Identifier: Apache-2.0 */
/* Reads leases. The calls block. */
#ifndef CTL_ADMIN_LEASES_H
#define CTL_ADMIN_LEASES_H

#include "ctl/client/store_view.h"

/* Gets a lease with its keys, or without them if the user may not read them all. Its TTL is negative if it does not exist. */
enum status lease_read(struct store_view *v, int64_t id, const Etcdserverpb__LeaseTimeToLiveResponse **ret_lease, bool *ret_has_keys,
                       struct error *ret_error) MUST_CHECK;

struct lease_info {
    int64_t id;
    const Etcdserverpb__LeaseTimeToLiveResponse *lease;
    bool has_keys;
};
/* Works as lease_read for each entry of the list, in which only the IDs are set. */
enum status lease_read_all(struct store_view *v, struct lease_info *list, size_t count, struct error *ret_error) MUST_CHECK;

/* Returns the key of the file that a lock key (proto/lock_keys.h) locks, or an empty slice for any other key. */
struct slice locked_file_of(struct slice key);

#endif
