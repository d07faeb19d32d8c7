/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/listing_delta.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "proto/directory_ranges.h"

#define ETCD_SPAN_KEYS 4096 /* etcd loads all values of a range before it filters them */
#define BATCH_SPANS 64      /* that one transaction splits */
#define BATCH_CUTS 15       /* fewer spans than these are split into more than two parts, which saves round trips */
/* A listing is cheaper than more splits than SPLITS_MIN plus one for each KEYS_PER_SPLIT keys. */
#define SPLITS_MIN 1024
#define KEYS_PER_SPLIT 8

/* Neighboring keys of the new listing, some of which are deleted. */
struct span {
    size_t first, count;
    int64_t live_count;
};

struct delta {
    struct client *client;
    const struct key_set *old;
    struct key_set *keys; /* a deleted key becomes NULL */
    struct span *spans;   /* the queue of those to split */
    size_t span_count, span_cap;
    struct error *error;
};

static enum status fail_stale(struct delta *d)
{
    return error_set(d->error, ST_STALE, "the tree differs too much from its last listing; list it again");
}

/* ---- deleted keys ---- */

static enum status add_span(struct delta *d, struct span s)
{
    if (s.live_count < 0 || s.live_count > (int64_t)s.count || d->span_count > SPLITS_MIN + d->old->count / KEYS_PER_SPLIT)
        return fail_stale(d);
    for (size_t i = 0; !s.live_count && i < s.count; i++)
        d->keys->list[s.first + i] = NULL;
    if (s.live_count && s.live_count < (int64_t)s.count) {
        d->spans = mem_grow(d->spans, &d->span_cap, d->span_count + 1, sizeof *d->spans);
        d->spans[d->span_count++] = s;
    }
    return ST_OK;
}

static size_t count_parts(struct span s, size_t batch)
{
    size_t parts = batch < BATCH_CUTS ? 1 + BATCH_CUTS / batch : 2;

    return parts < s.count ? parts : s.count;
}

static size_t part_start(struct span s, size_t part, size_t parts)
{
    return s.first + s.count * part / parts;
}

/* The response has the counts of all parts but the last, from *at on. */
static enum status add_parts(struct delta *d, struct span s, size_t parts, const Etcdserverpb__TxnResponse *r, size_t *at)
{
    for (size_t i = 0;; i++) {
        size_t first = part_start(s, i, parts), count = part_start(s, i + 1, parts) - first;
        const Etcdserverpb__RangeResponse *part;
        if (i == parts - 1)
            return add_span(d, (struct span){first, count, s.live_count});
        part = txn_answer(r, (*at)++);
        if (!part || add_span(d, (struct span){first, count, part->count}) != ST_OK)
            return fail_stale(d);
        s.live_count -= part->count;
    }
}

static enum status split_spans(struct delta *d, size_t first, size_t count)
{
    const Etcdserverpb__TxnResponse *r = NULL;
    struct range_args range = {.rev = d->keys->rev, .count_only = true};
    CLEANUP(buf_fini) struct buf request = {0};

    for (const struct span *s = d->spans + first; s < d->spans + first + count; s++)
        for (size_t i = 1, parts = count_parts(*s, count); i < parts; i++) {
            range.key = key_of(d->keys->list[part_start(*s, i - 1, parts)]);
            range.end = key_of(d->keys->list[part_start(*s, i, parts)]);
            txn_range(&request, TXN_THEN, &range);
        }
    RETURN_IF_ERROR(rpc_call(d->client, RPC_TXN, buf_slice(&request), &d->keys->arena, &r, d->error));
    for (size_t i = first, at = 0; i < first + count; i++)
        RETURN_IF_ERROR(add_parts(d, d->spans[i], count_parts(d->spans[i], count), r, &at));
    return ST_OK;
}

static enum status drop_deleted(struct delta *d)
{
    struct key_set *k = d->keys;
    size_t kept = 0;

