/* SPDX-License-Identifier: Apache-2.0 */
/* Ranges, points, history. */
#include <string.h>

#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/record.h"

enum status mvcc_check_rev(const struct mvcc *s, mvcc_rev rev)
{
    if (rev < 0 || (rev && rev < s->compact_revision && !PLANTED(compacted_readable)))
        return ST_COMPACTED;
    return rev > mvcc_pending_revision(s) ? ST_FUTURE_REV : ST_OK;
}

/* A snapshot may lack what a compaction behind it lets go: the log has yet to say so here. */
static enum status check_readable(const struct mvcc *s, mvcc_rev rev, bool is_held)
{
    enum status st = is_held ? ST_OK : mvcc_check_rev(s, rev);

    return st == ST_OK && rev && rev < s->base && !PLANTED(dropped_history_readable) ? ST_COMPACTED : st;
}

/* Now is before a write that rests. */
static mvcc_rev rev_of(const struct mvcc *s, mvcc_rev rev)
{
    return !rev && s->txn.rests && !PLANTED(commit_visible_early) ? s->revision : rev;
}

/* What a version of a key looks like, maybe with a value that nobody asked for. Its record must be there: an index without its record is damage. */
static enum status load(struct mvcc *s, const struct version *v, bool value, struct mvcc_kv *ret_kv)
{
    uint32_t flags;
    enum status st = store_read(s, v->main, v->sub, value ? RECORD_WHOLE : RECORD_WITHOUT_VALUE, ret_kv, &flags);

    return st == ST_NOT_FOUND || (st == ST_OK && flags & RECORD_TOMBSTONE) ? ST_CORRUPT : st;
}

/* Of a revision that can be read. */
static enum status get_at(struct mvcc *s, struct slice key, mvcc_rev rev, bool value, struct mvcc_kv *ret_kv)
{
    const struct keyindex *k = index_find(s->index, key);
    struct version v;
    enum status st = k && keyindex_at(k, rev, &v, NULL) ? load(s, &v, value, ret_kv) : ST_NOT_FOUND;

    if (st == ST_OK && !value)
        ret_kv->value.len = 0;
    return st;
}

enum status mvcc_get(struct mvcc *s, struct slice key, mvcc_rev rev, bool value, struct mvcc_kv *ret_kv)
{
    enum status st = check_readable(s, rev, false);

    return st == ST_OK ? get_at(s, key, rev_of(s, rev), value, ret_kv) : st;
}

bool mvcc_counts_at(const struct mvcc *s, mvcc_rev rev)
{
    rev = rev_of(s, rev);
    return !rev || (rev == s->revision && !s->txn.subs);
}

bool mvcc_revisions(const struct mvcc *s, struct slice key, mvcc_rev *ret_create, mvcc_rev *ret_mod)
{
    const struct keyindex *k = index_find(s->index, key);
    struct version newest;
    struct generation g;

    if (!k || !keyindex_at(k, rev_of(s, 0), &newest, &g))
        return false;
    *ret_create = g.create_rev;
    *ret_mod = newest.main;
    return true;
}

bool mvcc_has_history(const struct mvcc *s, struct slice key)
{
    const struct keyindex *k = index_find(s->index, key);

    return k && (keyindex_is_alive(k) || k->main > s->compact_revision);
}

bool mvcc_changed_after(const struct mvcc *s, struct slice key, mvcc_rev rev)
{
    const struct keyindex *k = index_find(s->index, key);

    return k && k->main > rev;
}

/* What was there before a change that is held may be forgotten, and is no other key then: the next version tells since when it is there. */
bool mvcc_was_left(const struct mvcc *s, struct slice key, mvcc_rev rev)
{
    const struct keyindex *k = index_find(s->index, key);
    struct version found;
    struct generation g;

    if (k && keyindex_at(k, rev, &found, NULL))
        return found.main < rev;
    return k && keyindex_at(k, 0, &found, &g) && g.create_rev < rev;
}

