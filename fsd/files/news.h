/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What one reader of events has yet to read, as lines: REVISION put PATH, or REVISION delete PATH. In order, each once. As many as fit are kept;
 * of the others only their last revision, as the store can tell them again. So it costs no more, however long its reader does not read.
 *
 * How far it has come is a revision, all of which was told, and a number of events of the next one: a revision may have millions.
 *
 * A line may be read once the kernel has heard of what it tells: then whoever opens the file after it gets that revision, or a newer one.
 *
 * Pure.
 */
#ifndef FSD_FILES_NEWS_H
#define FSD_FILES_NEWS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

#define WATCH_BUFFER_BYTES_MAX (16u << 10) /* of lines */
#define WATCH_BUFFER_REVISION_BYTES_MAX                                                                                                                \
    (4u << 20) /* once the store tells the rest of a revision again: finding the place in it costs all that stands before */

struct news {
    struct buf lines;
    size_t readable;    /* bytes of them */
    size_t told;        /* bytes of which the kernel is being told, with those that are readable */
    int64_t rev;        /* all up to it stands in lines, or was read */
    uint64_t part;      /* likewise so many events of rev + 1 */
    uint64_t again;     /* of these, those that are about to be told once more */
    int64_t missed_rev; /* the newest event that did not fit, or may not have been heard; 0: there is none */
};

/* A path as it stands in lines: backslashes, control characters, and blanks at its ends are \0 and three octal digits, for printf %b. */
void watch_buffer_escape(struct slice path, struct buf *out);

/* It happened just now. */
void watch_buffer_add(struct news *n, int64_t rev, bool gone, struct slice escaped_path);
/* Nothing else did, up to rev. */
void watch_buffer_progress(struct news *n, int64_t rev);
/* What happened up to rev was not heard, but for what is told already. */
void watch_buffer_mark_missed(struct news *n, int64_t rev);
/* What happened behind n->rev will be heard once more. */
void watch_buffer_restart(struct news *n);

/* Is it time to have the store tell what is missed, from n->rev on? */
bool watch_buffer_needs_history(const struct news *n);
void watch_buffer_begin_history(struct news *n);
/* The store tells it. False: no more than that, for it does not fit, or nothing is missed any more. */
bool watch_buffer_add_history(struct news *n, int64_t rev, bool gone, struct slice escaped_path);
/* The store has told all up to rev. False: nothing is missed any more. */
bool watch_buffer_history_progress(struct news *n, int64_t rev);

/* The kernel has heard of all that it was being told of, and is told of the rest. True: there is a rest. */
bool watch_buffer_advance(struct news *n);

/* What a read of so many bytes gets: whole lines, if one fits. Empty: nothing can be read yet. */
struct slice watch_buffer_peek(const struct news *n, size_t size);
void watch_buffer_consume(struct news *n, size_t len);

#endif
