/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waiting for the watch or for the kernel's invalidations, without a fixed pause. The subscribers' on_caught_up ends such a wait. Each waiter
 * also keeps a timer, because the store may ignore a progress request.
 */
#ifndef FSD_CLIENT_CATCH_UP_H
#define FSD_CLIENT_CATCH_UP_H

#include "fsd/client/op.h"

/* Returns whether the notice has been delivered. If not, on_caught_up follows; it may be for an earlier notice, so call this again then. */
bool catch_up_has_invalidated(struct fs *fs, uint64_t notice);
/* Works like op_pause(), but ends the pause when the watch reaches rev. Call it after watch_has_heard() has returned false. */
bool catch_up_pause(struct op *op, int64_t rev, op_go_fn go);

extern const struct subscriber catch_up_subscriber;

#endif
