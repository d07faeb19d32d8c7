/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers that are read from their end, seven bits a byte: a version is pushed on those before it, and none of them moves. */
#include "mvcc/index/version_list.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"

#define NUMBER_BYTES_MAX 10u
#define PUSH_BYTES_MAX (4 * NUMBER_BYTES_MAX) /* a tombstone with a generation */
#define OPEN_BYTES_MAX 500u                   /* then a chunk is closed */

/* Versions that are older than this one. */
struct chunk {
    struct version newer;
    struct generation generation; /* of it */
    uint8_t *bytes;
    uint32_t len;
};

struct chunks {
    size_t bytes; /* of all */
    uint32_t count, cap;
    struct chunk list[]; /* the oldest first */
};

struct history {
    struct chunks *closed; /* NULL: none */
    uint16_t len, cap;
    uint8_t bytes[]; /* versions, the oldest first, tombstones with the generation that they end; and the generation of the newest one */
};

/*
 * Most keys that were written again have nothing older once history is compacted. Then the pointer itself is the generation, if that fits: a 1, as no
 * address ends, 23 bits of its number, 40 of how long ago it began.
 */
#define NUMBER_BITS 23
#define SINCE_BITS 40

static bool is_packed(const struct history *h)
{
    return (uintptr_t)h & 1;
}

/* NULL: it does not fit. */
static struct history *pack(int64_t newest, const struct generation *g)
{
    uint64_t since = (uint64_t)(newest - g->create_rev), number = (uint64_t)g->number;

    if (sizeof(uintptr_t) < 8 || since >> SINCE_BITS || number >> NUMBER_BITS)
        return NULL;
    return (struct history *)(uintptr_t)(since << (NUMBER_BITS + 1) | number << 1 | 1);
}

static struct generation unpack(const struct history *h, int64_t newest)
{
    uint64_t bits = (uintptr_t)h;

    return (struct generation){.create_rev = newest - (int64_t)(bits >> (NUMBER_BITS + 1)),
                               .number = (int64_t)(bits >> 1 & ((1u << NUMBER_BITS) - 1))};
}

/* ---- numbers ---- */

static uint8_t *put_number(uint8_t *p, uint64_t v)
{
    unsigned groups = 1;

    while (groups < NUMBER_BYTES_MAX && v >> 7 * groups)
        groups++;
    for (unsigned i = groups; i-- > 0;)
        *p++ = (uint8_t)((v >> 7 * i & 127) | (i + 1 < groups ? 128 : 0)); /* there is more before it */
    return p;
}

static uint64_t take_number(const uint8_t **end)
{
    uint64_t v = 0;
    unsigned shift = 0;
    uint8_t byte;

    do {
        byte = *--*end;
        v |= (uint64_t)(byte & 127) << shift;
        shift += 7;
    } while (byte & 128);
    return v;
}

/* ---- versions ---- */

static uint8_t *put_generation(uint8_t *p, int64_t main, const struct generation *g)
{
    return put_number(put_number(p, (uint64_t)(main - g->create_rev)), (uint64_t)g->number);
}

static struct generation take_generation(const uint8_t **end, int64_t main)
{
    int64_t number = (int64_t)take_number(end);

    return (struct generation){.create_rev = main - (int64_t)take_number(end), .number = number};
}

/* The way from the newest to the oldest. */
struct walk {
    const uint8_t *begin, *end;
    struct version at;
    struct generation generation;
};

/* To the next older one. False: there is none. */
static bool step(struct walk *w)
{
    uint64_t what;

    if (w->end == w->begin)
        return false;
    w->generation.number -= !w->at.tombstone;
    what = take_number(&w->end);
    w->at = (struct version){
        .main = w->at.main - (int64_t)take_number(&w->end), .sub = (uint32_t)(what >> 1) & INT32_MAX, .tombstone = what & 1};
    if (w->at.tombstone)
        w->generation = take_generation(&w->end, w->at.main);
    return true;
}

