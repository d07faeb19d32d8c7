/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts etcd's bucket "key" to the records of an import (mvcc/transfer.h), and checks that they form a history that raftd can load.
 * etcd stores no commit times or authors, so the records have none. The result depends only on the file, so all members get the same.
 *
 * Apart from one record, this holds about 32 bytes per key that is not deleted.
 */
#ifndef RAFTD_CONVERT_ETCD_ETCD_HISTORY_H
#define RAFTD_CONVERT_ETCD_ETCD_HISTORY_H

#include "common/progress.h"
#include "mvcc/transfer.h"
#include "raftd/convert/etcd/bolt_reader.h"
#include "raftd/state/lease/leases.h"

struct etcd_history {
    /* Set by the caller. */
    mvcc_rev compact_revision; /* or ETCD_NEVER_COMPACTED */
    struct mvcc_import *import;
    struct leases *leases; /* the snapshot's leases; keys are attached to them */
    struct progress *progress;
    const char *label;
    /* Results. */
    mvcc_rev revision;
    uint64_t key_count, records_bytes;
};

/* Fails like bolt_reader_walk and mvcc_import_add. */
enum status etcd_history_read(struct etcd_history *h, struct bolt_reader *bolt, struct error *ret_error) MUST_CHECK;

#endif
