/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the past events of keys, using a watch that starts at an old revision. The calls block. */
#ifndef CTL_CLIENT_HISTORY_H
#define CTL_CLIENT_HISTORY_H

#include "common/progress.h"
#include "ctl/client/client.h"
#include "proto/kv.pb-c.h"

/* Progress over several queries. They are read in turn, and each covers all revisions. */
struct history_progress {
    struct progress line;
    unsigned part, parts; /* part counts from 0 */
};

struct history_query {
    struct slice from, end;      /* an empty end selects a single key */
    int64_t first_rev, last_rev; /* inclusive */
    bool is_exact;               /* fail if first_rev is compacted; otherwise start at the oldest available revision */
    bool needs_values;           /* otherwise raftd sends only their sizes */
    void (*event_fn)(void *arg, const Mvccpb__Event *e); /* called in revision order; e is valid only during the call */
    void *arg;
    struct history_progress *progress; /* NULL: show no progress */
};

enum status history_read(const struct history_query *h, struct client *c, struct error *ret_error) MUST_CHECK;
/* Reads a few queries in the same round trip, and returns the first failure in the list. The events of different queries interleave. */
enum status history_read_together(const struct history_query *list, size_t count, struct client *c, struct error *ret_error) MUST_CHECK;
/* Gets the oldest revision that can be read. compacted_rev must be older than that, and the user must be allowed to read `key`. */
enum status history_find_oldest(struct client *c, struct slice key, int64_t compacted_rev, int64_t *ret_rev,
                                struct error *ret_error) MUST_CHECK;

#endif
