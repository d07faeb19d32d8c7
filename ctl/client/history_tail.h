/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the newest events of a range of keys, without its older history. The calls block.
 *
 * A watch only goes forward, so the search reads windows of revisions, the newest first. The first window is the recent past. For each
 * further one, the keys that existed before it show where their changes are. A small range that rarely changes thus costs two more round
 * trips than its whole history. Keys that were deleted before the first window give no such hint, so one window can have all their events.
 */
#ifndef CTL_CLIENT_HISTORY_TAIL_H
#define CTL_CLIENT_HISTORY_TAIL_H

#include "ctl/client/history.h"

/*
 * Works as history_read, but may leave out the revisions before the newest `count` events. The events are in order only within a window.
 * *ret_first_rev is the revision of the oldest of those events, or h->first_rev if there are fewer.
 */
enum status history_read_tail(const struct history_query *h, int64_t count, struct client *c, int64_t *ret_first_rev,
                              struct error *ret_error) MUST_CHECK;

#endif
