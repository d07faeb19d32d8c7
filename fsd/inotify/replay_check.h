/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads from the store what the key index does not have: whether a directory has appeared or vanished, if the index is incomplete; and whether a
 * rename has changed a file's content, if a digest is missing and no mount has made it.
 */
#ifndef FSD_INOTIFY_REPLAY_CHECK_H
#define FSD_INOTIFY_REPLAY_CHECK_H

#include "fsd/inotify/replay_queue.h"

/* Sends the request for a replay that needs_check. */
struct grpc_request *replay_check_start(struct fs *fs, const struct replay *r, grpc_done_fn done, void *arg);
/* Returns whether to run the replay. After a failed request, that is so unless it is a removal. */
bool replay_check_confirms(const struct replay *r, enum status st, struct slice response);

#endif
