/* SPDX-License-Identifier: Apache-2.0 */
/* Its segments, and where a record is. */
#include <inttypes.h>

#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/delta.h"
#include "mvcc/segment/state_file.h"
#include "mvcc/record/record.h"

struct mvcc_span mvcc_span_of(struct slice key, struct slice range_end)
{
    struct mvcc_span span = {.from = key, .to = range_end};

    if (!range_end.len)
        span.point = true;
    else if (range_end.len == 1 && range_end.data[0] == 0)
        span.open = true;
    return span;
}

bool mvcc_span_is_empty(const struct mvcc_span *span)
{
    return !span->point && !span->open && slice_compare(span->from, span->to) >= 0;
}

bool mvcc_span_contains(const struct mvcc_span *span, struct slice key)
{
    if (span->point)
        return slice_equal(span->from, key);
    return slice_compare(key, span->from) >= 0 && (span->open || slice_compare(key, span->to) < 0);
}

static enum status read_segment(struct mvcc *s, struct mvcc_position at, bool value)
{
    struct segment *seg = segment_set_find(&s->segments, at.main);
    enum status st = !seg ? ST_NOT_FOUND : segment_set_open_file(&s->segments, seg);

    if (st == ST_BUSY)
        return ST_IO; /* the state machine would take ST_BUSY for the entry's result, and only this member would skip the entry */
    return st == ST_OK ? segment_get(seg, at.main, at.sub, value, &s->reader.scratch) : st;
}

/* ---- life ---- */

void mvcc_get_checkpoint(const struct mvcc *s, struct mvcc_checkpoint *ret_checkpoint)
{
    const struct segment *newest = s->checkpoint;

    *ret_checkpoint = (struct mvcc_checkpoint){0};
    if (!newest)
        return;
    ret_checkpoint->applied_index = segment_meta(newest)->applied_index;
    ret_checkpoint->applied_term = segment_meta(newest)->applied_term;
    ret_checkpoint->state = segment_state(newest);
}

enum status mvcc_read_pieces(const struct mvcc *s, mvcc_piece_fn piece_fn, void *arg, struct error *ret_error)
{
    return s->checkpoint ? state_file_read(s->dir, segment_meta(s->checkpoint)->sequence, piece_fn, arg, ret_error) : ST_OK;
}

/* ---- where a record is ---- */

const struct memtable *store_memtable_of(const struct mvcc *s, int64_t main)
{
    if (main >= memtable_first_main(s->memtable))
        return s->memtable;
    return s->frozen && main >= memtable_first_main(s->frozen) ? s->frozen : NULL;
}

void store_note_damage(struct mvcc *s, int64_t main, int64_t sub)
{
    if (s->reader.damaged)
        return;
    s->reader.damaged = true;
    s->reader.damaged_main = main;
    s->reader.damaged_sub = sub;
}

static enum status find_record(struct mvcc *s, struct mvcc_position at, bool value, const uint8_t **ret_record)
{
    const struct memtable *t = store_memtable_of(s, at.main);

    s->counters.record_reads++;
    if (t) {
        *ret_record = memtable_get(t, at.main, at.sub);
    } else {
        enum status st = read_segment(s, at, value);
        if (st != ST_OK) {
            store_note_damage(s, at.main, at.sub);
            return st;
        }
        *ret_record = s->reader.scratch.data + s->reader.scratch.start;
    }
    return *ret_record ? ST_OK : ST_NOT_FOUND;
}

static enum status find_base(void *store, struct mvcc_position at, const uint8_t **ret_record)
{
    return find_record(store, at, true, ret_record);
}

static enum status make_whole(struct mvcc *s, const uint8_t **record)
{
    enum status st = delta_materialize(*record, find_base, s, &s->reader.whole);
    struct buf whole = s->reader.whole;

    if (st != ST_OK)
        return st;
    s->reader.whole = s->reader.scratch;
    s->reader.scratch = whole;
    *record = whole.data + whole.start;
    return ST_OK;
}

enum status store_find(struct mvcc *s, struct mvcc_position at, enum record_extent extent, const uint8_t **ret_record)
{
    enum status st = find_record(s, at, extent != RECORD_WITHOUT_VALUE, ret_record);

    if (st != ST_OK || extent != RECORD_WHOLE || !record_is_delta(*ret_record))
        return st;
    st = make_whole(s, ret_record);
    if (st != ST_OK)
        store_note_damage(s, at.main, at.sub);
    return st;
}

enum status store_read(struct mvcc *s, int64_t main, int64_t sub, enum record_extent extent, struct mvcc_kv *ret_kv, uint32_t *ret_flags)
{
    const uint8_t *record = NULL;
    enum status st = store_find(s, (struct mvcc_position){main, sub}, extent, &record);
    struct delta change;
    int64_t sub_inside;

    if (st != ST_OK)
        return st;
    record_decode(record, ret_kv, &sub_inside, ret_flags);
    if (extent == RECORD_AS_STORED && *ret_flags & RECORD_FORMS && delta_get_change(record, &change)) {
        ret_kv->value.len = 0;
        ret_kv->part = change.patch;
        ret_kv->part_of = change.before.main;
    }
    return ST_OK;
}

