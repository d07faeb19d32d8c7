/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The timing of repeated attempts. A command that blocks uses struct retry, and an event loop uses struct backoff. The caller decides
 * which results deserve another attempt; methods.h has the rules for requests.
 */
#ifndef CTL_CLIENT_RETRY_H
#define CTL_CLIENT_RETRY_H

#include "net/event/loop.h"

/*
 * Blocks for pause_ns. A loop runs meanwhile, so its timers fire, and the timeout of the next request starts from the current time.
 * If `loop` is NULL, a signal that has a handler ends the pause.
 */
void retry_pause(struct loop *loop, int64_t pause_ns);

/* Attempts with a fixed pause, up to a time limit. */
struct retry {
    struct loop *loop; /* for retry_pause */
    int64_t pause_ns, limit_ns;
    int64_t start_ns;
};

struct retry retry_begin(struct loop *loop, int64_t pause_ns, int64_t limit_ns);
/* Starts the time limit again. */
void retry_note_progress(struct retry *r);
int64_t retry_elapsed_ns(const struct retry *r);
/* Returns false at once if the limit has passed. Otherwise it pauses, and the caller makes another attempt. */
bool retry_wait(const struct retry *r);

/* An action whose delay doubles with each attempt. Set delay_ns to 0 after a success. The functions read no clock. */
struct backoff {
    int64_t delay_ns, due_ns;
};

/* min_ns wins if it exceeds max_ns. */
void backoff_double(struct backoff *b, int64_t min_ns, int64_t max_ns);
/* Sets due_ns to a random time in the second half of the delay, so that the machines of a cluster do not act together. */
void backoff_spread(struct backoff *b, int64_t now_ns, uint64_t random);

#endif
