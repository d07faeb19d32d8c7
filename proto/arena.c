/* SPDX-License-Identifier: Apache-2.0 */
/* A bump allocator behind protobuf-c. */
#include "proto/arena.h"

#include <stdlib.h>

#include "common/mem.h"

#define ARENA_BLOCK_BYTES (16 * 1024)
#define ARENA_KEEP_BYTES (256 * 1024)

struct arena_block {
    struct arena_block *next;
    size_t size; /* of data */
    _Alignas(16) uint8_t data[];
};

static void *arena_alloc_fn(void *allocator_data, size_t size)
{
    return arena_alloc(allocator_data, size);
}

/* Nothing is given back one by one. */
static void arena_free_fn(void *allocator_data, void *pointer)
{
    (void)allocator_data;
    (void)pointer;
}

void arena_init(struct arena *a)
{
    arena_init_small(a, ARENA_BLOCK_BYTES);
}

static size_t block_bytes(size_t wanted)
{
    return wanted < ARENA_BLOCK_BYTES ? wanted : ARENA_BLOCK_BYTES;
}

void arena_init_small(struct arena *a, size_t bytes)
{
    *a = (struct arena){.allocator = {arena_alloc_fn, arena_free_fn, a}, .block_bytes = block_bytes(bytes)};
}

void arena_fini(struct arena *a)
{
    while (a->blocks) {
        struct arena_block *next = a->blocks->next;
        free(a->blocks);
        a->blocks = next;
    }
    a->used = 0;
}

void arena_take(struct arena *a, struct arena *from)
{
    arena_init(a);
    a->blocks = from->blocks;
    a->used = from->used;
    arena_init(from);
}

void arena_reset(struct arena *a)
{
    a->used = 0;
    while (a->blocks && (a->blocks->next || a->blocks->size > ARENA_KEEP_BYTES)) {
        struct arena_block *next = a->blocks->next;
        free(a->blocks);
        a->blocks = next;
    }
}

void *arena_alloc(struct arena *a, size_t size)
{
    size_t need = (size + 15) & ~(size_t)15;
    void *p;

    if (!a->blocks || a->blocks->size - a->used < need) {
        size_t room = need > a->block_bytes ? need : a->block_bytes;
        struct arena_block *b = mem_alloc(sizeof *b + room);
        b->next = a->blocks;
        b->size = room;
        a->blocks = b;
        a->block_bytes = block_bytes(2 * room);
        a->used = 0;
    }
    p = a->blocks->data + a->used;
    a->used += need;
    return p;
}

struct slice arena_copy(struct arena *a, struct slice s)
{
    return s.len ? slice_of(memcpy(arena_alloc(a, s.len), s.data, s.len), s.len) : slice_of(NULL, 0);
}

size_t arena_bytes(const struct arena *a)
{
    size_t sum = a->used;

    for (const struct arena_block *b = a->blocks ? a->blocks->next : NULL; b; b = b->next)
        sum += b->size;
    return sum;
}
