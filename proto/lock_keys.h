/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Recognizes the keys and values that raftfs stores for file locks (fskeys/wait_queue.h has the format), so that raftd can tell a shared
 * lock from any other write. Both functions accept only what every raftfs release reads in the same way. Pure.
 */
#ifndef PROTO_LOCK_KEYS_H
#define PROTO_LOCK_KEYS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/slice.h"

#define LOCK_NUMBER_DIGITS 16u                   /* hexadecimal */
#define LOCK_NAME_BYTES (3 * LOCK_NUMBER_DIGITS) /* the end of a key: session, owner and serial number */
#define LOCK_VALUE_HELD "held "

/* Returns whether this is the key of a lock, and the ID of the lease that it names as its session. */
bool lock_key_parse(struct slice key, int64_t *ret_session);
/* Returns whether the value locks shared byte ranges only. A mount treats any malformed value as an exclusive lock. */
bool lock_value_is_shared(struct slice value);

#endif
