/* SPDX-License-Identifier: Apache-2.0 */
/* Arithmetic on sizes and counters. Unlike MIN and MAX, these functions evaluate each argument once. */
#ifndef COMMON_U64_H
#define COMMON_U64_H

#include <stdint.h>

static inline uint64_t u64_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t u64_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* Returns a - b, or 0 if b is larger. */
static inline uint64_t u64_minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

#endif