int64_t mvcc_count(const struct mvcc *s, const struct mvcc_span *span)
{
    int64_t above;

    if (span->point) {
        const struct keyindex *k = index_find(s->index, span->from);
        return k && keyindex_is_alive(k);
    }
    if (mvcc_span_is_empty(span))
        return 0;
    above = span->open ? index_alive(s->index) : index_rank(s->index, span->to);
    return above - index_rank(s->index, span->from);
}

uint64_t mvcc_key_bytes(const struct mvcc *s, const struct mvcc_span *span)
{
    struct scan c;
    const struct keyindex *k = scan_from(&c, s->index, 0, span->from);
    uint64_t bytes = 0;

    for (; k && mvcc_span_contains(span, keyindex_key(k)); k = scan_next(&c))
        bytes += keyindex_key(k).len;
    return bytes;
}

/* Is the cursor's key before the end of the span? */
static bool is_inside(const struct mvcc_span *span, const struct keyindex *k)
{
    return span->open || slice_compare(keyindex_key(k), span->to) < 0;
}

/* A walk over a span under way. */
struct walk {
    struct mvcc *store;
    const struct mvcc_query *query;
    mvcc_emit_fn emit_fn;
    void *arg;
    int64_t left;   /* to emit */
    bool counting;  /* also what is not emitted any more */
    bool emitting;
    struct mvcc_range_result *result;
    mvcc_place_fn place_fn; /* of mvcc_foresee: is told what else would be read */
};

/* Has the slice seen what it may? at: where the next one begins. */
static bool slice_is_over(struct walk *w, const struct keyindex *at)
{
    if (!w->query->visit_max || (w->result->visited < w->query->visit_max && w->result->bytes < w->query->visit_bytes_max))
        return false;
    w->result->unfinished = true;
    w->result->next = keyindex_key(at);
    return true;
}

static enum status visit(struct walk *w, const struct keyindex *k)
{
    struct mvcc_kv kv;
    struct version v;
    enum status st;

    if (!keyindex_at(k, w->query->rev, &v, NULL))
        return ST_OK;
    w->result->count++;
    if (!w->emitting || v.main < w->query->min_mod)
        return ST_OK;
    if (w->left-- <= 0) {
        w->result->more = true;
        w->emitting = false;
        return ST_OK;
    }
    if (w->place_fn) {
        w->place_fn(w->arg, keyindex_key(k), (struct mvcc_position){v.main, v.sub});
        return ST_OK;
    }
    st = load(w->store, &v, w->query->values, &kv);
    if (st != ST_OK)
        return st;
    w->result->bytes += kv.key.len + kv.value.len;
    if (!w->query->values)
        kv.value.len = 0;
    w->emitting = w->emit_fn(&kv, w->arg);
    return ST_OK;
}

static enum status range_up(struct walk *w)
{
    struct scan c;
    const struct keyindex *k = scan_from(&c, w->store->index, w->query->rev, w->query->span.from);
    enum status st = ST_OK;

    while (st == ST_OK && (w->emitting || w->counting) && k && is_inside(&w->query->span, k)) {
        if (slice_is_over(w, k))
            break;
        w->result->visited++;
        st = visit(w, k);
        k = scan_next(&c);
    }
    return st;
}

static enum status range_down(struct walk *w)
{
    const struct mvcc_span *span = &w->query->span;
    struct scan c;
    const struct keyindex *k = scan_before(&c, w->store->index, w->query->rev, span->open ? NULL : &span->to), *last = NULL;
    enum status st = ST_OK;

    for (; st == ST_OK && (w->emitting || w->counting) && k; k = scan_previous(&c)) {
        if (slice_compare(keyindex_key(k), span->from) < 0 || (last && slice_is_over(w, last)))
            break;
        st = visit(w, k);
        last = k;
        w->result->visited++;
    }
    return st;
}

/* The length of the group's name if the key has a delimiter at or behind the offset; 0: it stands for itself. */
static size_t group_len(const struct mvcc_query *q, struct slice key)
{
    const uint8_t *found;

    if (key.len <= q->group_offset)
        return 0;
    found = memchr(key.data + q->group_offset, q->delimiter, key.len - q->group_offset);
    return found ? (size_t)(found - key.data) + 1 : 0;
}