/* Is the key there at that revision, as this change left it? */
static bool is_newest(const struct mvcc *s, const struct change *c, mvcc_rev rev)
{
    const struct keyindex *k = index_find(s->index, c->kv.key);
    struct version v;

    return k && keyindex_at(k, rev, &v, NULL) && v.main == c->kv.mod_rev && v.sub == c->sub;
}

/* Reads the record for a walk. A corrupt one is no error if it is hidden, because its key is enough to tell that. */
static enum status read_change(struct mvcc *s, struct mvcc_position at, mvcc_rev base, struct change *ret_change)
{
    const struct memtable *t = store_memtable_of(s, at.main);
    struct segment *seg = t ? NULL : segment_set_find(&s->segments, at.main);
    enum status st = t ? ST_OK : read_segment(s, at, true);
    struct change c = {.is_corrupt = st == ST_CORRUPT || st == ST_NOT_FOUND};

    if (c.is_corrupt && seg && at.main <= base && !PLANTED(dead_record_needed))
        st = segment_salvage(seg, at, &s->reader.scratch);
    if (st == ST_OK)
        c.record = t ? memtable_get(t, at.main, at.sub) : buf_slice(&s->reader.scratch).data;
    if (c.record) {
        record_decode(c.record, &c.kv, &c.sub, &c.flags);
        c.is_hidden = at.main <= base && !is_newest(s, &c, base + 1); /* what the next revision replaced is gone as well */
    }
    if (!c.record || (c.is_corrupt && !c.is_hidden)) { /* a revision without its last change is damage too */
        if (!t)
            store_note_damage(s, at.main, at.sub);
        return st == ST_IO ? ST_IO : ST_CORRUPT;
    }
    if (c.is_corrupt && at.main <= s->base && !is_newest(s, &c, s->gc.seen_from)) /* a rewrite drops it */
        segment_get_garbage(seg)->is_flawed = true;
    *ret_change = c;
    return ST_OK;
}

enum status store_next(struct mvcc *s, struct mvcc_position *at, mvcc_rev upto, mvcc_rev base, struct change *ret_change)
{
    enum status st = ST_OK;
    struct segment *seg;

    while (at->main <= upto && (seg = segment_set_find(&s->segments, at->main)) && segment_meta(seg)->base) {
        st = segment_set_open_file(&s->segments, seg);
        if (st == ST_OK)
            st = segment_seek(seg, at);
        if (st != ST_OK)
            store_note_damage(s, at->main, at->sub);
        if (st != ST_OK || at->main < segment_meta(seg)->next_rev)
            break;
    }
    if (st != ST_OK || at->main > upto)
        return st == ST_OK ? ST_NOT_FOUND : st;
    st = read_change(s, *at, base, ret_change);
    if (st != ST_OK)
        return st;
    position_advance(at, ret_change->flags & RECORD_LAST);
    return ST_OK;
}

/* ---- looking at it ---- */

mvcc_rev mvcc_revision(const struct mvcc *s)
{
    return s->revision;
}

mvcc_rev mvcc_pending_revision(const struct mvcc *s)
{
    return s->revision + (store_shows_write(s) ? 1 : 0);
}

mvcc_rev mvcc_compact_revision(const struct mvcc *s)
{
    return s->compact_revision;
}

bool mvcc_is_damaged(const struct mvcc *s)
{
    return s->reader.damaged;
}

void mvcc_get_damage(const struct mvcc *s, struct error *ret_what)
{
    const struct segment *seg = segment_set_find(&s->segments, s->reader.damaged_main);
    char path[MVCC_FILE_BYTES];

    if (seg)
        segment_path(s->dir, segment_meta(seg)->sequence, path);
    error_set(ret_what, ST_CORRUPT, "revision %" PRId64 ", change %" PRId64 ", in %s", s->reader.damaged_main, s->reader.damaged_sub,
              seg ? path : s->dir);
}

uint64_t mvcc_applied_index(const struct mvcc *s)
{
    return s->applied_index - s->txn.rests;
}

void store_begin_memtable(struct mvcc *s)
{
    s->memtable = memtable_new(s->revision + 1);
    memtable_allow_spill(s->memtable, s->dir, s->spill_bytes);
}

struct mvcc_spill_backlog mvcc_retry_spill(struct mvcc *s)
{
    if (memtable_spill_backlog(s->memtable).bytes)
        memtable_spill(s->memtable);
    return memtable_spill_backlog(s->memtable);
}

uint64_t mvcc_written_bytes(const struct mvcc *s)
{
    return memtable_bytes(s->memtable);
}

uint64_t mvcc_index_bytes(const struct mvcc *s)
{
    return index_bytes(s->index);
}

void mvcc_get_stats(const struct mvcc *s, struct mvcc_stats *ret_stats)
{
    *ret_stats = (struct mvcc_stats){
        .keys = index_alive(s->index),
        .revisions = index_versions(s->index),
        .index_bytes = index_bytes(s->index),
        .memtable_bytes = memtable_bytes(s->memtable) + (s->frozen ? memtable_bytes(s->frozen) : 0),
        .frozen_bytes = s->frozen ? memtable_bytes(s->frozen) : 0,
        .segments = (unsigned)s->segments.count,
    };
    for (size_t i = 0; i < s->segments.count; i++)
        ret_stats->disk_bytes += segment_file_bytes(s->segments.list[i]);
}
