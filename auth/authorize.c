/* SPDX-License-Identifier: Apache-2.0 */
/* May he? What a user's roles grant is merged once after each change: then an answer is a search among spans. */
#include <stdlib.h>

#include "auth/internal.h"
#include "common/mem.h"
#include "proto/attributes.h"

/* ---- what the roles come to ---- */

static int compare_spans(const void *a, const void *b)
{
    return slice_compare(((const struct mvcc_span *)a)->from, ((const struct mvcc_span *)b)->from);
}

/* Is b, which begins no earlier, joined to a, or inside? */
static bool joins(const struct mvcc_span *a, const struct mvcc_span *b)
{
    return a->open || slice_compare(b->from, a->to) <= 0;
}

static void merge(struct auth_extent *e)
{
    size_t kept = 0;

    if (!e->count)
        return;
    qsort(e->spans, e->count, sizeof *e->spans, compare_spans);
    for (size_t i = 1; i < e->count; i++) {
        struct mvcc_span *last = &e->spans[kept], *next = &e->spans[i];
        if (!joins(last, next))
            e->spans[++kept] = *next;
        else if (next->open || (!last->open && slice_compare(next->to, last->to) > 0))
            last->open = next->open, last->to = next->to;
    }
    e->count = kept + 1;
}

static void extend(struct auth_extent *e, const struct auth_permission *p)
{
    struct mvcc_span span = mvcc_span_of(p->key, p->range_end);

    if (span.point) /* up to the next key that there can be: behind the bytes stands a NUL */
        span = (struct mvcc_span){.from = p->key, .to = slice_of(p->key.data, p->key.len + 1)};
    e->spans = mem_grow(e->spans, &e->cap, e->count + 1, sizeof *e->spans);
    e->spans[e->count++] = span;
}

static const struct auth_extent *extent_of(const struct auth *a, const struct auth_user *u, enum auth_right right)
{
    struct auth_reach *reach = u->reach;

    if (reach->revision == auth_revision(a))
        return &reach->extents[right];
    reach->extents[AUTH_READ].count = reach->extents[AUTH_WRITE].count = 0;
    for (size_t i = 0; i < u->role_count; i++) {
        const struct auth_role *r = auth_find_role(a, slice_of_text(u->roles[i]));
        for (size_t k = 0; r && k < r->count; k++) {
            if (r->permissions[k].right != AUTH_WRITE)
                extend(&reach->extents[AUTH_READ], &r->permissions[k]);
            if (r->permissions[k].right != AUTH_READ)
                extend(&reach->extents[AUTH_WRITE], &r->permissions[k]);
        }
    }
    merge(&reach->extents[AUTH_READ]);
    merge(&reach->extents[AUTH_WRITE]);
    reach->revision = auth_revision(a);
    return &reach->extents[right];
}

void auth_reach_free(struct auth_reach *r)
{
    if (!r)
        return;
    free(r->extents[AUTH_READ].spans);
    free(r->extents[AUTH_WRITE].spans);
    free(r);
}

/* ---- is a span inside? ---- */

