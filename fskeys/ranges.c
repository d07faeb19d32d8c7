/* SPDX-License-Identifier: Apache-2.0 */
#include "fskeys/ranges.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/decimal.h"
#include "common/mem.h"

void ranges_fini(struct ranges *r)
{
    free(r->list);
    *r = (struct ranges){0};
}

void ranges_copy(struct ranges *to, const struct ranges *from)
{
    if (!from->count)
        return;
    to->list = mem_alloc(from->count * sizeof *to->list);
    memcpy(to->list, from->list, from->count * sizeof *to->list);
    to->count = from->count;
}

/* Appends a range, merging it with the last one if they are adjacent and of the same kind. */
static void add(struct ranges *r, uint64_t from, uint64_t to, enum range_kind kind)
{
    struct range *last = r->count ? &r->list[r->count - 1] : NULL;

    if (kind == RANGE_FREE)
        return;
    if (last && last->kind == kind && last->to + 1 == from)
        last->to = to;
    else
        r->list[r->count++] = (struct range){.from = from, .to = to, .kind = kind};
}

void ranges_set(struct ranges *r, const struct range *range)
{
    struct ranges now = {.list = mem_alloc((r->count + 2) * sizeof *now.list)};
    bool is_inserted = false;

    for (size_t i = 0; i < r->count; i++) {
        const struct range *old = &r->list[i];
        if (old->from < range->from)
            add(&now, old->from, old->to < range->from ? old->to : range->from - 1, old->kind);
        if (!is_inserted && old->to >= range->from) {
            add(&now, range->from, range->to, range->kind);
            is_inserted = true;
        }
        if (old->to > range->to)
            add(&now, old->from > range->to ? old->from : range->to + 1, old->to, old->kind);
    }
    if (!is_inserted)
        add(&now, range->from, range->to, range->kind);
    if (!now.count)
        ranges_fini(&now); /* an empty set owns no memory */
    ranges_fini(r);
    *r = now;
}

const struct range *ranges_find_conflict(const struct ranges *r, const struct range *other)
{
    for (size_t i = 0; i < r->count; i++)
        if (!range_is_compatible(&r->list[i], other))
            return &r->list[i];
    return NULL;
}

bool ranges_are_compatible(const struct ranges *a, const struct ranges *b)
{
    /* Both lists are sorted, so the range that ends first overlaps no later range of the other list. */
    for (size_t i = 0, j = 0; i < a->count && j < b->count;) {
        if (!range_is_compatible(&a->list[i], &b->list[j]))
            return false;
        if (a->list[i].to < b->list[j].to)
            i++;
        else
            j++;
    }
    return true;
}

bool ranges_cover(const struct ranges *r, const struct ranges *other)
{
    size_t at = 0;

    for (size_t i = 0; i < other->count; i++) {
        const struct range *wanted = &other->list[i];
        for (uint64_t from = wanted->from; from <= wanted->to; from = r->list[at].to + 1) {
            while (at < r->count && r->list[at].to < from)
                at++;
            if (at == r->count || r->list[at].from > from || r->list[at].kind < wanted->kind)
                return false;
        }
    }
    return true;
}

bool ranges_overlap(const struct ranges *r, const struct range *other)
{
    struct range all = {.from = other->from, .to = other->to, .kind = RANGE_EXCLUSIVE};

    return ranges_find_conflict(r, &all) != NULL;
}

void ranges_write(const struct ranges *r, struct buf *out)
{
    for (size_t i = 0; i < r->count; i++)
        buf_printf(out, "%s%c%" PRIu64 "-%" PRIu64, i ? " " : "", r->list[i].kind == RANGE_EXCLUSIVE ? 'x' : 's', r->list[i].from,
                   r->list[i].to);
}

static bool read_number(struct slice *text, char end, uint64_t *ret_number)
{
    struct slice rest = *text;

    if (!decimal_parse(slice_cut_at(&rest, end), LAST_BYTE, ret_number))
        return false;
    *text = rest;
    return true;
}

static bool read_range(struct slice *text, struct range *ret_range)
{
    uint8_t kind = text->data[0];

    *text = slice_of(text->data + 1, text->len - 1);
    ret_range->kind = kind == 'x' ? RANGE_EXCLUSIVE : RANGE_SHARED;
    if (kind != 'x' && kind != 's')
        return false;
    if (!read_number(text, '-', &ret_range->from) || !read_number(text, ' ', &ret_range->to))
        return false;
    return ret_range->from <= ret_range->to;
}

void ranges_read(struct ranges *r, struct slice text)
{
    struct range next, all = ALL_BYTES(RANGE_EXCLUSIVE);
    size_t count = 1;

    for (size_t i = 0; i < text.len; i++)
        count += text.data[i] == ' ';
    ranges_fini(r);
    r->list = mem_alloc((count + 1) * sizeof *r->list);
    while (text.len) {
        if (!read_range(&text, &next) || (r->count && next.from <= r->list[r->count - 1].to)) {
            ranges_set(r, &all);
            return;
        }
        add(r, next.from, next.to, next.kind);
    }
    if (!r->count)
        ranges_set(r, &all);
}
