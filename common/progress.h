/* SPDX-License-Identifier: Apache-2.0 */
/* A progress line on standard error. It appears after 2 seconds, and only on a terminal. */
#ifndef COMMON_PROGRESS_H
#define COMMON_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

#define PROGRESS_AFTER_NS 2000000000ll
#define PROGRESS_EVERY_NS 500000000ll

/* Initialize with zeros. */
struct progress {
    bool is_hidden;  /* show nothing, even on a terminal */
    bool in_percent; /* show a percentage; otherwise the counts are bytes */
    int64_t start_ns, shown_ns;
    unsigned columns; /* width of the visible line; 0: none */
};

/* Appends the text that overwrites the visible line, or nothing if no update is due. `total` is 0 if the size is unknown. */
void progress_append(struct progress *p, int64_t now_ns, const char *what, uint64_t done, uint64_t total, struct buf *out);

/* Updates the line. Keep `what` short and free of paths, because a line that wraps cannot be erased. */
void progress_update(struct progress *p, const char *what, uint64_t done, uint64_t total);
/* Erases the line and resets the delay. */
void progress_end(struct progress *p);

#endif