/* The last that begins at or before key; NULL: none does. */
static const struct mvcc_span *span_at(const struct auth_extent *e, struct slice key)
{
    size_t low = 0, high = e->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(e->spans[middle].from, key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low ? &e->spans[low - 1] : NULL;
}

static bool covers(const struct auth_extent *e, const struct mvcc_span *span)
{
    /* etcd lets those ask for nothing who may read what lies around it. */
    bool is_empty = mvcc_span_is_empty(span);
    const struct mvcc_span *s = span_at(e, is_empty ? span->to : span->from);

    if (!s || (is_empty && slice_equal(s->from, span->to)))
        return false;
    if (s->open || span->open)
        return s->open;
    return span->point || is_empty ? slice_compare(span->from, s->to) < 0 : slice_compare(span->to, s->to) <= 0;
}

/* Whoever may read or write a file's key may do so with its attributes, which have keys of their own. */
static bool covers_owners(const struct auth_extent *e, const struct mvcc_span *span)
{
    struct buf from = {0}, to = {0};
    bool may =
        !span->open && !mvcc_span_is_empty(span) && attributes_owners(span->from, span->point ? slice_of(NULL, 0) : span->to, &from, &to);

    if (may) {
        struct mvcc_span owners = mvcc_span_of(buf_slice(&from), buf_slice(&to));
        may = covers(e, &owners);
    }

    buf_fini(&from);
    buf_fini(&to);
    return may;
}

/* Who wants a name for a lease has to see which are free. */
static bool is_for_all(enum auth_right right, const struct mvcc_span *span)
{
    bool ends_inside = span->point || (!span->open && slice_compare(span->to, slice_of(LEASE_NAMES_END, LEASE_NAME_BEGIN_BYTES)) <= 0);

    return right == AUTH_READ && lease_name_is_key(span->from) && ends_inside;
}

/* ---- answers ---- */

static bool may_all(const struct auth_user *u)
{
    return auth_user_has_role(u, slice_of_text(AUTH_ROOT));
}

/* NULL: users are off. */
static enum status find(const struct auth *a, const struct principal *who, const struct auth_user **ret_user)
{
    *ret_user = NULL;
    if (!a->is_on)
        return ST_OK;
    if (!who->auth_revision || !who->user.len)
        return ST_USER_EMPTY;
    if (who->auth_revision < auth_revision(a))
        return ST_AUTH_OLD_REVISION;
    *ret_user = auth_find_user(a, who->user);
    return *ret_user ? ST_OK : ST_PERMISSION_DENIED;
}

/* What he may read or write; NULL: everything. */
static enum status judge(const struct auth *a, const struct principal *who, enum auth_right right, const struct auth_extent **ret_extent)
{
    const struct auth_user *u;
    enum status st = find(a, who, &u);

    *ret_extent = u && !may_all(u) ? extent_of(a, u, right) : NULL;
    return st;
}

enum status auth_authorize(const struct auth *a, const struct principal *who, enum auth_right right, const struct mvcc_span *span)
{
    const struct auth_extent *extent;
    enum status st = judge(a, who, right, &extent);

    if (st != ST_OK || !extent || is_for_all(right, span) || covers(extent, span) || covers_owners(extent, span))
        return st;
    return ST_PERMISSION_DENIED;
}

enum status auth_authorize_from(const struct auth *a, const struct principal *who, enum auth_right right, struct slice key, struct slice *ret_end)
{
    struct mvcc_span point = mvcc_span_of(key, slice_of(NULL, 0));
    const struct auth_extent *extent;
    enum status st = judge(a, who, right, &extent);

    *ret_end = slice_of(NULL, 0);
    if (st != ST_OK || !extent)
        return st;
    if (covers(extent, &point)) {
        const struct mvcc_span *span = span_at(extent, key);
        if (!span->open)
            *ret_end = span->to;
        return ST_OK;
    }
    *ret_end = key;
    return is_for_all(right, &point) || covers_owners(extent, &point) ? ST_OK : ST_PERMISSION_DENIED;
}

enum status auth_require_identity(const struct auth *a, const struct principal *who)
{
    return !a->is_on || who->user.len ? ST_OK : ST_USER_EMPTY;
}

enum status auth_authorize_admin(const struct auth *a, const struct principal *who)
{
    enum status st = auth_require_identity(a, who);
    const struct auth_user *u;

    if (!a->is_on || st != ST_OK)
        return st;
    u = auth_find_user(a, who->user);
    if (!u)
        return ST_USER_NOT_FOUND;
    return may_all(u) ? ST_OK : ST_PERMISSION_DENIED;
}

enum status auth_require_current_user(const struct auth *a, const struct principal *who)
{
    const struct auth_user *u;
    enum status st = find(a, who, &u);

    /* Of a signed token that is newer than what is known here. */
    return st == ST_PERMISSION_DENIED && who->auth_revision > auth_revision(a) ? ST_OK : st;
}
