/* SPDX-License-Identifier: Apache-2.0 */
/* How far something is that takes a while: one line on a terminal, from the third second on. Where nobody looks there is none. */
#ifndef CTL_CLIENT_PROGRESS_H
#define CTL_CLIENT_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

#define PROGRESS_AFTER_NS 2000000000ll
#define PROGRESS_EVERY_NS 500000000ll

/* A zeroed one has not begun. */
struct progress {
    bool in_percent; /* of whatever is counted; else that is bytes */
    int64_t begun_ns, told_ns;
    unsigned columns; /* of the line that is shown; 0: none is */
};

/* At a time: the line that is to be shown now, in place of the last one; or nothing. whole: 0 where nobody knows how many bytes will come. */
void progress_append(struct progress *p, int64_t now_ns, const char *what, uint64_t done, uint64_t whole, struct buf *out);

/* what: a few words and no path, for a line that wraps cannot be taken away. */
void progress_tell(struct progress *p, const char *what, uint64_t done, uint64_t whole);
/* Takes the line away; the next one begins anew. */
void progress_end(struct progress *p);

#endif
