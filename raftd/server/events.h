/* SPDX-License-Identifier: Apache-2.0 */
/* The log lines for node events (raftd/node/event.h). Operators' scripts match on their event names and fields. */
#ifndef RAFTD_SERVER_EVENTS_H
#define RAFTD_SERVER_EVENTS_H

#include <stddef.h>

#include "common/log.h"
#include "raftd/node/event.h"

struct event_type {
    enum log_level level;
    const char *name; /* the stable event name */
};

/* Formats the message without the log's prefix, truncated to size. Disk space messages name data_dir. */
struct event_type event_describe(const struct node_event *e, const char *data_dir, char *ret_text, size_t size);
void event_log(const struct node_event *e, const char *data_dir);

#endif
