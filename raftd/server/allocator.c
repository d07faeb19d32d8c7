/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/allocator.h"

#include <sys/prctl.h>
#include <sys/types.h>

#include "common/invariant.h"

#define LAZY_BYTES_MIN (1ull << 30) /* with less memory, freed pages go back at once */
#define DECAY_BYTES_PER_MS (4u << 20)
#define DECAY_MS_MAX 10000u /* jemalloc's default */
#define ALL_ARENAS "4096"   /* MALLCTL_ARENAS_ALL */

int mallctl(const char *name, void *old_value, size_t *old_size, void *value, size_t size) __attribute__((weak));

static bool read_value(const char *name, void *ret_value, size_t size)
{
    return mallctl && mallctl(name, ret_value, &size, NULL, 0) == 0;
}

/* jemalloc keeps freed pages for reuse. After a burst of large requests, they can take as much memory as the live data. */
void allocator_tune(uint64_t memory_bytes)
{
    uint64_t scaled_ms = memory_bytes < LAZY_BYTES_MIN ? 0 : memory_bytes / DECAY_BYTES_PER_MS;
    ssize_t decay_ms = (ssize_t)(scaled_ms < DECAY_MS_MAX ? scaled_ms : DECAY_MS_MAX);

    /* With transparent huge pages, one used byte can keep 2 MiB resident. If this fails, the guard still measures them. */
    (void)prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0);
    if (mallctl) {
        INVARIANT(mallctl("arena.0.dirty_decay_ms", NULL, NULL, &decay_ms, sizeof decay_ms) == 0);
        INVARIANT(mallctl("arenas.dirty_decay_ms", NULL, NULL, &decay_ms, sizeof decay_ms) == 0); /* those of later threads */
    }
}

bool allocator_get_counters(struct heap_counters *ret_counters)
{
    uint64_t *allocated, *freed;

    if (!read_value("thread.allocatedp", &allocated, sizeof allocated) || !read_value("thread.deallocatedp", &freed, sizeof freed))
        return false;
    *ret_counters = (struct heap_counters){.allocated_bytes = allocated, .freed_bytes = freed};
    return true;
}

uint64_t allocator_resident_bytes(void)
{
    uint64_t epoch = 1;
    size_t bytes;

    INVARIANT(mallctl("epoch", NULL, NULL, &epoch, sizeof epoch) == 0); /* refreshes the statistics */
    INVARIANT(read_value("stats.resident", &bytes, sizeof bytes));
    return bytes;
}

void allocator_purge(void)
{
    INVARIANT(mallctl("arena." ALL_ARENAS ".purge", NULL, NULL, NULL, 0) == 0);
}
