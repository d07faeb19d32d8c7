/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what raftctl stores about the cluster's machines (proto/certificates.h) from this member's store. Malformed entries are skipped. */
#ifndef RAFTD_CLUSTER_MACHINES_H
#define RAFTD_CLUSTER_MACHINES_H

#include "mvcc/mvcc.h"
#include "proto/certificates.pb-c.h"

struct denied_keys {
    uint64_t *ids; /* ascending; the caller frees them, also after a failure */
    size_t count, cap;
};

/* Fills a zeroed list. Fails with ST_CORRUPT or ST_IO. */
enum status machines_read_denied(struct mvcc *store, struct denied_keys *keys) MUST_CHECK;

typedef void machine_fn(void *arg, const char *name, const Raftfs__MachineRecord *record);
/* Calls fn for each machine, in the order of their names. A corrupt record ends the walk; the node detects and reports that itself. */
void machines_for_each(struct mvcc *store, machine_fn *fn, void *arg);

#endif
