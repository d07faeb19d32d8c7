/* SPDX-License-Identifier: Apache-2.0 */
/* Permission checks. A user's permissions are merged once per auth revision, so that a check is a binary search. */
#include <limits.h>
#include <stdlib.h>

#include "auth/internal.h"
#include "common/cleanup.h"
#include "common/mem.h"
#include "proto/attributes.h"
#include "proto/reserved.h"

/* ---- the permission cache ---- */

static int compare_spans(const void *a, const void *b)
{
    return slice_compare(((const struct mvcc_span *)a)->from, ((const struct mvcc_span *)b)->from);
}

/* Returns whether b overlaps or adjoins a. b must not start before a. */
static bool touches(const struct mvcc_span *a, const struct mvcc_span *b)
{
    return a->open || slice_compare(b->from, a->to) <= 0;
}

static void merge(struct span_set *set)
{
    size_t kept = 0;

    if (!set->count)
        return;
    qsort(set->spans, set->count, sizeof *set->spans, compare_spans);
    for (size_t i = 1; i < set->count; i++) {
        struct mvcc_span *last = &set->spans[kept], *next = &set->spans[i];
        if (!touches(last, next))
            set->spans[++kept] = *next;
        else if (next->open || (!last->open && slice_compare(next->to, last->to) > 0))
            last->open = next->open, last->to = next->to;
    }
    set->count = kept + 1;
}

static void add_permission(struct span_set *set, const struct auth_permission *p)
{
    struct mvcc_span span = mvcc_span_of(p->key, p->range_end);

    if (span.point) /* key + NUL is the next possible key, and the NUL is stored after the key */
        span = (struct mvcc_span){.from = p->key, .to = slice_of(p->key.data, p->key.len + 1)};
    set->spans = mem_grow(set->spans, &set->cap, set->count + 1, sizeof *set->spans);
    set->spans[set->count++] = span;
}

static const struct span_set *spans_of_user(const struct auth *a, const struct auth_user *u, enum auth_right right)
{
    struct permission_cache *cache = u->cache;

    if (cache->revision == auth_revision(a))
        return &cache->sets[right];
    cache->sets[AUTH_READ].count = cache->sets[AUTH_WRITE].count = 0;
    for (size_t i = 0; i < u->role_count; i++) {
        const struct auth_role *r = auth_find_role(a, slice_of_text(u->roles[i]));
        for (size_t k = 0; r && k < r->count; k++) {
            if (r->permissions[k].right != AUTH_WRITE)
                add_permission(&cache->sets[AUTH_READ], &r->permissions[k]);
            if (r->permissions[k].right != AUTH_READ)
                add_permission(&cache->sets[AUTH_WRITE], &r->permissions[k]);
        }
    }
    merge(&cache->sets[AUTH_READ]);
    merge(&cache->sets[AUTH_WRITE]);
    cache->revision = auth_revision(a);
    return &cache->sets[right];
}

void permission_cache_free(struct permission_cache *r)
{
    if (!r)
        return;
    free(r->sets[AUTH_READ].spans);
    free(r->sets[AUTH_WRITE].spans);
    free(r);
}

/* ---- span containment ---- */

