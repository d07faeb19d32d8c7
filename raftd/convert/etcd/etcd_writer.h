/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the buckets of an etcd snapshot (etcd_schema.h). The file names no members, and has no place for commit times and authors. */
#ifndef RAFTD_CONVERT_ETCD_ETCD_WRITER_H
#define RAFTD_CONVERT_ETCD_ETCD_WRITER_H

#include "auth/auth.h"
#include "raftd/convert/etcd/bolt_writer.h"
#include "raftd/state/lease/leases.h"

/* Starts the history. */
void etcd_write_begin(struct bolt_writer *w);
/* Adds a change, given as a record with a whole value (mvcc/record/record.h). Changes must be in order. */
void etcd_write_record(struct bolt_writer *w, const uint8_t *record, struct buf *scratch);
/*
 * Writes the other buckets. The leases' clock must be at 0. compact_revision is negative if there was no compaction. With a
 * storage_version, such as "3.7.0", older versions of etcd may reject the file; with NULL, etcd 3.4 to 3.7 can all restore it.
 */
void etcd_write_end(struct bolt_writer *w, mvcc_rev compact_revision, const char *storage_version, const struct leases *leases,
                    const struct auth *auth);

#endif
