/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the past events of keys, using a watch that starts at an old revision. The calls block. */
#ifndef CTL_CLIENT_HISTORY_H
#define CTL_CLIENT_HISTORY_H

#include "ctl/client/client.h"
#include "proto/kv.pb-c.h"

struct history_progress;
struct history_query {
    struct slice from, end;      /* an empty end selects a single key */
    int64_t first_rev, last_rev; /* inclusive */
    bool is_exact;               /* fail if first_rev is compacted; otherwise start at the oldest available revision */
    void (*event_fn)(void *arg, const Mvccpb__Event *e); /* called in revision order; e is valid only during the call */
    void *arg;
    struct history_progress *progress; /* NULL: show no progress */
};

enum status history_read(const struct history_query *h, struct client *c, struct error *ret_error) MUST_CHECK;

/*
 * Selects the events of a path: of the file, and of the directory with everything below it, since the path may have been both. Events
 * of attribute keys (proto/attributes.h) go to attributes_fn. Progress is shown on a terminal.
 */
struct path_query {
    struct slice key; /* with or without a trailing '/' */
    int64_t first_rev, last_rev;
    bool is_exact;
    void (*file_fn)(void *arg, const Mvccpb__Event *e);
    void (*attributes_fn)(void *arg, const Mvccpb__Event *e);
    void *arg;
};
enum status history_read_path(const struct path_query *p, struct client *c, struct error *ret_error) MUST_CHECK;

#endif
