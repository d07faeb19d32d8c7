/* SPDX-License-Identifier: Apache-2.0 */
/* Binary search for the place of a key that may be absent. Pure. */
#ifndef CTL_CLIENT_SORTED_H
#define CTL_CLIENT_SORTED_H

#include "common/slice.h"

/* Returns the index of the first of `count` items whose key is not less than `key`. key_fn returns the key of the item at an index. */
static inline size_t sorted_lower_bound(const void *list, size_t count, struct slice (*key_fn)(const void *list, size_t at),
                                        struct slice key)
{
    size_t low = 0, high = count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(key_fn(list, middle), key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Works as sorted_lower_bound, but takes constant time if the result is `last` or the next index, as it is in a pass over similar keys. */
static inline size_t sorted_lower_bound_from(const void *list, size_t count, struct slice (*key_fn)(const void *list, size_t at),
                                             struct slice key, size_t last)
{
    int order = last < count ? slice_compare(key_fn(list, last), key) : 1;

    if (order < 0 && (last + 1 == count || slice_compare(key_fn(list, last + 1), key) >= 0))
        return last + 1;
    if (order >= 0 && last <= count && (!last || slice_compare(key_fn(list, last - 1), key) < 0))
        return last;
    return sorted_lower_bound(list, count, key_fn, key);
}

#endif