/* Behind a group: the first key that cannot be in it. */
static const struct keyindex *leave_group(struct mvcc *s, struct scan *c, struct slice name, const struct mvcc_query *q)
{
    const struct keyindex *k;

    if (q->delimiter == 0xff) { /* nothing sorts behind it at this place: walk */
        while ((k = scan_next(c)) && slice_has_prefix(keyindex_key(k), name))
            continue;
        return k;
    }
    buf_clear(&s->reader.scratch_key);
    buf_append_slice(&s->reader.scratch_key, name);
    s->reader.scratch_key.data[s->reader.scratch_key.end - 1]++;
    return scan_from(c, s->index, q->rev, buf_slice(&s->reader.scratch_key));
}

/* v: of its first key; len: of its name. */
static enum status emit_group(struct walk *w, const struct keyindex *k, const struct version *v, size_t len)
{
    struct mvcc_kv kv;
    enum status st;

    w->result->count++;
    if (!w->emitting)
        return ST_OK;
    if (w->place_fn) {
        w->place_fn(w->arg, keyindex_key(k), (struct mvcc_position){v->main, v->sub});
        return ST_OK;
    }
    st = load(w->store, v, false, &kv);
    if (st != ST_OK)
        return st;
    w->result->bytes += kv.key.len + kv.value.len;
    kv.value.len = 0;
    kv.group = true;
    kv.group_is_key = kv.key.len == len;
    kv.key = slice_of(k->key, len);
    w->emitting = w->emit_fn(&kv, w->arg);
    return ST_OK;
}

/* From child to child. */
static enum status range_grouped(struct walk *w)
{
    const struct mvcc_query *q = w->query;
    struct scan c;
    const struct keyindex *k = scan_from(&c, w->store->index, q->rev, q->span.from);

    while ((w->emitting || q->count_only) && k && is_inside(&q->span, k)) {
        struct version v;
        size_t len = keyindex_at(k, q->rev, &v, NULL) ? group_len(q, keyindex_key(k)) : 0;
        if (slice_is_over(w, k))
            break;
        w->result->visited++;
        if (!len) {
            enum status st = visit(w, k);
            if (st != ST_OK)
                return st;
            k = scan_next(&c);
        } else if (w->emitting && w->left-- <= 0) {
            w->result->more = true;
            w->emitting = false;
        } else {
            enum status st = emit_group(w, k, &v, len);
            if (st != ST_OK)
                return st;
            k = leave_group(w->store, &c, slice_of(k->key, len), q);
        }
    }
    /* What the limit cut off was met, and is not among those emitted. */
    if (w->result->more && w->result->count > q->limit)
        w->result->count = q->limit;
    return ST_OK;
}

static enum status range_point(struct walk *w)
{
    const struct keyindex *k = index_find(w->store->index, w->query->span.from);

    w->result->visited = 1;
    return k ? visit(w, k) : ST_OK;
}

static enum status range_walk(struct walk *w)
{
    const struct mvcc_query *q = w->query;

    if (q->span.point)
        return range_point(w);
    if (mvcc_span_is_empty(&q->span))
        return ST_OK;
    if (q->grouped)
        return range_grouped(w);
    return q->descending ? range_down(w) : range_up(w);
}

enum status mvcc_range(struct mvcc *s, const struct mvcc_query *query, mvcc_emit_fn emit_fn, void *arg,
                       struct mvcc_range_result *ret_result)
{
    struct mvcc_range_result result = {.rev = query->rev ? query->rev : mvcc_pending_revision(s)};
    bool cheap = mvcc_counts_at(s, query->rev) && !query->grouped && !query->visit_max;
    struct mvcc_query at = *query;
    struct walk w = {.store = s,
                     .query = &at,
                     .emit_fn = emit_fn,
                     .arg = arg,
                     .left = query->limit ? query->limit : INT64_MAX,
                     .counting = !cheap && !query->no_count,
                     .emitting = !query->count_only,
                     .result = &result};
    enum status st = check_readable(s, query->rev, query->is_held);

