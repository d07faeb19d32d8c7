/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A nameless file that holds parts of a memtable in place of memory. A part is written once and then mapped, so the kernel can evict its
 * pages. The file is never synced: the log makes its content durable, and a crash frees its space.
 *
 * A zeroed struct is an empty file. Parts are released in the reverse order of their reservation.
 */
#ifndef MVCC_RECORD_SPILL_FILE_H
#define MVCC_RECORD_SPILL_FILE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

struct spill_file {
    bool is_open;
    int fd;
    uint64_t end; /* of the last reserved part */
};

/* Returns the offset of a new part of up to `size` bytes. Does no I/O. */
uint64_t spill_file_reserve(struct spill_file *f, size_t size);
/* Writes a reserved part and maps it. The first call creates the file in `dir`. Returns 0 or an errno. */
int spill_file_store(struct spill_file *f, const char *dir, uint64_t offset, struct slice bytes, uint8_t **ret_map);
/* Frees the last reserved part. `map` is NULL if the part was never stored. */
void spill_file_release(struct spill_file *f, uint64_t offset, uint8_t *map, size_t len);

#endif
