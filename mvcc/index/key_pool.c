/* SPDX-License-Identifier: Apache-2.0 */
/* A page begins at a multiple of its size, so a piece's address tells its page. */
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
#define USABLE_BYTES (PAGE_BYTES - 16u) /* glibc has a header before the next page, and would else leave out a whole one */

/* Places are counted in bytes from its beginning. */
struct pool_page {
    LIST_ENTRY(pool_page) link;
    uint16_t taken;  /* so many pieces */
    uint16_t unused; /* from this place on no piece was ever handed out */
    uint16_t vacant; /* the place of the piece last given back, which holds that of the one before; 0: none */
};

static size_t rounded(size_t size)
{
    return (size + POOL_ALIGNMENT - 1) / POOL_ALIGNMENT * POOL_ALIGNMENT;
}

static bool is_full(const struct pool_page *page, size_t size)
{
    return !page->vacant && page->unused + size > USABLE_BYTES;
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
    LIST_INSERT_HEAD(&p->with_room[size / POOL_ALIGNMENT], page, link);
    p->bytes += PAGE_BYTES;
    return page;
}

void *key_pool_alloc(struct key_pool *p, size_t size)
{
    struct pool_page *page;
    uint8_t *piece;

    size = rounded(size);
    if (size > POOL_PIECE_BYTES_MAX) {
        p->bytes += size;
        return mem_alloc(size);
    }
    page = LIST_FIRST(&p->with_room[size / POOL_ALIGNMENT]);
    if (!page)
        page = add_page(p, size);
    piece = (uint8_t *)page + (page->vacant ? page->vacant : page->unused);
    ASAN_UNPOISON_MEMORY_REGION(piece, size);
    if (page->vacant)
        memcpy(&page->vacant, piece, sizeof page->vacant);
    else
        page->unused = (uint16_t)(page->unused + size);
    page->taken++;
    if (is_full(page, size))
        LIST_REMOVE(page, link);
    return piece;
}

void key_pool_free(struct key_pool *p, void *piece, size_t size)
{
    uint16_t place = (uintptr_t)piece % PAGE_BYTES;
    struct pool_page *page;

    size = rounded(size);
    if (size > POOL_PIECE_BYTES_MAX) {
        p->bytes -= size;
        free(piece);
        return;
    }
    page = (void *)((uint8_t *)piece - place);
    if (is_full(page, size))
        LIST_INSERT_HEAD(&p->with_room[size / POOL_ALIGNMENT], page, link);
    memcpy(piece, &page->vacant, sizeof page->vacant);
    ASAN_POISON_MEMORY_REGION(piece, size);
    page->vacant = place;
    if (--page->taken)
        return;
    LIST_REMOVE(page, link);
    p->bytes -= PAGE_BYTES;
    free(page);
}
