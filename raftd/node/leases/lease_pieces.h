/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Leases as a checkpoint and a snapshot have them: a summary in the small state, with the members, and all else in pieces of some kilobytes
 * (proto/state.proto). Pieces are made of a copy, a few at a time or on another thread, while leases change. Pure.
 */
#ifndef RAFTD_NODE_LEASES_LEASE_PIECES_H
#define RAFTD_NODE_LEASES_LEASE_PIECES_H

#include "proto/arena.h"
#include "raftd/node/leases/leases.h"

/* Leases at one moment. */
struct lease_image {
    struct leases copy;
    int64_t now_ns;
};

void lease_image_take(struct lease_image *image, const struct leases *l, int64_t now_ns);
void lease_image_fini(struct lease_image *image);
size_t lease_image_pieces(const struct lease_image *image);
/* Behind what stands in out: pieces one after the other are one. */
void lease_image_append(const struct lease_image *image, size_t piece, struct buf *out);

/* Behind the members. */
void leases_encode_summary(const struct leases *l, struct buf *out);
/* What stands there, as it is; of a state that can be decoded. */
void leases_copy_summary(struct slice state, struct buf *out);

/* Does it say that there are any? */
bool leases_has_summary(struct slice state);

/* A piece, into leases that are being put together again. ST_CORRUPT */
enum status leases_restore_piece(struct leases *l, struct arena *arena, struct slice piece, int64_t now_ns) MUST_CHECK;
/* That was the last one. term: of the last entry. ST_CORRUPT: the summary in the state says something else. */
enum status leases_finish_restore(struct leases *l, struct slice state, raft_term term) MUST_CHECK;

#endif
