/* SPDX-License-Identifier: Apache-2.0 */
/* What has happened to keys: the events of a watch that begins in the past, up to now. */
#ifndef CTL_CLIENT_HISTORY_H
#define CTL_CLIENT_HISTORY_H

#include "ctl/client/client.h"
#include "proto/kv.pb-c.h"

struct history_progress;
struct history {
    struct slice from, end;      /* without an end: the one key */
    int64_t first_rev, last_rev; /* first_rev: a compacted one stands for the oldest that is left, unless is_exact */
    bool is_exact;
    void (*event_fn)(void *arg, const Mvccpb__Event *e); /* in the order of revisions; e is gone after */
    void *arg;
    struct history_progress *progress; /* NULL: it is not shown */
};

enum status history_read(const struct history *h, struct client *c, struct error *ret_error) MUST_CHECK;

/*
 * The same of all that a path stands for: a file, or a directory with everything below it, or first the one and then the other. Events of the keys
 * that keep attributes (proto/attributes.h) are told by themselves. On a terminal it is shown how far it is.
 */
struct path_history {
    struct slice key; /* with or without a '/' at its end */
    int64_t first_rev, last_rev;
    bool is_exact;
    void (*file_fn)(void *arg, const Mvccpb__Event *e);
    void (*attributes_fn)(void *arg, const Mvccpb__Event *e);
    void *arg;
};
enum status history_read_path(const struct path_history *p, struct client *c, struct error *ret_error) MUST_CHECK;

#endif
