/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks and bounds the age of plain reads.
 *
 * With -o max_staleness, each watch response proves that the mount is current (watch.h), because a member without a leader cancels
 * such a watch. If the watch is silent for longer than the bound, the caches are dropped and plain reads fail until it responds again.
 * A mount that starts from its offline cache counts from the time at which that cache was last current.
 *
 * Without the option, the watch continues on a partitioned member and proves nothing. The mount therefore polls the cluster's revision
 * with a linearizable read to compute .status/age.
 */
#ifndef FSD_OFFLINE_STALENESS_H
#define FSD_OFFLINE_STALENESS_H

#include <stdbool.h>
#include <stdint.h>

#include "fsd/client/failures.h"
#include "net/grpc/grpc_client.h"
#include "net/event/loop.h"

struct staleness {
    bool is_exceeded;
    bool was_logged;             /* is_exceeded was reported in the log */
    int64_t cache_deadline_ns;   /* the loaded offline cache is too old from then on; 0: there is none, or the watch has responded */
    struct loop_timer timer;     /* fires max_staleness after the last watch response */
    struct grpc_request *poll;   /* in flight, or NULL */
    int64_t poll_ns;             /* wall-clock time when it was sent */
    int64_t seen_rev;            /* highest revision seen by then; a lower one means that the store was replaced or restored */
    int64_t known_rev, known_ns; /* result of the last poll; known_ns is 0 if there is none or the watch has caught up with it */
};

void staleness_start(struct fs *fs);
void staleness_stop(struct fs *fs);
/* Returns whether a read in this view must fail with ESTALE. */
bool staleness_rejects_read(const struct fs *fs, const struct view *view);
/* Explains that failure in .status/last_error. */
extern const struct failure_reason staleness_reason;

/* Restarts the -o max_staleness timer on each watch response, and polls the cluster's revision. */
extern const struct subscriber staleness_subscriber;

#endif
