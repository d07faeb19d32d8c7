/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The unread events of one reader of a .watch file, as lines "REVISION put PATH" or "REVISION delete PATH", in order and each once.
 * The buffer is bounded, however long the reader stalls: of events that do not fit it records only the last revision, and catches up
 * from the store's history later. Pure.
 *
 * The position is a completely delivered revision plus a count of events of the next one, because a revision may have millions.
 *
 * A line becomes readable only after the kernel's cache has been invalidated for it. A process that opens the file after reading the
 * line therefore gets that revision or a newer one.
 */
#ifndef FSD_VIEWS_WATCH_BUFFER_H
#define FSD_VIEWS_WATCH_BUFFER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

#define WATCH_BUFFER_BYTES_MAX (16u << 10) /* of buffered lines */
#define WATCH_BUFFER_REVISION_BYTES_MAX                                                                                                    \
    (4u << 20) /* limit when catching up inside one revision, where each restart must skip all earlier events */

struct watch_buffer {
    struct buf lines;
    size_t readable;      /* bytes that may be read */
    size_t invalidating;  /* readable bytes plus those whose invalidation is in progress */
    int64_t rev;          /* all events up to this revision are in `lines` or were read */
    uint64_t event_count; /* number of such events of rev + 1 */
    uint64_t skip_count;  /* how many of those will arrive again and must be skipped */
    int64_t missed_rev;   /* newest event that did not fit or may have been lost; 0: none */
};

/* Escapes a path for a line. Backslashes, control characters and outer spaces become \0 and three octal digits, for printf %b. */
void watch_buffer_escape(struct slice path, struct buf *out);

/* Adds a live event. */
void watch_buffer_add(struct watch_buffer *n, int64_t rev, bool is_delete, struct slice escaped_path);
/* Notes that there are no further live events up to rev. */
void watch_buffer_progress(struct watch_buffer *n, int64_t rev);
/* Notes that events up to rev may have been lost. */
void watch_buffer_mark_missed(struct watch_buffer *n, int64_t rev);
/* Notes that the live watch restarts after n->rev. */
void watch_buffer_restart(struct watch_buffer *n);

/* Returns whether to read the missed events from history now, starting after n->rev. */
bool watch_buffer_needs_history(const struct watch_buffer *n);
void watch_buffer_begin_history(struct watch_buffer *n);
/* Adds an event from history. Returns false to stop, because the buffer is full or has caught up. */
bool watch_buffer_add_history(struct watch_buffer *n, int64_t rev, bool is_delete, struct slice escaped_path);
/* Notes that history has been read up to rev. Returns false if the buffer has caught up. */
bool watch_buffer_history_progress(struct watch_buffer *n, int64_t rev);

/* Makes the lines readable whose invalidation has finished. Returns true if newer lines need another invalidation. */
bool watch_buffer_advance(struct watch_buffer *n);

/* Returns the data for a read of `size` bytes: whole lines if at least one fits. Empty: nothing is readable yet. */
struct slice watch_buffer_peek(const struct watch_buffer *n, size_t size);
void watch_buffer_consume(struct watch_buffer *n, size_t len);

#endif
