/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/segment/segment_set.h"

#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/mem.h"

/* Each open segment holds a file descriptor. Segments may use half of those that are not for clients, or an eighth of a low limit. */
void segment_set_init(struct segment_set *set)
{
    struct rlimit limit;

    _Static_assert(FILES_OWN / 2 <= SEGMENTS_OPEN_MAX, "the ring of open segments is too small");
    *set = (struct segment_set){.open_max = FILES_OWN / 2};
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur / 8 < set->open_max)
        set->open_max = limit.rlim_cur / 8 + 1;
}

void segment_set_fini(struct segment_set *set)
{
    for (size_t i = 0; i < set->count; i++)
        segment_close(set->list[i]);
    free(set->list);
}

static void note_open(struct segment_set *set, struct segment *seg)
{
    struct segment **slot = &set->open[set->open_next];

    if (*slot && *slot != seg)
        segment_rest(*slot);
    *slot = seg;
    set->open_next = (set->open_next + 1) % set->open_max;
}

void segment_set_insert(struct segment_set *set, size_t at, struct segment *seg)
{
    set->list = mem_grow(set->list, &set->cap, set->count + 1, sizeof(struct segment *));
    memmove(set->list + at + 1, set->list + at, (set->count++ - at) * sizeof(struct segment *));
    set->list[at] = seg;
    note_open(set, seg);
}

void segment_set_remove(struct segment_set *set, size_t at)
{
    for (size_t i = 0; i < set->open_max; i++)
        if (set->open[i] == set->list[at])
            set->open[i] = NULL;
    memmove(set->list + at, set->list + at + 1, (--set->count - at) * sizeof(struct segment *));
}

struct segment *segment_set_find(const struct segment_set *set, int64_t main)
{
    size_t low = 0, high = set->count;

    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (segment_meta(set->list[mid])->next_rev <= main)
            low = mid + 1;
        else
            high = mid;
    }
    return low < set->count ? set->list[low] : NULL;
}

enum status segment_set_open_file(struct segment_set *set, struct segment *seg)
{
    enum status st;

    if (!segment_rests(seg))
        return ST_OK;
    st = segment_wake(seg);
    /* If the process or the system is out of file descriptors, close the other segments one by one. */
    for (size_t i = 0; st == ST_BUSY && i < set->open_max; i++) {
        if (!set->open[i])
            continue;
        segment_rest(set->open[i]);
        set->open[i] = NULL;
        st = segment_wake(seg);
    }
    if (st == ST_OK)
        note_open(set, seg);
    return st;
}
