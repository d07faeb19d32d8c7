/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state file holds the part of the owner's checkpoint that is too large for the segment's meta record, such as leases. It is
 * written with the newest segment and removed when there is a newer one. Its pieces are opaque, ordered and checksummed
 * (doc/formats/segment.md).
 */
#ifndef MVCC_SEGMENT_STATE_FILE_H
#define MVCC_SEGMENT_STATE_FILE_H

#include "mvcc/mvcc.h"

struct state_file;

/* Creates the file under a temporary name, before its segment exists. Returns ST_NO_SPACE or ST_IO on failure. */
enum status state_file_create(const char *dir, uint64_t sequence, struct state_file **ret_file, struct error *ret_error) MUST_CHECK;
enum status state_file_add(struct state_file *f, struct slice piece, struct error *ret_error) MUST_CHECK;
/* Renames the file to belong to that segment; the name is durable once the directory is synced. Always frees f. */
enum status state_file_finish(struct state_file *f, uint64_t sequence, bool no_sync, struct error *ret_error) MUST_CHECK;
/* Removes an unfinished file. Accepts NULL. */
void state_file_discard(struct state_file *f);

/* Calls piece_fn for each piece. A missing file is no error. Returns ST_CORRUPT, ST_IO, or an error of piece_fn. */
enum status state_file_read(const char *dir, uint64_t sequence, mvcc_piece_fn piece_fn, void *arg, struct error *ret_error) MUST_CHECK;
/* Removes the state files of all other segments. A failure is harmless, and the next call tries again. */
void state_file_keep_only(const char *dir, uint64_t sequence);

#endif
