/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Memory that is there or the process is not: a failed allocation aborts. A size that comes from outside
 * is checked against limits.h before it gets here.
 */
#ifndef COMMON_MEM_H
#define COMMON_MEM_H

#include <stddef.h>
#include <stdint.h>

#define CACHE_LINE_BYTES 64u

/* All return memory of the given size, never NULL; mem_free is free(3). mem_zero is zero-filled. */
void *mem_alloc(size_t size) __attribute__((malloc, returns_nonnull));
void *mem_zero(size_t size) __attribute__((malloc, returns_nonnull));
/* The same, from the beginning of a line of the processor's cache on: for what is looked at millions of times a second. */
void *mem_zero_line(size_t size) __attribute__((malloc, returns_nonnull));
void *mem_resize(void *old, size_t size) __attribute__((returns_nonnull));
void *mem_copy(const void *data, size_t size) __attribute__((malloc, returns_nonnull));
char *mem_text(const char *text) __attribute__((malloc, returns_nonnull));

/* Make room for `need` elements of `size` bytes in an array of *cap, doubling; returns the array. */
void *mem_grow(void *array, size_t *cap, size_t need, size_t size) __attribute__((returns_nonnull));

/* What is there is needed soon: the processor fetches that line of its cache meanwhile. Any address is fine. */
static inline void mem_expect_line(const void *data)
{
    __builtin_prefetch(data);
    __asm__ volatile(""); /* else gcc finds that a function which only prefetches has no effect, and drops the calls of it */
}

/* Likewise, all of these bytes. */
static inline void mem_expect(const void *data, size_t len)
{
    for (size_t at = 0; at < len; at += CACHE_LINE_BYTES)
        mem_expect_line((const void *)((uintptr_t)data + at));
}

#endif
