/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the keys that earlier releases stored, and that raftd no longer accepts: records above RECORD_BYTES_MAX, and malformed reserved
 * keys. They are not corruption, and a store that has them still opens.
 */
#ifndef CTL_DATA_CHECK_KEYS_H
#define CTL_DATA_CHECK_KEYS_H

#include "raftd/datadir/storage.h"

/* Prints one line for each such key in the store or its log, which must both be intact. The open store stays as it is. */
void check_keys(const struct storage *s, const struct storage_findings *log);

#endif
