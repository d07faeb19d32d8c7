/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The whole store as a stream of bytes, for a file that a new cluster can begin with (raftctl snapshot restore):
 *
 *     8 magic "RFTBACK1"
 *     frames: 4 kind, 4 length of the payload, 4 CRC-32C of kind, length and payload, payload; little-endian
 *
 *     1  records, whole, in order (mvcc/transfer.h)
 *     2  leases, pieces of them (proto/state.proto, LeasePiece)
 *     3  the end: 8 revision, 8 cluster id, then the small state as a segment has it
 *
 * Whoever makes a file of it fills it up with zeros to a multiple of 512 bytes, and appends the SHA-256 of all before: so etcdctl can tell that
 * it is whole.
 *
 * It is made in steps, while all goes on: nothing is copied but leases, and those by reference. What it says is true of the moment of its end.
 * Until then the store keeps what is compacted meanwhile. Where writes need that space, the backup fails, and not they.
 */
#ifndef RAFTD_NODE_SNAPSHOT_BACKUP_H
#define RAFTD_NODE_SNAPSHOT_BACKUP_H

#include "common/buf.h"
#include "common/status.h"

#define BACKUP_MAGIC "RFTBACK1"
#define BACKUP_MAGIC_BYTES 8
#define BACKUP_FRAME_HEADER_BYTES 12
#define BACKUP_FRAME_BYTES_MAX (64u << 20) /* of a payload: what a step makes is far smaller */
#define BACKUP_BLOCK_BYTES 512
#define BACKUP_END_BYTES 16

enum backup_frame { BACKUP_RECORDS = 1, BACKUP_LEASES = 2, BACKUP_END = 3 };

struct node;
struct backup;

/* ready_fn: after a step that gave nothing, the next one is worth while. It may be called from that step, and only notes it. */
struct backup *backup_begin(struct node *n, void (*ready_fn)(void *arg), void *arg);
/*
 * Append what is next, about a megabyte, or nothing: then wait. *ret_is_last: it has ended. ST_CORRUPT, ST_IO; ST_STOPPED: the store was replaced,
 * begin again; ST_NO_SPACE: it gave way to writes.
 */
enum status backup_step(struct backup *b, struct buf *out, bool *ret_is_last) MUST_CHECK;
/* Why a step has failed, in words. */
const char *backup_explain(enum status st);
void backup_end(struct backup *b); /* before the node goes. NULL is fine */
/* As time passes: those that hold history which has to go let go of it. */
void backups_abort_for_space(struct node *n);

/* A frame's checksum. */
uint32_t backup_crc(uint32_t kind, struct slice payload);

#endif
