/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks and bounds the age of plain reads.
 *
 * The mount polls the cluster's revision with a linearizable read. Once the watch has reached that revision, the mount is known to have
 * been current when the poll was sent. .status/age and -o max_staleness both count from then. A watch response alone proves nothing,
 * because a member that has fallen behind keeps responding.
 *
 * Beyond the bound, the caches are dropped and plain reads fail until the next confirmation. A mount that starts from its offline cache
 * counts from the time at which that cache was last current. Any other starts beyond the bound.
 */
#ifndef FSD_OFFLINE_STALENESS_H
#define FSD_OFFLINE_STALENESS_H

#include <stdbool.h>
#include <stdint.h>

#include "fsd/client/failures.h"
#include "net/grpc/grpc_client.h"
#include "net/event/loop.h"

struct poll_result {
    int64_t wall_ns, monotonic_ns; /* when the poll was sent */
    int64_t rev;
};

struct staleness {
    bool was_logged;           /* store_state.is_stale was reported in the log */
    int64_t cache_deadline_ns; /* the loaded offline cache is too old from then on; 0: there is none, or a poll has confirmed the mount */
    struct loop_timer timer;   /* fires at the bound */
    struct grpc_request *poll; /* in flight, or NULL */
    struct poll_result sent;   /* of that poll */
    int64_t seen_rev;          /* highest revision seen by then; a lower one means that the store was replaced or restored */
    struct poll_result known;  /* that the watch has yet to reach; wall_ns is 0 if there is none */
};

void staleness_start(struct fs *fs);
void staleness_stop(struct fs *fs);
/* Returns whether a read in this view must fail with ESTALE. */
bool staleness_rejects_read(const struct fs *fs, const struct view *view);
/* Explains that failure in .status/last_error. */
extern const struct failure_reason staleness_reason;

/* Polls the cluster's revision, and compares the watch with it. */
extern const struct subscriber staleness_subscriber;

#endif
