/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The write that is being let in, decoded once: to judge its client's rights, to check it, and, if it is kept until then, to apply it on this
 * member. Keys and values are not copied: they point into the message.
 */
#ifndef RAFTD_API_CORE_DECODED_H
#define RAFTD_API_CORE_DECODED_H

#include "proto/arena.h"
#include "raftd/node/commands/command.h"

/* Zeroed: there is none. */
struct decoded {
    struct proposal proposal;
    struct arena arena;
};

/* The message as a command of that kind; decoded unless d has it already. Its request is NULL if it is malformed. Valid until decoded_fini or another message. */
const struct proposal *decoded_get(struct decoded *d, enum command_kind kind, struct slice message);
/* Is it no larger than its message, about? Then to keep it costs no more memory than a copy would. */
bool decoded_is_small(const struct decoded *d);
/* Before the message goes. */
void decoded_fini(struct decoded *d);

#endif
