/* SPDX-License-Identifier: Apache-2.0 */
/* Pages are aligned to their size, so the address of a slot gives its page. */
#include "mvcc/index/key_pool.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/invariant.h"
#include "common/mem.h"
#include "common/sanitized.h"

#if defined __SANITIZE_ADDRESS__ || HAS_FEATURE(address_sanitizer)
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(address, size) ((void)0)
#define ASAN_UNPOISON_MEMORY_REGION(address, size) ((void)0)
#endif

#define PAGE_BYTES 8192u
#define USABLE_BYTES (PAGE_BYTES - 16u) /* leaves space for glibc's next chunk header; otherwise it would skip a page */
#define GAP_PARTS 8u                    /* packing is worthwhile if gaps take more than this fraction of the pool */
#define SPARSE_PARTS 16u                /* a page is sparse if gaps take more than this fraction of it */

/* The header of a page. Offsets are in bytes from the start of the page. */
struct pool_page {
    LIST_ENTRY(pool_page) link;
    uint16_t used_count;
    uint16_t unused;    /* offset of the space that was never allocated */
    uint16_t free_list; /* offset of the last freed slot, which stores the next offset; 0 ends the list */
};

static size_t rounded(size_t size)
{
    return (size + POOL_ALIGNMENT - 1) / POOL_ALIGNMENT * POOL_ALIGNMENT;
}

static bool is_full(const struct pool_page *page, size_t size)
{
    return !page->free_list && page->unused + size > USABLE_BYTES;
}

static struct pool_page *add_page(struct key_pool *p, size_t size)
{
    struct pool_page *page;
    void *memory = NULL;
    int failure = posix_memalign(&memory, PAGE_BYTES, USABLE_BYTES);

    INVARIANT(!failure);
    page = memory;
    *page = (struct pool_page){.unused = sizeof *page};
    ASAN_POISON_MEMORY_REGION(page + 1, USABLE_BYTES - sizeof *page);
    LIST_INSERT_HEAD(&p->partial[size / POOL_ALIGNMENT], page, link);
    p->bytes += PAGE_BYTES;
    return page;
}

void *key_pool_alloc(struct key_pool *p, size_t size)
{
    struct pool_page *page;
    uint8_t *slot;

    size = rounded(size);
    if (size > POOL_SLOT_BYTES_MAX) {
        p->bytes += size;
        p->used_bytes += size;
        return mem_alloc(size);
    }
    page = LIST_FIRST(&p->partial[size / POOL_ALIGNMENT]);
    if (!page)
        page = add_page(p, size);
    slot = (uint8_t *)page + (page->free_list ? page->free_list : page->unused);
    ASAN_UNPOISON_MEMORY_REGION(slot, size);
    if (page->free_list)
        memcpy(&page->free_list, slot, sizeof page->free_list);
    else
        page->unused = (uint16_t)(page->unused + size);
    page->used_count++;
    p->used_bytes += size;
    if (is_full(page, size))
        LIST_REMOVE(page, link);
    return slot;
}

void key_pool_free(struct key_pool *p, void *slot, size_t size)
{
    uint16_t offset = (uintptr_t)slot % PAGE_BYTES;
    struct pool_page *page;

    size = rounded(size);
    p->used_bytes -= size;
    if (size > POOL_SLOT_BYTES_MAX) {
        p->bytes -= size;
        free(slot);
        return;
    }
    page = (void *)((uint8_t *)slot - offset);
    if (is_full(page, size))
        LIST_INSERT_HEAD(&p->partial[size / POOL_ALIGNMENT], page, link);
    memcpy(slot, &page->free_list, sizeof page->free_list);
    ASAN_POISON_MEMORY_REGION(slot, size);
    page->free_list = offset;
    if (--page->used_count)
        return;
    LIST_REMOVE(page, link);
    p->bytes -= PAGE_BYTES;
    free(page);
}

uint64_t key_pool_gap_bytes(const struct key_pool *p)
{
    uint64_t gaps = p->bytes - p->used_bytes;

    return gaps > p->bytes / GAP_PARTS + PAGE_BYTES ? gaps : 0;
}

/* Allocations fill the first page of the list. Every other sparse page loses its slots, unless it becomes the first in time. */
bool key_pool_should_move(const struct key_pool *p, const void *slot, size_t size)
{
    const struct pool_page *page = (const void *)((const uint8_t *)slot - (uintptr_t)slot % PAGE_BYTES);

    size = rounded(size);
    return size <= POOL_SLOT_BYTES_MAX && page->used_count * size < USABLE_BYTES - USABLE_BYTES / SPARSE_PARTS &&
           page != LIST_FIRST(&p->partial[size / POOL_ALIGNMENT]);
}