    for (size_t done = 0, batch; done < d->span_count; done += batch) {
        batch = d->span_count - done < BATCH_SPANS ? d->span_count - done : BATCH_SPANS;
        RETURN_IF_ERROR(split_spans(d, done, batch));
    }
    for (size_t i = 0; i < k->count; i++)
        if (k->list[i])
            k->list[kept++] = k->list[i];
    k->count = kept;
    return ST_OK;
}

/* ---- written keys ---- */

/* Appends the old keys [at, old_end) and the written ones, in key order. A written key replaces the old one. */
static void merge(struct delta *d, size_t at, size_t old_end, Mvccpb__KeyValue *const *written, size_t written_count)
{
    for (size_t w = 0; at < old_end || w < written_count;) {
        int order = at < old_end ? -1 : 1;

        if (at < old_end && w < written_count)
            order = slice_compare(key_of(d->old->list[at]), key_of(written[w]));
        key_set_append(d->keys, order < 0 ? d->old->list[at] : written[w]);
        at += order <= 0;
        w += order >= 0;
    }
}

/* Appends the keys of one range of a listing. `written` collects those that the store sends. */
static enum status read_range(struct delta *d, struct key_set *written, struct slice from, struct slice end)
{
    size_t at = key_set_lower_bound(d->old, from);
    size_t old_end = end.len ? key_set_lower_bound(d->old, end) : at + (key_set_find(d->old, from) != NULL);

    for (;; at += ETCD_SPAN_KEYS) {
        bool is_last = d->old->is_raftd || at + ETCD_SPAN_KEYS >= old_end;
        struct slice until = is_last ? end : key_of(d->old->list[at + ETCD_SPAN_KEYS]);
        size_t first = d->keys->count, before = written->count;

        RETURN_IF_ERROR(key_set_read(written, d->client, from, until, d->error));
        for (size_t i = before; i < written->count; i++)
            if (written->list[i]->mod_revision < written->min_mod_rev) /* the server ignores the filter */
                return fail_stale(d);
        merge(d, at, is_last ? old_end : at + ETCD_SPAN_KEYS, written->count ? written->list + before : NULL, written->count - before);
        RETURN_IF_ERROR(add_span(d, (struct span){first, d->keys->count - first, written->range_count}));
        if (is_last)
            return ST_OK;
        from = until;
    }
}

static void delta_fini(struct delta *d)
{
    free(d->spans);
}

enum status listing_read_delta(struct listing *l, const struct listing *old, struct client *c, struct slice prefix, int64_t rev,
                               struct error *ret_error)
{
    CLEANUP(delta_fini) struct delta d = {.client = c, .old = &old->keys, .keys = &l->keys, .error = ret_error};
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_in_key_order(prefix);
    CLEANUP(listing_fini) struct listing written = {0};

    listing_init(l, rev);
    listing_init(&written, rev);
    if (old->version.changed_rev == INT64_MAX)
        return fail_stale(&d);
    written.keys.min_mod_rev = old->version.changed_rev + 1;
    written.keys.expects_small_values = true;
    for (unsigned i = 0; i < ranges.count; i++) {
        written.first_file = written.keys.count;
        written.keys.is_keys_only = ranges.list[i].part == DIRECTORY_FILES;
        RETURN_IF_ERROR(read_range(&d, &written.keys, buf_slice(&ranges.list[i].from), buf_slice(&ranges.list[i].end)));
    }
    RETURN_IF_ERROR(listing_read_marker_sizes(&written, c, ret_error));
    arena_take(&l->keys.arena, &written.keys.arena);
    l->keys.rev = written.keys.rev;
    l->keys.is_raftd = written.keys.is_raftd;
    RETURN_IF_ERROR(drop_deleted(&d));
    l->first_file = key_set_lower_bound(&l->keys, prefix);
    listing_set_version(l, c->cluster_id);
    return ST_OK;
}
