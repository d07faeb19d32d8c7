/* SPDX-License-Identifier: Apache-2.0 */
/* Every record of a store, read from its files while nobody has it open. Changes nothing. */
#ifndef MVCC_SEGMENT_INSPECT_H
#define MVCC_SEGMENT_INSPECT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/error.h"

struct mvcc_inspector {
    /* What cannot be read, the first of each file. is_harmless: a start does without it. */
    void (*found_fn)(void *arg, bool is_harmless, const char *what);
    void (*read_fn)(void *arg, uint64_t done, uint64_t whole); /* so many bytes */
    void *arg;
};

/* ST_IO: the directory cannot be listed. That segments belong together is for mvcc_open to say. */
enum status mvcc_inspect(const char *dir, const struct mvcc_inspector *inspector, struct error *ret_error) MUST_CHECK;

#endif
