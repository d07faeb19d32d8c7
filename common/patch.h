/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What has changed of some bytes: who knows them from before need not be told the others. It is one piece, which may change their length, and
 * perhaps more in front of that, which do not. Pure.
 */
#ifndef COMMON_PATCH_H
#define COMMON_PATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

/* `replaced` bytes from `offset` on give way to others. What was not there counts as zeros. */
struct patch {
    uint64_t offset, replaced;
    struct slice bytes;
    /*
     * The pieces in front of it, as requests, records and events have them: each is 4 offset, 4 length (little-endian), and the bytes that take the
     * place of as many. They ascend and do not overlap.
     */
    struct slice overwrites;
};

/* The shortest single piece that makes `to` out of `from`; its bytes are those of `to`. */
struct patch patch_between(struct slice from, struct slice to);
/*
 * Of a patch that patch_between has made of `from`, below 4 GiB: stretches that stay as they are, of 2 * gap bytes or more and some of half that,
 * are left out. Its overwrites are in `room` then.
 */
void patch_split(struct patch *p, struct slice from, size_t gap, struct buf *room);
/* Is it well-formed, of at most PATCH_PIECES_MAX pieces, and changes nothing but what is in so many bytes, or right behind them? */
bool patch_fits(const struct patch *p, uint64_t len);
/* Of what stands in the buffer from `start` on. Its bytes are not in there. */
void patch_apply(const struct patch *p, struct buf *value, size_t start);

#endif