/* Returns the last span that starts at or before key, or NULL. */
static const struct mvcc_span *span_at(const struct span_set *set, struct slice key)
{
    size_t low = 0, high = set->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(set->spans[middle].from, key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low ? &set->spans[low - 1] : NULL;
}

static bool covers(const struct span_set *set, const struct mvcc_span *span)
{
    /* etcd permits an empty range if a permission surrounds it. */
    bool is_empty = mvcc_span_is_empty(span);
    const struct mvcc_span *s = span_at(set, is_empty ? span->to : span->from);

    if (!s || (is_empty && slice_equal(s->from, span->to)))
        return false;
    if (s->open || span->open)
        return s->open;
    return span->point || is_empty ? slice_compare(span->from, s->to) < 0 : slice_compare(span->to, s->to) <= 0;
}

/* Returns whether the span holds only attribute keys of files that the set covers. */
static bool covers_attributes(const struct span_set *set, const struct mvcc_span *span)
{
    CLEANUP(buf_fini) struct buf from = {0}, to = {0};
    bool covered =
        !span->open && !mvcc_span_is_empty(span) && attributes_owners(span->from, span->point ? slice_of(NULL, 0) : span->to, &from, &to);

    if (covered) {
        struct mvcc_span owners = mvcc_span_of(buf_slice(&from), buf_slice(&to));
        covered = covers(set, &owners);
    }

    return covered;
}

/* Every user may read lease names, because a client has to see which names are free. */
static bool is_public(enum auth_right right, const struct mvcc_span *span)
{
    bool ends_inside = span->point || (!span->open && slice_compare(span->to, slice_of(LEASE_NAMES_END, LEASE_NAME_BEGIN_BYTES)) <= 0);

    return right == AUTH_READ && lease_name_is_key(span->from) && ends_inside;
}

static bool permits_directly(const struct span_set *set, enum auth_right right, const struct mvcc_span *span)
{
    return is_public(right, span) || covers(set, span) || covers_attributes(set, span);
}

static bool permits(const struct span_set *set, enum auth_right right, const struct mvcc_span *span, unsigned level)
{
    CLEANUP(buf_fini) struct buf from = {0}, to = {0};
    bool is_permitted = permits_directly(set, right, span);

    if (!is_permitted && !span->open && !mvcc_span_is_empty(span) &&
        reserved_directories(span->from, span->point ? slice_of(NULL, 0) : span->to, level, &from, &to)) {
        struct mvcc_span directories = mvcc_span_of(buf_slice(&from), buf_slice(&to));
        is_permitted = permits_directly(set, right, &directories);
    }
    return is_permitted;
}

/* ---- checks ---- */

static bool is_superuser(const struct auth_user *u)
{
    return auth_user_has_role(u, slice_of_text(AUTH_ROOT));
}

/* Finds the principal's user. *ret_user is NULL if authentication is disabled. */
static enum status find_principal(const struct auth *a, const struct principal *principal, const struct auth_user **ret_user)
{
    *ret_user = NULL;
    if (!a->is_on)
        return ST_OK;
    if (!principal->auth_revision || !principal->user.len)
        return ST_USER_EMPTY;
    if (auth_login_has_ended(a, principal->user, principal->auth_revision))
        return ST_AUTH_OLD_REVISION;
    *ret_user = auth_find_user(a, principal->user);
    return *ret_user ? ST_OK : ST_PERMISSION_DENIED;
}

/* Finds the spans on which the principal has the right. *ret_set is NULL if there is no restriction. */
static enum status permitted_spans(const struct auth *a, const struct principal *principal, enum auth_right right,
                                   const struct span_set **ret_set)
{
    const struct auth_user *u;
    enum status st = find_principal(a, principal, &u);

    *ret_set = u && !is_superuser(u) ? spans_of_user(a, u, right) : NULL;
    return st;
}

enum status auth_authorize_at(const struct auth *a, const struct principal *principal, enum auth_right right, const struct mvcc_span *span,
                              unsigned level)
{
    const struct span_set *set;
    enum status st = permitted_spans(a, principal, right, &set);

    return st != ST_OK || !set || permits(set, right, span, level) ? st : ST_PERMISSION_DENIED;
}

enum status auth_authorize(const struct auth *a, const struct principal *principal, enum auth_right right, const struct mvcc_span *span)
{
    return auth_authorize_at(a, principal, right, span, UINT_MAX);
}

bool auth_has_permissions(const struct auth *a, const struct auth_user *u)
{
    return is_superuser(u) || spans_of_user(a, u, AUTH_READ)->count || spans_of_user(a, u, AUTH_WRITE)->count;
}

enum status auth_authorize_from(const struct auth *a, const struct principal *principal, enum auth_right right, struct slice key,
                                unsigned level, struct slice *ret_end)
{
    struct mvcc_span point = mvcc_span_of(key, slice_of(NULL, 0));
    const struct span_set *set;
    enum status st = permitted_spans(a, principal, right, &set);

    *ret_end = slice_of(NULL, 0);
    if (st != ST_OK || !set)
        return st;
    if (covers(set, &point)) {
        const struct mvcc_span *span = span_at(set, key);
        if (!span->open)
            *ret_end = span->to;
        return ST_OK;
    }
    *ret_end = key;
    return permits(set, right, &point, level) ? ST_OK : ST_PERMISSION_DENIED;
}

enum status auth_require_identity(const struct auth *a, const struct principal *principal)
{
    return !a->is_on || principal->user.len ? ST_OK : ST_USER_EMPTY;
}

enum status auth_authorize_admin(const struct auth *a, const struct principal *principal)
{
    enum status st = auth_require_identity(a, principal);
    const struct auth_user *u;

    if (!a->is_on || st != ST_OK)
        return st;
    u = auth_find_user(a, principal->user);
    if (!u)
        return ST_USER_NOT_FOUND;
    return is_superuser(u) ? ST_OK : ST_PERMISSION_DENIED;
}

enum status auth_require_current_user(const struct auth *a, const struct principal *principal)
{
    const struct auth_user *u;
    enum status st = find_principal(a, principal, &u);

    /* A JWT can be newer than this member's state, so its user may not exist here yet. */
    return st == ST_PERMISSION_DENIED && principal->auth_revision > auth_revision(a) ? ST_OK : st;
}
