/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the owner of a store keeps beside its small state, and is too large for one piece: a file beside the newest segment, written with it
 * and removed when there is a newer one. Pieces are the owner's; here they have an order and a checksum (doc/format-segment.md).
 */
#ifndef MVCC_SEGMENT_STATE_FILE_H
#define MVCC_SEGMENT_STATE_FILE_H

#include "mvcc/mvcc.h"

struct state_file;

/* Of a segment that is not there yet, under a temporary name. ST_NO_SPACE, ST_IO. */
enum status state_file_create(const char *dir, uint64_t sequence, struct state_file **ret_file, struct error *ret_error) MUST_CHECK;
enum status state_file_add(struct state_file *f, struct slice piece, struct error *ret_error) MUST_CHECK;
/* All are there: it gets the name that belongs to that segment, durably once the directory is synced. Frees f, whatever happens. */
enum status state_file_finish(struct state_file *f, uint64_t sequence, bool no_sync, struct error *ret_error) MUST_CHECK;
/* It was in vain. NULL is fine. */
void state_file_discard(struct state_file *f);

/* ST_OK also if there are none. ST_CORRUPT, ST_IO, or what piece_fn says. */
enum status state_file_read(const char *dir, uint64_t sequence, mvcc_piece_fn piece_fn, void *arg, struct error *ret_error) MUST_CHECK;
/* Those of all segments but this one are removed. What cannot be is in nobody's way, and goes the next time. */
void state_file_keep_only(const char *dir, uint64_t sequence);

#endif
