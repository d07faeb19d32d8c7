/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes from a watch reader's lines (watch_buffer.h) those about names that its user may not see. The user needs the right to enter every
 * directory on the path, and also to list those that the reader follows with %events.
 *
 * The modes of the event's own revision count. For an event from before the open, the last modes of the same directories count as well.
 * Lines wait, in order, while the modes are read from the store. The readers of a mount share the results, and at most
 * WATCH_FILTER_QUERIES_MAX of them have a request in flight.
 */
#ifndef FSD_VIEWS_WATCH_FILTER_H
#define FSD_VIEWS_WATCH_FILTER_H

#include "fsd/fs.h"
#include "fsd/views/watch_buffer.h"

#define WATCH_FILTER_QUERIES_MAX 4u

struct watch_filter;

/* What the filters of one mount share. */
struct watch_filters {
    TAILQ_HEAD(, watch_filter) waiting; /* for their turn to query the store */
    unsigned queries;
    struct loop *loop;
    struct loop_timer timer;
};

void watch_filters_init(struct watch_filters *all, struct loop *loop);
void watch_filters_fini(struct watch_filters *all);

struct watch_filter_conf {
    struct watch_filters *all;
    struct watch_buffer *input;  /* the filter consumes its readable lines */
    size_t listed_from;          /* the prefix length of the directory that is followed; SIZE_MAX: one file is */
    void (*on_ready)(void *arg); /* watch_filter_run() can make progress */
    void *arg;
};

/* Makes a filter for the caller of an open. */
struct watch_filter *watch_filter_new(fuse_req_t req, const struct watch_filter_conf *conf);
/* NULL is fine. */
void watch_filter_free(struct watch_filter *w);

/* To be called for each line that is added to the input. directory: the prefix of the directory that holds the name. */
void watch_filter_note(struct watch_filter *w, int64_t rev, bool is_delete, struct slice directory);
/*
 * Moves the lines that may be read to the output, up to WATCH_BUFFER_BYTES_MAX. Returns 0, or an errno if a line can never be checked: then
 * that line and all later ones are dropped.
 */
int watch_filter_run(struct watch_filter *w);
struct watch_buffer *watch_filter_output(struct watch_filter *w);

#endif
