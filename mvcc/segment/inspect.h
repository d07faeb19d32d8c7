/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies every record of a store that is not open. Changes nothing. */
#ifndef MVCC_SEGMENT_INSPECT_H
#define MVCC_SEGMENT_INSPECT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"

struct mvcc_inspector {
    /* Reports the first problem of each file. is_harmless: the member can start in spite of it. */
    void (*found_fn)(void *arg, bool is_harmless, const char *what);
    void (*read_fn)(void *arg, uint64_t done, uint64_t whole); /* reports progress in bytes */
    void *arg;
};

/* Returns ST_IO if the directory cannot be listed. Does not check that the segments fit together; mvcc_open does. */
enum status mvcc_inspect(const char *dir, const struct mvcc_inspector *inspector, struct error *ret_error) MUST_CHECK;

#endif
