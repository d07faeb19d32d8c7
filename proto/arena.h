/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Memory for one decoded message: everything protobuf-c allocates while unpacking comes from one block that is reused,
 * and goes with arena_reset. The bytes of a message that was unpacked are copies inside it.
 *
 *     struct etcd_request *m = unpack(arena_allocator(&a), len, data);  ...use it...  arena_reset(&a);
 */
#ifndef PROTO_ARENA_H
#define PROTO_ARENA_H

#include <protobuf-c/protobuf-c.h>
#include <stddef.h>
#include <stdint.h>

#include "common/slice.h"

struct arena_block;

struct arena {
    ProtobufCAllocator allocator;
    struct arena_block *blocks; /* newest first */
    size_t used;                /* in the newest */
    size_t block_bytes;         /* of the next one, at least */
};

void arena_init(struct arena *a);
/* One of many: its first block has so many bytes, and later ones grow to the usual size. */
void arena_init_small(struct arena *a, size_t bytes);
void arena_fini(struct arena *a);
/* All that is in `from` stays where it is, and is another's now. */
void arena_take(struct arena *a, struct arena *from);
/* Forget everything; keeps one block, no larger than ARENA_KEEP_BYTES. */
void arena_reset(struct arena *a);
void *arena_alloc(struct arena *a, size_t size);
struct slice arena_copy(struct arena *a, struct slice s);
/* That are taken. */
size_t arena_bytes(const struct arena *a);

#endif
