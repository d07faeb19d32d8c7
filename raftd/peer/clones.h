/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Distinguishes two processes that run as one member. Each process has a random tag, which its greetings carry as their last URL. Older
 * releases send none, and skip it as invalid. The original is the process that responds at the member's peer URL.
 */
#ifndef RAFTD_PEER_CLONES_H
#define RAFTD_PEER_CLONES_H

#include "raftd/peer/exchange.h"

/* Draws this process's tag. */
void clones_init(struct peers *p);
/* Does nothing if the greeting has no URL, or no space for another. */
void clones_add_tag(const struct peers *p, struct greeting *g);
/* Returns the sender's tag, which fits into PROCESS_TAG_BYTES, or "". */
const char *clones_tag_of(const struct greeting *g);
/* Returns the connected peer that has the greeting's member ID and another tag, or NULL. */
struct peer *clones_find_original(struct peers *p, const struct greeting *g);
/* Records that `guest` is refused for the process at `url`, and appends the reason for the logs of both sides. */
void clones_record(struct peer *original, const struct url *url, const struct guest *guest, struct buf *why);

#endif
