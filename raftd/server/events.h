/* SPDX-License-Identifier: Apache-2.0 */
/* What a node tells of itself (raftd/node/event.h) as lines of the log. Scripts of operators match on their words and fields. */
#ifndef RAFTD_SERVER_EVENTS_H
#define RAFTD_SERVER_EVENTS_H

#include <stddef.h>

#include "common/log.h"
#include "raftd/node/event.h"

/* The line without what the log puts before it, cut off where there is no room. data_dir: for what is said of its disk. */
enum log_level event_describe(const struct node_event *e, const char *data_dir, char *ret_text, size_t size);
void event_log(const struct node_event *e, const char *data_dir);

#endif