static bool find(struct walk *w, int64_t rev)
{
    while (step(w))
        if (w->at.main <= rev)
            return true;
    return false;
}

static struct walk walk_chunk(const struct chunk *c)
{
    return (struct walk){.begin = c->bytes, .end = c->bytes + c->len, .at = c->newer, .generation = c->generation};
}

static struct walk walk_open(const struct history *h, const struct version *newest)
{
    struct walk w = {.at = *newest, .generation = {newest->main, 1}};

    if (is_packed(h)) {
        w.generation = unpack(h, newest->main);
    } else if (h) {
        w.begin = h->bytes;
        w.end = h->bytes + h->len;
        w.generation = take_generation(&w.end, newest->main);
    }
    return w;
}

static struct chunks *closed_of(const struct history *h)
{
    return h && !is_packed(h) ? h->closed : NULL;
}

struct generation version_list_generation(const struct history *h, int64_t newest)
{
    struct version v = {.main = newest};

    return walk_open(h, &v).generation;
}

/* The chunk that has the last version at rev: the first one with a newer one behind it. */
static const struct chunk *find_chunk(const struct chunks *all, int64_t rev)
{
    uint32_t low = 0, high = all ? all->count : 0;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (all->list[mid].newer.main <= rev)
            low = mid + 1;
        else
            high = mid;
    }
    return all && low < all->count ? &all->list[low] : NULL;
}

bool version_list_at(const struct history *h, const struct version *newest, int64_t rev, struct version *ret_version,
                struct generation *ret_generation)
{
    struct walk w = walk_open(h, newest);
    bool is_found = find(&w, rev);
    const struct chunk *c = is_found ? NULL : find_chunk(closed_of(h), rev);

    if (c) {
        w = walk_chunk(c);
        is_found = find(&w, rev);
    }
    if (is_found) {
        *ret_version = w.at;
        *ret_generation = w.generation;
    }
    return is_found;
}

/* ---- pushing ---- */

/* Sizes that malloc has nothing to round up in: it has 8 bytes of its own in each 16. */
static void resize(struct history **h, size_t len)
{
    size_t size = ((offsetof(struct history, bytes) + len + 7) & ~(size_t)15) + 8;

    *h = mem_resize(*h, size);
    (*h)->cap = (uint16_t)(size - offsetof(struct history, bytes));
}

static void append(struct history **h, const uint8_t *bytes, size_t len)
{
    if (!*h) {
        resize(h, len);
        (*h)->closed = NULL;
        (*h)->len = 0;
    } else if ((*h)->len + len > (*h)->cap) {
        resize(h, (*h)->len + len + (*h)->len / 8);
    }
    memcpy((*h)->bytes + (*h)->len, bytes, len);
    (*h)->len = (uint16_t)((*h)->len + len);
}

static void append_generation(struct history **h, int64_t newest, const struct generation *g)
{
    uint8_t room[PUSH_BYTES_MAX];

    append(h, room, (size_t)(put_generation(room, newest, g) - room));
}

static void close_chunk(struct history *h, const struct version *newer, const struct generation *g)
{
    struct chunks *all = h->closed;
    uint32_t cap = all ? all->cap : 0;

    if (!all || all->count == cap) {
        cap += cap / 2 + 1;
        all = mem_resize(all, sizeof *all + cap * sizeof *all->list);
        if (!h->closed)
            *all = (struct chunks){0};
        all->cap = cap;
        h->closed = all;
    }
    all->list[all->count++] = (struct chunk){.newer = *newer, .generation = *g, .bytes = mem_copy(h->bytes, h->len), .len = h->len};
    all->bytes += h->len;
    h->len = 0;
}

