/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/state/auth/lease_access.h"

#include "common/cleanup.h"
#include "proto/reserved.h"
#include "raftd/state/auth/lease_permissions.h"
#include "raftd/state/kv/author.h"
#include "raftd/state/state.h"

static bool has_owners(const struct state *s, const struct key_family *f)
{
    return f->is_owned && f->since <= s->members.level;
}

static bool is_exempt(const struct state *s, const struct principal *who)
{
    return s->members.level < LEVEL_0_3 || auth_authorize_admin(&s->auth, who) == ST_OK;
}

struct search {
    struct slice user;
    bool found_other_owner;
};

static bool check_author(const struct mvcc_kv *kv, void *arg)
{
    struct search *search = arg;

    search->found_other_owner = kv->lease && author_compare(kv->author, search->user) == AUTHOR_IS_OTHER_USER;
    return !search->found_other_owner;
}

/* span: contains only owner keys. */
static enum status check_authors(const struct state *s, const struct principal *who, const struct mvcc_span *span)
{
    struct search search = {.user = who->user};
    struct mvcc_query query = {.span = *span, .no_count = true};
    struct mvcc_range_result result;

    RETURN_IF_ERROR(mvcc_range(s->store, &query, check_author, &search, &result));
    return search.found_other_owner ? ST_PERMISSION_DENIED : ST_OK;
}

static enum status check_owner(const struct state *s, const struct principal *who, int64_t id)
{
    const struct leases *leases = &s->leases;

    if (is_exempt(s, who) || !leases_find(leases, id))
        return ST_OK;
    for (const struct key_family *f = key_families; f < key_families + FAMILY_COUNT; f++) {
        struct chunk_table_cursor place;
        struct slice key;
        if (!has_owners(s, f))
            continue;
        place = lease_keys_from(leases, id, f->prefix);
        if (lease_next_key(leases, id, &place, &key) && slice_has_prefix(key, f->prefix))
            return check_authors(s, who, &(struct mvcc_span){.from = key, .point = true});
    }
    return ST_OK;
}

enum status state_authorize_lease(const struct state *s, const struct principal *who, enum auth_right right, int64_t id)
{
    RETURN_IF_ERROR(lease_permissions_check(s, who, right, id));
    return right == AUTH_WRITE ? check_owner(s, who, id) : ST_OK;
}

/* Returns false if the span has no key in the range. */
static bool intersect(const struct mvcc_span *span, const struct mvcc_span *range, struct mvcc_span *ret_span)
{
    struct mvcc_span both = span->point ? *span : *range;

    if (!span->point && slice_compare(span->from, both.from) > 0)
        both.from = span->from;
    if (!span->point && !span->open && slice_compare(span->to, both.to) < 0)
        both.to = span->to;
    if (span->point ? !mvcc_span_contains(range, span->from) : mvcc_span_is_empty(&both))
        return false;
    *ret_span = both;
    return true;
}

enum status lease_access_check_keys(const struct state *s, const struct principal *who, const struct mvcc_span *span)
{
    CLEANUP(buf_fini) struct buf end = {0};

    if (span->point && !family_of(span->from))
        return ST_OK;
    for (const struct key_family *f = key_families; f < key_families + FAMILY_COUNT; f++) {
        struct mvcc_span range, part;
        if (!has_owners(s, f))
            continue;
        family_range_end(f, &end);
        range = mvcc_span_of(f->prefix, buf_slice(&end));
        if (intersect(span, &range, &part) && !is_exempt(s, who))
            RETURN_IF_ERROR(check_authors(s, who, &part));
    }
    return ST_OK;
}
