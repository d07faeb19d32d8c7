/* SPDX-License-Identifier: Apache-2.0 */
/*
 * --wal-dir: a write-ahead log outside the data directory. The two directories refer to each other:
 *
 *     DATA/member/wal   a file with the absolute path of the WAL directory. Releases without --wal-dir refuse to start on it.
 *     WAL/owner         the random ID of the data directory, in hexadecimal
 *
 * A member must never run on an empty log while its real one is elsewhere, or on another member's: it could vote twice, or lose
 * acknowledged writes. So every doubtful case is an error, and no log file is moved or removed here.
 */
#ifndef RAFTD_DATADIR_WAL_DIR_H
#define RAFTD_DATADIR_WAL_DIR_H

#include "raftd/datadir/data_dir.h"

/*
 * Decides where the log is, and sets d->wal_path. `wanted` is the option, or "". Creates and locks that directory, so call it before
 * the sandbox. If the log is still in the data directory, it stays in use, and *ret_is_ignored is true.
 */
enum status wal_dir_open(struct data_dir *d, const char *wanted, bool *ret_is_ignored, struct error *ret_error) MUST_CHECK;
/* Records that decision in both directories. Call it once the member has an identity, and before the log is opened. */
enum status wal_dir_claim(struct data_dir *d, struct error *ret_error) MUST_CHECK;

#endif
