/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the transport knows about the link to one member. Bulk data is entries and snapshot chunks. The state affects only timers and
 * flow control, never safety. All zeros describe a link that may lose any message and has no queue.
 */
#ifndef RAFT_LINK_H
#define RAFT_LINK_H

#include <stdbool.h>
#include <stddef.h>

/* A leader adds no entries to a send queue of this size. They wait in its log, where they cost no second copy. */
#define RAFT_LINK_UNSENT_BYTES_MAX (2u * 1024u * 1024u)
/* A transfer may stall for so many election timeouts: TCP backs off for seconds on a congested line. */
#define RAFT_LINK_STALL_ELECTIONS 5u

struct raft_link {
    size_t unsent_bytes;
    bool is_reliable;  /* bulk data arrives in order, or the transport reports the member as unreachable */
    bool is_sending;   /* bulk data is on its way to the member */
    bool is_slow;      /* some of it has been for several ticks */
    bool is_advancing; /* the link is slow, and the member has confirmed more bytes in the last tick */
    bool is_blocked;   /* bulk data has not moved for so long that the connection is about to be replaced */
    bool is_receiving; /* bulk data from the member is arriving slowly, and more came in the last tick */
};

#endif
