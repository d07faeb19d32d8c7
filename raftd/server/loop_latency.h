/* SPDX-License-Identifier: Apache-2.0 */
/* How long the loop's turns take, in which everybody waits: the longest of each minute is told, and the longest of all at the end. */
#ifndef RAFTD_SERVER_LOOP_LATENCY_H
#define RAFTD_SERVER_LOOP_LATENCY_H

#include "net/loop.h"

struct turns {
    struct loop *loop;
    struct loop_timer timer;
    int64_t longest_ns; /* of those that were looked at */
};

/* From now on; what took long before is forgotten. The loop is set. */
void turns_start(struct turns *t);
/* Looks at the last ones, too. */
void turns_stop(struct turns *t);

#endif
