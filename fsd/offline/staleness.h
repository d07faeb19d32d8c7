/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How old what plain reads give may be.
 *
 * -o max_staleness bounds it. The watch proves that it is not older (watch.h); when it has been silent for
 * longer, what is cached is dropped, and plain reads fail until it is heard again. A member without a leader ends such a watch by itself.
 *
 * Without a bound the watch goes on at a member that is cut off from the cluster, and proves nothing. So for .status/age the cluster itself is asked now and
 * then, which only a member answers that has all that was committed before.
 */
#ifndef FSD_OFFLINE_STALENESS_H
#define FSD_OFFLINE_STALENESS_H

#include <stdbool.h>
#include <stdint.h>

#include "fsd/client/subscriber.h"
#include "net/grpc/grpc_client.h"
#include "net/event/loop.h"

struct staleness {
    bool is_over;
    struct loop_timer timer;       /* that much after the watch was heard */
    struct grpc_request *question; /* to the cluster; or NULL */
    int64_t asked_ns;              /* wall clock */
    int64_t seen_rev;              /* by then: a cluster that has less is another one, or was put back */
    int64_t known_rev, known_ns;   /* what the cluster had then, at least; 0: it has not answered, or it is noted in store_state.fresh_ns */
};

void staleness_start(struct fs *fs);
void staleness_stop(struct fs *fs);
/* Is a read in this view to be refused with ESTALE? */
bool staleness_rejects_read(const struct fs *fs, const struct view *view);

/* Restarts the -o max_staleness timer on each watch response, and polls the cluster's revision. */
extern const struct subscriber staleness_subscriber;

#endif
