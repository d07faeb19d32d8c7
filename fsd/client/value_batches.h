/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the values of many watch events with few requests (large_values.h). A batch is a transaction that reads each key at its event's
 * revision, or at the newest one after a compaction. It is repeated while the store is unavailable, so the old values stay cached.
 */
#ifndef FSD_CLIENT_VALUE_BATCHES_H
#define FSD_CLIENT_VALUE_BATCHES_H

#include "fsd/fs.h"

struct value_batches {
    struct fs *fs;
    struct loop_task *on_fetched; /* is queued when the last batch ends */
    unsigned unfinished;          /* batches that wait or run */
    size_t bytes;                 /* of all values that were added and not released */
    struct batched_value *values; /* by revision and key */
    TAILQ_HEAD(value_batch_list, value_batch) all;
    struct loop_timer send;
};

void value_batches_init(struct value_batches *v, struct fs *fs, struct loop_task *on_fetched);
/* Schedules the read of an event's value. The event must not have been added yet. */
void value_batches_add(struct value_batches *v, const Mvccpb__KeyValue *kv);
/* Returns whether the event was added. Puts its value into kv if that has arrived; it is valid until its release. */
bool value_batches_fill(const struct value_batches *v, Mvccpb__KeyValue *kv);
/* Frees or cancels the batches that have nothing after rev. */
void value_batches_release(struct value_batches *v, int64_t rev);
/* Frees or cancels the batches that have no values. */
void value_batches_cancel(struct value_batches *v);

#endif
