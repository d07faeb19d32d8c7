/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/index/history_size.h"

#include <string.h>
#include <sys/param.h>

#define FILL_PARTS 64u  /* a bucket takes more revisions until it has this fraction of the total */
#define MERGE_PARTS 16u /* two buckets are merged if they have at most this fraction, which most pairs do */
#define SIZE_CLASS_MAX 127u

static void merge_small_buckets(struct history_size *h)
{
    unsigned count = 1;

    for (unsigned i = 1; i < h->count; i++) {
        struct history_bucket *last = &h->buckets[count - 1], next = h->buckets[i];
        if (last->bytes + next.bytes <= h->bytes / MERGE_PARTS)
            *last = (struct history_bucket){next.last_rev, last->bytes + next.bytes};
        else
            h->buckets[count++] = next;
    }
    h->count = count;
}

void history_size_add(struct history_size *h, mvcc_rev rev, uint64_t bytes)
{
    if (!bytes)
        return;
    if (h->count == HISTORY_BUCKETS)
        merge_small_buckets(h);
    if (!h->count || h->buckets[h->count - 1].bytes >= h->bytes / FILL_PARTS)
        h->buckets[h->count++].bytes = 0;
    h->buckets[h->count - 1].last_rev = rev;
    h->buckets[h->count - 1].bytes += bytes;
    h->bytes += bytes;
}

void history_size_compact(struct history_size *h, mvcc_rev rev)
{
    unsigned freed = 0;

    for (; freed < h->count && h->buckets[freed].last_rev <= rev; freed++)
        h->bytes -= h->buckets[freed].bytes;
    h->count -= freed;
    memmove(h->buckets, h->buckets + freed, h->count * sizeof *h->buckets);
}

/* A class is a floating-point number: its low 2 bits give a mantissa of 4 to 7, and the others the exponent. */
unsigned size_class_of(uint64_t bytes)
{
    unsigned exponent, size_class;

    if (bytes <= 5)
        return bytes != 0;
    exponent = 61 - (unsigned)__builtin_clzll(bytes - 1);
    size_class = 4 * exponent + (unsigned)((bytes - 1) >> exponent) - 3;
    return MIN(size_class, SIZE_CLASS_MAX);
}

uint64_t size_class_bytes(unsigned size_class)
{
    return size_class ? (uint64_t)(4 + size_class % 4) << size_class / 4 : 0;
}
