/* SPDX-License-Identifier: Apache-2.0 */
/* Paces a command that polls the hosts, and shows its progress. Unlike a watch, a poll needs no recovery after a failover or a compaction. */
#ifndef CTL_ROLLOUT_POLL_H
#define CTL_ROLLOUT_POLL_H

#include "ctl/client/client.h"

/* Pauses after a poll that began at start_ns: for min_ns, and longer if the poll was slow, which bounds the load of a large fleet. */
void poll_pause(struct client *c, int64_t start_ns, int64_t min_ns);
/* Returns whether a later poll may succeed. */
bool poll_can_retry(enum status st);

/* A line on standard error. Initialize with zeros. */
struct status_line {
    struct buf shown;
    int columns; /* of the line on a terminal */
};

/* A terminal gets one line that is rewritten. A log gets a new line whenever `text` changes; a change of `detail` alone gives none. */
void status_line_show(struct status_line *l, const char *text, const char *detail);
/* Erases the line from a terminal. It can be shown again. */
void status_line_end(struct status_line *l);

#endif
