/* SPDX-License-Identifier: Apache-2.0 */
/* Fagin et al.: Extendible hashing, 1979. Each page uses linear probing on the low bits of the hash. */
#include "raftd/state/lease/key_owners.h"

#include <stdlib.h>

#include "common/invariant.h"
#include "common/mem.h"

#define PAGE_ROWS 256u
#define PAGE_ROWS_MAX 192u /* a page is split at this many entries */
#define PAGE_ROWS_MIN 64u  /* two buddy pages are merged at this many entries in total */

struct owner {
    uint64_t hash;
    int64_t id; /* 0 marks a free slot */
};

struct key_owners_page {
    unsigned bits; /* length of the prefix that all its hashes share */
    unsigned count;
    struct owner rows[PAGE_ROWS];
};

static struct key_owners_page *page_new(unsigned bits)
{
    struct key_owners_page *p = mem_zero(sizeof *p);

    p->bits = bits;
    return p;
}

static size_t page_of(const struct key_owners *o, uint64_t hash)
{
    return o->bits ? hash >> (64 - o->bits) : 0;
}

static void put(struct key_owners_page *p, struct owner row)
{
    unsigned at = row.hash % PAGE_ROWS;

    while (p->rows[at].id)
        at = (at + 1) % PAGE_ROWS;
    p->rows[at] = row;
    p->count++;
}

static void put_all(struct key_owners_page *to, const struct key_owners_page *from)
{
    for (unsigned i = 0; i < PAGE_ROWS; i++)
        if (from->rows[i].id)
            put(to, from->rows[i]);
}

/* Points all directory entries of the page to it, starting at index first. */
static void set_page(struct key_owners *o, size_t first, struct key_owners_page *p)
{
    for (size_t i = 0; i < (size_t)1 << (o->bits - p->bits); i++)
        o->pages[first + i] = p;
}

static void double_directory(struct key_owners *o)
{
    size_t count = (size_t)1 << o->bits;
    struct key_owners_page **pages = mem_alloc(2 * count * sizeof *pages);

    INVARIANT(o->bits < 40); /* needs an impossible number of keys, or collisions in a secret hash */
    for (size_t i = 0; i < 2 * count; i++)
        pages[i] = o->pages[i / 2];
    free(o->pages);
    o->pages = pages;
    o->bits++;
}

static void split_page(struct key_owners *o, uint64_t hash)
{
    struct key_owners_page *old = o->pages[page_of(o, hash)], *halves[2];
    size_t first;

    if (old->bits == o->bits)
        double_directory(o);
    halves[0] = page_new(old->bits + 1);
    halves[1] = page_new(old->bits + 1);
    for (unsigned i = 0; i < PAGE_ROWS; i++)
        if (old->rows[i].id)
            put(halves[old->rows[i].hash >> (63 - old->bits) & 1], old->rows[i]);
    first = page_of(o, hash) >> (o->bits - old->bits) << (o->bits - old->bits);
    set_page(o, first, halves[0]);
    set_page(o, first + ((size_t)1 << (o->bits - old->bits - 1)), halves[1]);
    free(old);
}

/* Merges a page with its buddy if both are nearly empty. */
static void merge_pages(struct key_owners *o, uint64_t hash)
{
    size_t at = page_of(o, hash), span, first;
    struct key_owners_page *p = o->pages[at], *buddy, *merged;

    if (!p->bits)
        return;
    span = (size_t)1 << (o->bits - p->bits);
    first = at / (2 * span) * (2 * span);
    buddy = o->pages[p == o->pages[first] ? first + span : first];
    if (buddy->bits != p->bits || p->count + buddy->count > PAGE_ROWS_MIN)
        return;
    merged = page_new(p->bits - 1);
    put_all(merged, p);
    put_all(merged, buddy);
    set_page(o, first, merged);
    free(p);
    free(buddy);
}

void key_owners_add(struct key_owners *o, uint64_t hash, int64_t id)
{
    if (!o->pages) {
        o->pages = mem_alloc(sizeof *o->pages);
        o->pages[0] = page_new(0);
    }
    while (o->pages[page_of(o, hash)]->count == PAGE_ROWS_MAX)
        split_page(o, hash);
    put(o->pages[page_of(o, hash)], (struct owner){hash, id});
    o->count++;
}

/* Frees a slot by backward-shift deletion. */
static void remove_slot(struct key_owners_page *p, unsigned at)
{
    unsigned hole = at;

    for (unsigned next = (at + 1) % PAGE_ROWS; p->rows[next].id; next = (next + 1) % PAGE_ROWS) {
        unsigned home = p->rows[next].hash % PAGE_ROWS;
        if ((next - home) % PAGE_ROWS < (next - hole) % PAGE_ROWS)
            continue;
        p->rows[hole] = p->rows[next];
        hole = next;
    }
    p->rows[hole] = (struct owner){0};
    p->count--;
}

void key_owners_remove(struct key_owners *o, uint64_t hash, int64_t id)
{
    struct key_owners_page *p = o->pages[page_of(o, hash)];
    unsigned at = hash % PAGE_ROWS;

    while (p->rows[at].hash != hash || p->rows[at].id != id) {
        INVARIANT(p->rows[at].id);
        at = (at + 1) % PAGE_ROWS;
    }
    remove_slot(p, at);
    o->count--;
    merge_pages(o, hash);
}

int64_t key_owners_next(const struct key_owners *o, uint64_t hash, unsigned *at)
{
    const struct key_owners_page *p = o->pages ? o->pages[page_of(o, hash)] : NULL;

    while (p && *at < PAGE_ROWS) {
        const struct owner *row = &p->rows[(hash + (*at)++) % PAGE_ROWS];
        if (!row->id)
            return 0;
        if (row->hash == hash)
            return row->id;
    }
    return 0;
}

void key_owners_fini(struct key_owners *o)
{
    for (size_t i = 0; o->pages && i < (size_t)1 << o->bits;) {
        struct key_owners_page *p = o->pages[i];
        i += (size_t)1 << (o->bits - p->bits);
        free(p);
    }
    free(o->pages);
    *o = (struct key_owners){0};
}
