/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/key_permissions.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"

void key_permissions_add(struct key_permissions *r, unsigned rights, struct slice key, struct slice range_end)
{
    bool is_open = range_end.len == 1 && !range_end.data[0];
    struct key_permission n = {.rights = rights, .from_len = key.len};

    if (!is_open)
        n.to_len = range_end.len ? range_end.len : key.len + 1;
    n.bytes = mem_zero(n.from_len + n.to_len + 1);
    if (key.len)
        memcpy(n.bytes, key.data, key.len);
    if (range_end.len && !is_open)
        memcpy(n.bytes + key.len, range_end.data, range_end.len);
    else if (key.len && !is_open) /* a single key ends at the key plus a NUL */
        memcpy(n.bytes + key.len, key.data, key.len);
    r->list = mem_grow(r->list, &r->cap, r->count + 1, sizeof *r->list);
    r->list[r->count++] = n;
}

void key_permissions_fini(struct key_permissions *r)
{
    for (size_t i = 0; i < r->count; i++)
        free(r->list[i].bytes);
    free(r->list);
    *r = (struct key_permissions){0};
}

static struct slice from_of(const struct key_permission *r)
{
    return slice_of(r->bytes, r->from_len);
}

static struct slice to_of(const struct key_permission *r)
{
    return slice_of(r->bytes + r->from_len, r->to_len);
}

bool key_permissions_equal(const struct key_permissions *a, const struct key_permissions *b)
{
    bool is_equal = a->count == b->count;

    for (size_t i = 0; is_equal && i < a->count; i++)
        is_equal = a->list[i].rights == b->list[i].rights && slice_equal(from_of(&a->list[i]), from_of(&b->list[i])) &&
                   slice_equal(to_of(&a->list[i]), to_of(&b->list[i]));
    return is_equal;
}

/* An empty `end` is unbounded. */
static bool ends_after(struct slice end, struct slice key)
{
    return !end.len || slice_compare(end, key) > 0;
}

static bool includes(const struct key_permission *n, struct slice key)
{
    return slice_compare(from_of(n), key) <= 0 && ends_after(to_of(n), key);
}

/* Finds the end of the contiguous permitted range that starts at `at`. Returns false if `at` itself is not permitted. */
static bool extend(const struct key_permissions *r, unsigned right, struct slice at, struct slice *ret_to)
{
    bool has_any = false, grows = true;

    while (grows && !(has_any && !ret_to->len)) {
        grows = false;
        for (size_t i = 0; i < r->count; i++) {
            const struct key_permission *n = &r->list[i];
            struct slice reached = has_any ? *ret_to : at, to = to_of(n);
            if (has_any && !reached.len) /* the range has no end */
                return true;
            if (!(n->rights & right) || !includes(n, reached))
                continue;
            *ret_to = to;
            has_any = grows = true;
        }
    }
    return has_any;
}

bool key_permissions_cover(const struct key_permissions *r, unsigned right, struct slice from, struct slice to)
{
    struct slice reached;

    if (!extend(r, right, from, &reached))
        return false;
    if (!reached.len) /* the permitted range has no end */
        return true;
    return to.len && slice_compare(to, reached) <= 0;
}

bool key_permissions_next(const struct key_permissions *r, unsigned right, struct slice from, struct slice to, struct slice *ret_from,
                          struct slice *ret_to)
{
    const struct key_permission *first = NULL;

    if (!ends_after(to, from))
        return false;
    *ret_from = from;
    if (!extend(r, right, from, ret_to)) {
        for (size_t i = 0; i < r->count; i++) {
            const struct key_permission *n = &r->list[i];
            bool is_inside = slice_compare(from_of(n), from) >= 0 && ends_after(to, from_of(n)) && ends_after(to_of(n), from_of(n));
            if (!(n->rights & right) || !is_inside)
                continue;
            if (!first || slice_compare(from_of(n), from_of(first)) < 0)
                first = n;
        }
        if (!first)
            return false;
        *ret_from = from_of(first);
        if (!extend(r, right, *ret_from, ret_to))
            return false;
    }
    if (to.len && ends_after(*ret_to, to))
        *ret_to = to;
    return true;
}
