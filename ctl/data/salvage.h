/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftctl snapshot salvage: makes a backup from the data directory of a stopped member, with the state just before one log entry. That
 * is the way out of an entry on which every member crashes (raftd/server/crash_report.h). The directory is not changed, and the file
 * appears complete or not at all.
 */
#ifndef CTL_DATA_SALVAGE_H
#define CTL_DATA_SALVAGE_H

#include <stdint.h>

#include "common/error.h"

/* Saves the state before the entry with that index and term to the file `path`, and prints the result. */
enum status backup_salvage(const char *dir, uint64_t index, uint64_t term, const char *path, struct error *ret_error) MUST_CHECK;

#endif
