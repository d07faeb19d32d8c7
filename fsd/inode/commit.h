/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When what was written becomes a transaction, and what value it makes. Pure. Shells decide the rules: they ignore what
 * close(2) returns, and their first close comes before the data (`echo v > f` is open, dup2, close, write, dup2).
 */
#ifndef FSD_INODE_COMMIT_H
#define FSD_INODE_COMMIT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"
#include "fsd/inode/fh.h"

#define HOLD_NS 1000000000LL /* a slow stream is seen while it goes on */
#define HOLD_MULTIPLE 4096u /* a write that ends at a multiple may be the middle of a stream: the buffer of stdio, cp, dd */

enum commit_mode { COMMIT_AUTO, COMMIT_WRITE, COMMIT_CLOSE };
enum commit_moment { AT_WRITE, AT_PAUSE, AT_FLUSH, AT_FSYNC, AT_RELEASE }; /* AT_PAUSE: it has been held for HOLD_NS */

/*
 * Where a write ended, for the policy. The kernel cuts a long write(2) into requests of this size, less what the first page lacks: one
 * that is as large as can be is taken for a piece, which ends at a multiple.
 */
#define PIECE_BYTES (1u << 20)
#define SMALL_PIECE_BYTES (128u << 10) /* before Linux 4.20 */
uint64_t commit_write_end(uint64_t offset, size_t size, size_t piece_bytes);

/* fh writes. The write is held already, when at is AT_WRITE; write_end: where it ended. */
bool commit_is_due(enum commit_mode mode, enum commit_moment at, const struct fh *fh, uint64_t write_end);

struct commit_change {
    bool replace; /* the old value does not matter: a truncation came before */
    bool resize;  /* after the writes: cut or filled with zeros to size */
    uint64_t size;
    bool is_last; /* no later commit can send the writes again: their handle or their lock ends */
};

/*
 * Returns whether the change would extend a value of base_bytes with zeros beyond the largest value that raftd can store. Such a call
 * takes no effort, so the mount must not build and send its value.
 */
bool commit_has_large_hole(const struct commit_change *change, uint64_t base_bytes, struct slice writes);
/* What the value becomes. writes: as file_hold keeps them. False: longer than VALUE_BYTES_MAX; *ret_value is then undefined. */
bool commit_new_value(const struct commit_change *change, struct slice base, struct slice writes, struct buf *ret_value);
/* Like commit_new_value, but changes *value, which is copied only if it is shared. On failure, it is untouched. */
bool commit_in_place(const struct commit_change *change, struct slice writes, struct blob **value);

#endif
