/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Streams the whole store as a backup, from which `raftctl snapshot restore` creates a new cluster. The stream is the magic "RFTBACK1"
 * followed by frames. A frame is: kind, payload length, CRC-32C of kind, length and payload (4 bytes each, little-endian), and the
 * payload. The kinds are:
 *   1. whole records, in order (mvcc/transfer.h)
 *   2. leases (LeasePiece in proto/state.proto)
 *   3. the end: revision (8 bytes), cluster ID (8), and the metadata as in a segment
 *
 * The caller pads the file with zeros to a multiple of 512 bytes and appends its SHA-256, which etcdctl verifies.
 *
 * The backup runs in steps while writes continue, and shows the state at its end. Only the leases are copied, by reference. The store
 * keeps history that is compacted meanwhile. If writes need that space, the backup fails and the writes succeed.
 */
#ifndef RAFTD_NODE_SNAPSHOT_BACKUP_H
#define RAFTD_NODE_SNAPSHOT_BACKUP_H

#include "common/buf.h"
#include "common/status.h"
#include "mvcc/transfer.h"
#include "raftd/state/lease/lease_image.h"

#define BACKUP_MAGIC "RFTBACK1"
#define BACKUP_MAGIC_BYTES 8
#define BACKUP_FRAME_HEADER_BYTES 12
#define BACKUP_FRAME_BYTES_MAX (64u << 20) /* of a payload; actual frames are much smaller */
#define BACKUP_BLOCK_BYTES 512
#define BACKUP_END_BYTES 16

enum backup_frame { BACKUP_RECORDS = 1, BACKUP_LEASES = 2, BACKUP_END = 3 };

struct node;
struct state;
struct backup;

/*
 * Starts a backup. ready_fn signals that a step can continue after an empty one. It may run inside backup_step, so it must only take
 * note. The backup first waits for a read index, so that it has every write that was acknowledged before this call.
 */
struct backup *backup_begin(struct node *n, void (*ready_fn)(void *arg), void *arg);
/* Returns whether that read index has failed, as without a quorum. The backup then goes on with what this member has. */
bool backup_is_unconfirmed(const struct backup *b);
/*
 * Appends about 1 MiB, or nothing if the caller has to wait for ready_fn. Fails with ST_CORRUPT, ST_IO, ST_STOPPED (a snapshot
 * replaced the store; start again), ST_NO_SPACE (aborted in favor of writes), ST_RECORD_TOO_LARGE or
 * ST_CORRUPT_CLUSTER (this member may have diverged).
 */
enum status backup_step(struct backup *b, struct buf *out, bool *ret_is_last) MUST_CHECK;
/* Returns the error message for a failed step. */
const char *backup_explain(enum status st);
void backup_end(struct backup *b); /* call it before node_free; accepts NULL */
/* Aborts the backups that hold history whose space is needed. Call it regularly. */
void backups_abort_for_space(struct node *n);

/* ---- the frames, also for a state without a node ---- */

/*
 * Appends a frame with about 1 MiB of records, or nothing if they were all compacted. Fails like mvcc_export, or with ST_RECORD_TOO_LARGE
 * if the frame would be too large to be read.
 */
enum status backup_append_records(struct mvcc *store, struct mvcc_position *at, mvcc_rev upto, struct buf *out) MUST_CHECK;

/* What follows the records: a copy of the leases and of the metadata. */
struct backup_tail {
    struct buf end;
    struct lease_image leases;
    size_t pieces; /* lease pieces already appended */
};

void backup_tail_init(struct backup_tail *t, const struct state *s, uint64_t cluster_id, int64_t lease_clock_ns);
/* Appends about 1 MiB. Returns whether that included the last frame. */
bool backup_tail_append(struct backup_tail *t, struct buf *out);
void backup_tail_fini(struct backup_tail *t);

/* Returns a frame's checksum. */
uint32_t backup_crc(uint32_t kind, struct slice payload);

#endif
