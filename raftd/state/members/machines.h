/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what raftctl stores about the cluster's machines (proto/certificates.h) from this member's store. Malformed entries are skipped. */
#ifndef RAFTD_STATE_MEMBERS_MACHINES_H
#define RAFTD_STATE_MEMBERS_MACHINES_H

#include "common/buf.h"
#include "mvcc/mvcc.h"
#include "proto/certificates.pb-c.h"

#define REMOVED_KEYS_MAX 2048u /* they take half of CERT_BODY_BYTES_MAX */

struct denied_keys {
    uint64_t *ids; /* ascending; the caller frees them, also after a failure */
    size_t count, cap;
};

/* Fills a zeroed list. Fails with ST_CORRUPT or ST_IO. */
enum status machines_read_denied(struct mvcc *store, struct denied_keys *keys) MUST_CHECK;

/* Returns whether raftctl has removed a user of this name whose certificates are still trusted. */
bool machines_is_user_denied(struct mvcc *store, const char *user);

/* The denied keys that clients must refuse too, because they may have a server's certificate. A zeroed struct is empty. */
struct removed_keys {
    struct buf ids; /* as in raftfs.Relayed; the newest REMOVED_KEYS_MAX */
    uint32_t digest;
};

/* Replaces the list. Fails with ST_CORRUPT or ST_IO, and then leaves it as it was. */
enum status machines_read_removed(struct mvcc *store, struct removed_keys *keys) MUST_CHECK;

typedef void machine_fn(void *arg, const char *name, const Raftfs__MachineRecord *record);
/* Calls fn for each machine, in the order of their names. A corrupt record ends the walk; the node detects and reports that itself. */
void machines_for_each(struct mvcc *store, machine_fn *fn, void *arg);

#endif
