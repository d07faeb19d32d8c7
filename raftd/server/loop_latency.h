/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the longest iteration of the event loop, which delays every request. Logs it once a minute, as a warning above 100 ms. */
#ifndef RAFTD_SERVER_LOOP_LATENCY_H
#define RAFTD_SERVER_LOOP_LATENCY_H

#include "net/event/loop.h"

struct loop_latency {
    struct loop *loop;
    struct loop_timer timer;
    int64_t longest_ns; /* since loop_latency_start, as of the last sample */
};

/* Starts measuring, and ignores earlier iterations. The caller sets loop. */
void loop_latency_start(struct loop_latency *l);
/* Stops measuring, and updates longest_ns a last time. */
void loop_latency_stop(struct loop_latency *l);

#endif
