/* SPDX-License-Identifier: Apache-2.0 */
/* Comparison functions for qsort and bsearch. Each also serves for a struct whose first member has its type. */
#ifndef COMMON_ORDER_H
#define COMMON_ORDER_H

#include <stdint.h>
#include <string.h>

#include "common/slice.h"

static inline int order_slices(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

static inline int order_texts(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

static inline int order_int64s(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

#endif
