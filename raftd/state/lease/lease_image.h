/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serializes leases for checkpoints and snapshots (proto/state.proto). A summary is stored with the member list. The leases and their
 * keys are stored in pieces of a few kilobytes. Pieces are encoded from a copy-on-write image, in batches or on another thread, while
 * the live table keeps changing. This module does no I/O.
 */
#ifndef RAFTD_STATE_LEASE_LEASE_IMAGE_H
#define RAFTD_STATE_LEASE_LEASE_IMAGE_H

#include "proto/arena.h"
#include "raftd/state/lease/leases.h"

/* A point-in-time copy of the lease table. */
struct lease_image {
    struct leases copy;
    int64_t now_ns;
};

void lease_image_take(struct lease_image *image, const struct leases *l, int64_t now_ns);
void lease_image_fini(struct lease_image *image);
size_t lease_image_pieces(const struct lease_image *image);
/* Appends one piece to out. Concatenated pieces form a valid piece. */
void lease_image_append(const struct lease_image *image, size_t piece, struct buf *out);

/* Appends the summary to the encoded member list. Appends nothing if there are no leases. */
void leases_encode_summary(const struct leases *l, struct buf *out);
/* Appends the summary of an encoded state to out, unchanged. The state must be decodable. */
void leases_copy_summary(struct slice state, struct buf *out);

/* Returns whether an encoded state has a summary, which means that it has leases. */
bool leases_has_summary(struct slice state);

/* Adds one piece to a table that is being restored. Fails with ST_CORRUPT. */
enum status leases_restore_piece(struct leases *l, struct arena *arena, struct slice piece, int64_t now_ns) MUST_CHECK;
/* Completes a restore. term is that of the last applied entry. Fails with ST_CORRUPT if the table does not match the summary. */
enum status leases_finish_restore(struct leases *l, struct slice state, raft_term term) MUST_CHECK;

#endif