    at.rev = rev_of(s, query->rev);
    if (st == ST_OK)
        st = range_walk(&w);
    if (st != ST_OK)
        return st;
    s->counters.index_visits += (uint64_t)result.visited;
    if (cheap)
        result.count = mvcc_count(s, &query->span);
    *ret_result = result;
    return ST_OK;
}

int64_t mvcc_foresee(struct mvcc *s, const struct mvcc_query *query, mvcc_place_fn place_fn, void *arg)
{
    struct mvcc_range_result result = {0};
    struct mvcc_query at = *query;
    struct walk w = {.store = s,
                     .query = &at,
                     .arg = arg,
                     .left = query->limit ? query->limit : INT64_MAX,
                     .emitting = true,
                     .result = &result,
                     .place_fn = place_fn};

    if (query->count_only || check_readable(s, query->rev, query->is_held) != ST_OK)
        return 0;
    at.rev = rev_of(s, query->rev);
    (void)range_walk(&w); /* it reads nothing that could fail */
    return query->span.point ? 0 : result.visited;
}

enum status mvcc_revision_time(struct mvcc *s, mvcc_rev rev, int64_t *ret_time_ns)
{
    struct mvcc_kv kv;
    uint32_t flags;
    enum status st;

    if (rev <= s->base || rev < 2)
        return ST_COMPACTED;
    st = rev > s->revision ? ST_FUTURE_REV : store_read(s, rev, 0, RECORD_WITHOUT_VALUE, &kv, &flags);
    if (st == ST_OK)
        *ret_time_ns = kv.mod_time_ns;
    return st == ST_NOT_FOUND ? ST_CORRUPT : st;
}

/* Whoever is told of the last record may read others. */
static void keep_event(struct mvcc *s)
{
    struct buf last = s->reader.scratch;

    s->reader.scratch = s->reader.event;
    s->reader.event = last;
}

static enum status tell_history(struct mvcc *s, mvcc_rev from, int64_t sub, mvcc_rev to, bool whole, mvcc_event_fn event_fn, void *arg)
{
    if (s->base && from <= s->base)
        return ST_COMPACTED;
    if (from < 2)
        from = 2; /* revision 1 is the empty store */
    if (to > s->revision)
        to = s->revision;
    for (mvcc_rev main = from; main <= to; main++) {
        uint32_t flags = 0;
        for (; !(flags & RECORD_LAST); sub++) {
            struct mvcc_event e = {.sub = sub};
            enum status st = store_read(s, main, sub, whole ? RECORD_WHOLE : RECORD_AS_STORED, &e.kv, &flags);
            if (st != ST_OK) /* a change before the last one that is not there is damage */
                return st == ST_NOT_FOUND ? ST_CORRUPT : st;
            keep_event(s);
            e.is_delete = flags & RECORD_TOMBSTONE;
            e.is_last = flags & RECORD_LAST;
            if (!event_fn(&e, arg))
                return ST_OK;
        }
        sub = 0;
    }
    return ST_OK;
}

enum status mvcc_history_from(struct mvcc *s, mvcc_rev from, int64_t sub, mvcc_rev to, mvcc_event_fn event_fn, void *arg)
{
    return tell_history(s, from, sub, to, false, event_fn, arg);
}

enum status mvcc_history(struct mvcc *s, mvcc_rev from, mvcc_rev to, mvcc_event_fn event_fn, void *arg)
{
    return tell_history(s, from, 0, to, true, event_fn, arg);
}

enum status mvcc_event_value(struct mvcc *s, const struct mvcc_event *event, struct slice *ret_value)
{
    struct mvcc_kv kv;
    uint32_t flags;
    enum status st = store_read(s, event->kv.mod_rev, event->sub, RECORD_WHOLE, &kv, &flags);

    if (st == ST_OK)
        *ret_value = kv.value;
    return st == ST_NOT_FOUND ? ST_CORRUPT : st;
}
