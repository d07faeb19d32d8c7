/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates the free disk space, and how much of it new writes may use. */
#ifndef RAFTD_NODE_CORE_FREE_SPACE_H
#define RAFTD_NODE_CORE_FREE_SPACE_H

#include <stdint.h>

#define SPACE_WRITE_COPIES 2u /* a write is stored in the log and in a segment */

struct node;

/* Returns the last measured free space minus what was written since. On a busy disk the measurement can be old. */
uint64_t space_free_bytes(const struct node *n);
/* Returns how many bytes of client writes may be in flight. The reserve can hold that many. */
uint64_t space_in_flight_max(const struct node *n);
/* Returns the part of that for this member's clients. Every disk gets the writes of all voters, so they divide it when space runs low. */
uint64_t space_in_flight_share(const struct node *n);

#endif
