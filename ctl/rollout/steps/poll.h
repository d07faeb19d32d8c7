/* SPDX-License-Identifier: Apache-2.0 */
/* Paces a command that polls the hosts, and shows its progress. Unlike a watch, a poll needs no recovery after a failover or a compaction. */
#ifndef CTL_ROLLOUT_STEPS_POLL_H
#define CTL_ROLLOUT_STEPS_POLL_H

#include "ctl/client/client.h"

struct poll_round {
    int64_t start_ns; /* of this poll, by the client's loop */
    int64_t pause_ns; /* the least pause after it, which the function may change. A slow poll gets a longer one, to bound the load */
    bool is_done;     /* set by the function */
};

typedef enum status (*poll_fn)(void *arg, struct poll_round *p, struct error *ret_error);

/* Calls the function until it is done. Fails if that fails for good, or has kept failing for patience_ns while the store is unavailable. */
enum status poll_until(struct client *c, int64_t patience_ns, poll_fn fn, void *arg, struct error *ret_error) MUST_CHECK;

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
