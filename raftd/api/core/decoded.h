/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Caches the decoded form of the write being handled. Authorization, validation and, if the request stays decoded, applying it on this
 * member all share one decoding. Keys and values point into the message.
 */
#ifndef RAFTD_API_CORE_DECODED_H
#define RAFTD_API_CORE_DECODED_H

#include "proto/arena.h"
#include "raftd/state/commands/command.h"

/* Zeroed: empty. */
struct decoded {
    struct proposal proposal;
    struct arena arena;
};

/*
 * Decodes the message as a command, unless it is cached. The result's request is NULL if the message is malformed. The result is valid
 * until decoded_fini or a call with another message.
 */
const struct proposal *decoded_get(struct decoded *d, enum command_kind kind, struct slice message);
/* Returns whether the decoded form is about as small as the message, so that keeping it costs no more than a copy. */
bool decoded_is_small(const struct decoded *d);
/* Empties the cache. Call it before the message is freed. */
void decoded_fini(struct decoded *d);

#endif
