/* SPDX-License-Identifier: Apache-2.0 */
/* Versions are encoded as varints that are read backward, so appending a version moves none of the older ones. */
#include "mvcc/index/version_list.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"

#define NUMBER_BYTES_MAX 10u
#define PUSH_BYTES_MAX (4 * NUMBER_BYTES_MAX) /* a tombstone with a generation */
#define OPEN_BYTES_MAX 500u                   /* a longer list is moved into a closed chunk */

/* A closed part of the list, with versions older than `newer`. */
struct chunk {
    struct version newer;
    struct generation generation; /* of `newer` */
    uint8_t *bytes;
    uint32_t len;
};

struct chunks {
    size_t bytes; /* sum of the chunks' lengths */
    uint32_t count, cap;
    struct chunk list[]; /* the oldest first */
};

struct version_list {
    struct chunks *closed; /* NULL: none */
    uint16_t len, cap;
    uint8_t bytes[]; /* versions, oldest first (a tombstone includes its generation), then the newest version's generation */
};

/*
 * After a compaction most keys have no older versions. Their generation is then packed into the pointer, if it fits: bit 0 is set
 * (addresses are even), 23 bits hold the version number, and 40 bits the revisions since the key's creation.
 */
#define NUMBER_BITS 23
#define SINCE_BITS 40

static bool is_packed(const struct version_list *h)
{
    return (uintptr_t)h & 1;
}

/* Returns NULL if the generation does not fit. */
static struct version_list *pack(int64_t newest, const struct generation *g)
{
    uint64_t since = (uint64_t)(newest - g->create_rev), number = (uint64_t)g->number;

    if (sizeof(uintptr_t) < 8 || since >> SINCE_BITS || number >> NUMBER_BITS)
        return NULL;
    return (struct version_list *)(uintptr_t)(since << (NUMBER_BITS + 1) | number << 1 | 1);
}

static struct generation unpack(const struct version_list *h, int64_t newest)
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
        *p++ = (uint8_t)((v >> 7 * i & 127) | (i + 1 < groups ? 128 : 0)); /* the high bit means that another byte precedes */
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

/* An iterator from the newest version to the oldest. */
struct walk {
    const uint8_t *begin, *end;
    struct version at;
    struct generation generation;
};