void version_list_push(struct history **h, const struct version *was, int64_t newest, const struct generation *g)
{
    uint8_t room[PUSH_BYTES_MAX], *end = room;
    struct walk w = walk_open(*h, was);

    if (is_packed(*h))
        *h = NULL;
    if (*h)
        (*h)->len = (uint16_t)(w.end - w.begin);
    if (*h && (*h)->len > OPEN_BYTES_MAX)
        close_chunk(*h, was, &w.generation);
    if (was->tombstone)
        end = put_generation(end, was->main, &w.generation);
    end = put_number(end, (uint64_t)(newest - was->main));
    end = put_number(end, (uint64_t)was->sub << 1 | was->tombstone);
    append(h, room, (size_t)(end - room));
    append_generation(h, newest, g);
}

void version_list_set(struct history **h, int64_t newest, const struct generation *g)
{
    version_list_free(*h);
    *h = g->number == 1 ? NULL : pack(newest, g);
    if (!*h && g->number != 1)
        append_generation(h, newest, g);
}

/* ---- forgetting ---- */

struct forgetting {
    int64_t base, seen_from;
    bool is_over; /* a later version is at or before seen_from: nobody sees the older ones */
    size_t count;
    version_list_forget_fn fn;
    void *arg;
};

/* Returns how many bytes at the beginning nobody sees. */
static size_t cut(struct walk w, struct forgetting *f)
{
    struct walk hidden = w;
    size_t len;

    while (step(&w) && (w.at.main > f->base || (!f->is_over && !w.at.tombstone))) {
        f->is_over = f->is_over || w.at.main <= f->seen_from;
        hidden = w;
    }
    f->is_over = f->is_over || w.at.main <= f->seen_from;
    len = (size_t)(hidden.end - hidden.begin);
    for (; step(&hidden); f->count++)
        if (f->fn)
            f->fn(f->arg, hidden.at.main, hidden.at.sub);
    return len;
}

static void cut_chunks(struct history *h, struct forgetting *f)
{
    struct chunks *all = h->closed;
    uint32_t gone = 0;

    for (uint32_t i = all->count; i-- > 0;) {
        struct chunk *c = &all->list[i];
        size_t len;
        if (i && !f->is_over && all->list[i - 1].newer.main > f->seen_from)
            continue; /* that is its oldest one */
        len = cut(walk_chunk(c), f);
        c->len -= (uint32_t)len;
        all->bytes -= len;
        memmove(c->bytes, c->bytes + len, c->len);
        if (!c->len) {
            free(c->bytes);
            gone++; /* with all before it */
        } else if (len) {
            c->bytes = mem_resize(c->bytes, c->len);
        }
    }
    all->count -= gone;
    memmove(all->list, all->list + gone, all->count * sizeof *all->list);
    if (!all->count) {
        free(all);
        h->closed = NULL;
    }
}

size_t version_list_trim(struct history **h, int64_t newest, int64_t base, int64_t seen_from, version_list_forget_fn forget_fn, void *arg)
{
    struct forgetting f = {.base = base, .seen_from = seen_from, .is_over = newest <= seen_from, .fn = forget_fn, .arg = arg};
    struct version v = {.main = newest};
    struct walk w = walk_open(*h, &v);
    size_t len = cut(w, &f);

    if (closed_of(*h))
        cut_chunks(*h, &f);
    if (!closed_of(*h) && len == (size_t)(w.end - w.begin)) {
        version_list_set(h, newest, &w.generation);
    } else if (len) {
        (*h)->len = (uint16_t)((*h)->len - len);
        memmove((*h)->bytes, (*h)->bytes + len, (*h)->len);
        resize(h, (*h)->len);
    }
    return f.count;
}

void version_list_free(struct history *h)
{
    struct chunks *all = closed_of(h);

    for (uint32_t i = 0; all && i < all->count; i++)
        free(all->list[i].bytes);
    free(all);
    if (!is_packed(h))
        free(h);
}

size_t version_list_bytes(const struct history *h)
{
    const struct chunks *all = closed_of(h);

    return (h && !is_packed(h) ? offsetof(struct history, bytes) + h->cap : 0) +
           (all ? sizeof *all + all->cap * sizeof *all->list + all->bytes : 0);
}
