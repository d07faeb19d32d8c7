/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fetches the values that raftd has left out of watch events, for the files that are open or cached. The watch waits meanwhile, so the
 * subscribers get those events complete and in order.
 *
 * A fetch is a watch on one key, which ends with its first response. Unlike a Range, it returns an append as a delta. If it fails, as after
 * a compaction, a Range follows. If that lacks the revision too, the event stays without its value, and the next open reads the file.
 * A response that lacks many values, such as that of a publication, gets them in batches instead (value_batches.h).
 * The watch waits in the same way for the file IDs that events lack (file_ids.h).
 */
#ifndef FSD_CLIENT_LARGE_VALUES_H
#define FSD_CLIENT_LARGE_VALUES_H

#include "fsd/client/file_ids.h"
#include "fsd/client/value_batches.h"

#define LARGE_VALUE_FETCHES_MAX 32u       /* at a time */
#define LARGE_VALUE_BYTES_MAX (32u << 20) /* fetched for one watch response; its further events stay without their values */

struct large_values {
    struct fs *fs;
    struct loop_task *on_fetched; /* is queued when the last running fetch ends */
    unsigned running;
    size_t bytes;
    LIST_HEAD(, value_fetch) fetches;
    struct value_batches batches;
    struct file_ids ids;
};

void large_values_init(struct large_values *v, struct fs *fs, struct loop_task *on_fetched);
bool large_values_is_fetching(const struct large_values *v);
/* Puts the needed values into r's events, where they are valid until the next release. Returns false if some must be fetched first. */
bool large_values_complete(struct large_values *v, Etcdserverpb__WatchResponse *r);
/* Starts the fetches for a later response, so that they share a round trip with the running ones. Returns false at the limits. */
bool large_values_prefetch(struct large_values *v, struct slice message);
/* Ends the running fetches of a revision that this mount has written. Its event can arrive before its response. */
void large_values_skip(struct large_values *v, int64_t rev);
/* Frees or cancels the fetches that have nothing after rev. */
void large_values_release(struct large_values *v, int64_t rev);
/* Cancels all fetches for a new watch. The batches that have arrived stay, because that watch repeats their events. */
void large_values_restart(struct large_values *v);

#endif