/* Moves to the next older version. Returns false if there is none. */
static bool step(struct walk *w)
{
    uint64_t sub_and_flag;

    if (w->end == w->begin)
        return false;
    w->generation.number -= !w->at.tombstone;
    sub_and_flag = take_number(&w->end);
    w->at = (struct version){.main = w->at.main - (int64_t)take_number(&w->end),
                             .sub = (uint32_t)(sub_and_flag >> 1) & INT32_MAX,
                             .tombstone = sub_and_flag & 1};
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

static struct walk walk_open(const struct version_list *h, const struct version *newest)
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

static struct chunks *closed_of(const struct version_list *h)
{
    return h && !is_packed(h) ? h->closed : NULL;
}

struct generation version_list_generation(const struct version_list *h, int64_t newest)
{
    struct version v = {.main = newest};

    return walk_open(h, &v).generation;
}

/* Returns the chunk with the version at rev, which is the first chunk whose `newer` is after rev, or NULL. */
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

bool version_list_at(const struct version_list *h, const struct version *newest, int64_t rev, struct version *ret_version,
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

int64_t version_list_after(const struct version_list *h, const struct version *newest, int64_t rev)
{
    const struct chunk *c = find_chunk(closed_of(h), rev);
    struct walk w = c ? walk_chunk(c) : walk_open(h, newest);
    int64_t after = w.at.main;

    while (step(&w) && w.at.main > rev)
        after = w.at.main;
    return after;
}

/* ---- pushing ---- */

/* Rounds the size up to 16n + 8 bytes, which glibc's malloc serves without padding. */
static void resize(struct version_list **h, size_t len)
{
    size_t size = ((offsetof(struct version_list, bytes) + len + 7) & ~(size_t)15) + 8;

    *h = mem_resize(*h, size);
    (*h)->cap = (uint16_t)(size - offsetof(struct version_list, bytes));
}

static void append(struct version_list **h, const uint8_t *bytes, size_t len)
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

static void append_generation(struct version_list **h, int64_t newest, const struct generation *g)
{
    uint8_t encoded[PUSH_BYTES_MAX];

    append(h, encoded, (size_t)(put_generation(encoded, newest, g) - encoded));
}

static void close_chunk(struct version_list *h, const struct version *newer, const struct generation *g)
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

void version_list_push(struct version_list **h, const struct version *was, int64_t newest, const struct generation *g)
{
    uint8_t encoded[PUSH_BYTES_MAX], *end = encoded;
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
    append(h, encoded, (size_t)(end - encoded));
    append_generation(h, newest, g);
}

void version_list_set(struct version_list **h, int64_t newest, const struct generation *g)
{
    version_list_free(*h);
    *h = g->number == 1 ? NULL : pack(newest, g);
    if (!*h && g->number != 1)
        append_generation(h, newest, g);
}

/* ---- trimming ---- */

struct trim {
    int64_t base, seen_from;
    bool is_superseded; /* a newer version is at or before seen_from, so older ones are unreadable */
    size_t count;
    version_list_forget_fn fn;
    void *arg;
};

static bool stays_readable(const struct walk *w, const struct trim *f)
{
    if (w->at.main > f->base)
        return true;
    return !f->is_superseded && !w->at.tombstone;
}

/* Reports the unreadable versions to f->fn. Returns how many bytes they take at the start of the list. */
static size_t cut(struct walk w, struct trim *f)
{
    struct walk hidden = w;
    size_t len;

    while (step(&w) && stays_readable(&w, f)) {
        f->is_superseded = f->is_superseded || w.at.main <= f->seen_from;
        hidden = w;
    }
    f->is_superseded = f->is_superseded || w.at.main <= f->seen_from;
    len = (size_t)(hidden.end - hidden.begin);
    for (; step(&hidden); f->count++)
        if (f->fn)
            f->fn(f->arg, hidden.at.main, hidden.at.sub);
    return len;
}

static void cut_chunks(struct version_list *h, struct trim *f)
{
    struct chunks *all = h->closed;
    uint32_t gone = 0;

    for (uint32_t i = all->count; i-- > 0;) {
        struct chunk *c = &all->list[i];
        size_t len;
        if (i && !f->is_superseded && all->list[i - 1].newer.main > f->seen_from)
            continue; /* even the oldest version of chunk i is after seen_from */
        len = cut(walk_chunk(c), f);
        c->len -= (uint32_t)len;
        all->bytes -= len;
        memmove(c->bytes, c->bytes + len, c->len);
        if (!c->len) {
            free(c->bytes);
            gone++; /* all older chunks become empty too */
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

size_t version_list_trim(struct version_list **h, int64_t newest, int64_t base, int64_t seen_from, version_list_forget_fn forget_fn,
                         void *arg)
{
    struct trim f = {.base = base, .seen_from = seen_from, .is_superseded = newest <= seen_from, .fn = forget_fn, .arg = arg};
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

void version_list_free(struct version_list *h)
{
    struct chunks *all = closed_of(h);

    for (uint32_t i = 0; all && i < all->count; i++)
        free(all->list[i].bytes);
    free(all);
    if (!is_packed(h))
        free(h);
}

size_t version_list_bytes(const struct version_list *h)
{
    const struct chunks *all = closed_of(h);
    size_t bytes = 0;

    if (h && !is_packed(h))
        bytes += offsetof(struct version_list, bytes) + h->cap;
    if (all)
        bytes += sizeof *all + all->cap * sizeof *all->list + all->bytes;
    return bytes;
}
