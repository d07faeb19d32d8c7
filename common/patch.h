/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Binary deltas between two versions of a value. The names follow the API (PatchRequest in rpc.proto): a patch consists of pieces. The
 * last piece may change the length of the value. The optional pieces before it, called overwrites, keep the length. Pure.
 */
#ifndef COMMON_PATCH_H
#define COMMON_PATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

/* The last piece replaces `replaced` bytes at `offset` with `bytes`. A value that is too short is first extended with zeros. */
struct patch {
    uint64_t offset, replaced;
    struct slice bytes;
    /*
     * The overwrites, encoded as in requests, records and events: a 4-byte offset, a 4-byte length (both little-endian) and the new
     * bytes. They are in ascending order and do not overlap.
     */
    struct slice overwrites;
};

/* Returns the shortest one-piece patch that turns `from` into `to`. Its bytes point into `to`. */
struct patch patch_between(struct slice from, struct slice to);
/*
 * Shrinks a result of patch_between by leaving out unchanged runs: those of at least 2 * gap bytes, and some of at least `gap` bytes.
 * `from` must be smaller than 4 GiB. The overwrites then point into `storage`.
 */
void patch_split(struct patch *p, struct slice from, size_t gap, struct buf *storage);
/* Returns whether the patch is well-formed, has at most PATCH_PIECES_MAX pieces, and stays within or appends to `len` bytes. */
bool patch_fits(const struct patch *p, uint64_t len);
/* Applies the patch to the value that begins at `start` in the buffer. The patch must not point into that buffer. */
void patch_apply(const struct patch *p, struct buf *value, size_t start);

#endif
