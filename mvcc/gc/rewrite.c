/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rewrites a run of adjacent segments as one segment without their dead records. The store's thread chooses the run and installs the
 * result; any thread may write it.
 */
#include "mvcc/gc/gc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"

#define FREE_SPACE_DIVISOR 2 /* a merged segment may take half of the free space */
#define TINY_DIVISOR 64      /* a tiny segment has less than this fraction of a memtable */

struct mvcc_rewrite {
    char dir[4096];
    bool no_sync;
    struct segment **from; /* owned by the store until is_replaced */
    size_t count;
    bool is_replaced;
    bool is_repair; /* a source is corrupt, but has lost nothing */
    struct record_filter filter;
    struct segment_meta meta;
    struct segment *segment; /* the result */
    /* progress */
    struct segment_writer *writer;
    size_t at;                 /* index of the current source in `from` */
    bool is_corrupt;           /* that source cannot be read */
    struct mvcc_position next; /* the next record to read from it */
    uint64_t batch_bytes, expected_bytes;
};

/* ---- filtering records ---- */

/* Returns a revision such that the segment holds no record of a key that was deleted up to it. */
static mvcc_rev clean_rev(const struct mvcc *s, struct segment *seg)
{
    return !segment_get_garbage(seg)->dead.count && !s->gc.is_trimming ? s->base : segment_meta(seg)->base;
}

/* Returns the lowest clean_rev of the segments before index `at`. */
static mvcc_rev clean_before(const struct mvcc *s, size_t at)
{
    mvcc_rev clean = s->base;

    for (size_t i = 0; i < at; i++)
        if (clean_rev(s, s->segments.list[i]) < clean)
            clean = clean_rev(s, s->segments.list[i]);
    return clean;
}

void record_filter_init(struct record_filter *x, const struct mvcc *s, size_t at, struct dead_set *dead)
{
    *x = (struct record_filter){.dead = *dead};
    *dead = (struct dead_set){0};
    x->clean = clean_before(s, at);
}

bool record_filter_keeps(struct record_filter *x, const uint8_t *record)
{
    struct mvcc_kv kv;
    uint32_t flags;
    int64_t sub;

    if (!x->dead.count)
        return true;
    if (!x->is_sorted)
        dead_set_sort(&x->dead);
    x->is_sorted = true;
    record_decode(record, &kv, &sub, &flags);
    if (!dead_set_has(&x->dead, kv.mod_rev, sub))
        return true;
    if (flags & RECORD_TOMBSTONE && kv.mod_rev > x->clean && !PLANTED(deletion_not_kept)) {
        dead_set_add(&x->kept, kv.mod_rev, sub);
        return true;
    }
    return false;
}

void record_filter_finish(struct record_filter *x, struct segment *seg)
{
    struct segment_garbage *w = segment_get_garbage(seg);

    w->kept = x->kept.count;
    w->clean = x->clean;
    dead_set_move(&x->kept, &w->dead);
}

void record_filter_fini(struct record_filter *x)
{
    dead_set_fini(&x->dead);
    dead_set_fini(&x->kept);
}

/* ---- choosing segments ---- */

static uint64_t alive_bytes(struct segment *seg)
{
    const struct segment_meta *m = segment_meta(seg);
    uint64_t dead = segment_get_garbage(seg)->dead.count, bytes = segment_get_garbage(seg)->bytes;

    if (dead >= m->record_count)
        return 0;
    if (bytes) /* too high for a segment of release 0.3.0, whose padding counts as alive */
        return segment_file_bytes(seg) > bytes ? segment_file_bytes(seg) - bytes : 0;
    return (uint64_t)((double)segment_file_bytes(seg) * (double)(m->record_count - dead) / (double)m->record_count);
}

static uint64_t dead_bytes(struct segment *seg)
{
    return segment_file_bytes(seg) - alive_bytes(seg);
}

uint64_t mvcc_dead_bytes(const struct mvcc *s)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < s->segments.count; i++)
        if (segment_get_garbage(s->segments.list[i])->dead.count)
            bytes += dead_bytes(s->segments.list[i]);
    return bytes;
}

static bool is_checkpoint(const struct mvcc *s, size_t at)
{
    return s->segments.list[at] == s->checkpoint;
}

/* Returns how many dead records a rewrite would drop, which excludes tombstones that must still be kept. */
static uint64_t removable_records(const struct mvcc *s, size_t at)
{
    const struct segment_garbage *w = segment_get_garbage(s->segments.list[at]);

    return w->kept && clean_before(s, at) <= w->clean ? w->dead.count - w->kept : w->dead.count;
}

void mvcc_set_room(struct mvcc *s, uint64_t bytes, bool is_scarce)
{
    s->gc.room_bytes = bytes;
    s->gc.is_scarce = is_scarce;
}

static bool is_worth_rewriting(const struct mvcc *s, uint64_t dead, uint64_t all)
{
    return (s->gc.is_scarce ? 8 : 2) * dead >= all;
}

static bool is_mostly_dead(const struct mvcc *s, size_t at)
{
    struct segment *seg = s->segments.list[at];

    return is_worth_rewriting(s, removable_records(s, at), segment_meta(seg)->record_count) ||
           is_worth_rewriting(s, segment_get_garbage(seg)->bytes, segment_file_bytes(seg));
}

uint64_t mvcc_reclaimable_bytes(const struct mvcc *s)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < s->segments.count; i++)
        if (!is_checkpoint(s, i) && is_mostly_dead(s, i))
            bytes += dead_bytes(s->segments.list[i]);
    return bytes;
}

/*
 * Returns how many adjacent segments from index `at` on fit into one. The first only has to fit into the free space. The size is
 * limited because sources and result exist side by side: a segment that is made now must still be rewritable when space is scarce.
 */
static size_t run_length(const struct mvcc *s, size_t at, bool dead_only)
{
    uint64_t files = 0, bytes = 0;
    uint64_t bytes_max = MIN(s->gc.room_bytes / FREE_SPACE_DIVISOR, REWRITE_BYTES_MAX);
    size_t i = at;

    for (; i < s->segments.count && !is_checkpoint(s, i); i++) {
        bytes += alive_bytes(s->segments.list[i]);
        files += segment_file_size(s->segments.list[i]);
        if (bytes > s->gc.room_bytes)
            break;
        if (i > at && (bytes > bytes_max || files > REWRITE_FILES_BYTES_MAX))
            break;
        if (segment_get_garbage(s->segments.list[i])->is_stuck)
            break;
        if (dead_only && !is_mostly_dead(s, i))
            break;
    }
    return i - at;
}

/* Finds the first segment that forces later ones to keep tombstones, if kept tombstones exceed a quarter of all records. */
static bool find_blocker(const struct mvcc *s, size_t *ret_at)
{
    uint64_t kept = 0, records = 0;

    for (size_t i = 0; i < s->segments.count; i++) {
        kept += segment_get_garbage(s->segments.list[i])->kept;
        records += segment_meta(s->segments.list[i])->record_count;
    }
    for (*ret_at = 0; kept > records / 4 && *ret_at < s->segments.count; ++*ret_at)
        if (!is_checkpoint(s, *ret_at) && !segment_get_garbage(s->segments.list[*ret_at])->is_stuck && removable_records(s, *ret_at))
            return true;
    return false;
}

/* Chooses the first run of segments that starts with one of an older format. */
static size_t choose_outdated(const struct mvcc *s, size_t *ret_at)
{
    for (*ret_at = 0; *ret_at < s->segments.count; ++*ret_at) {
        bool is_outdated = segment_meta(s->segments.list[*ret_at])->format != SEGMENT_FORMAT_CHUNKED;
        size_t count = is_outdated ? run_length(s, *ret_at, false) : 0;

        if (count)
            return count;
    }
    return 0;
}

static bool find_flawed(const struct mvcc *s, size_t *ret_at)
{
    for (*ret_at = 0; *ret_at < s->segments.count; ++*ret_at)
        if (segment_get_garbage(s->segments.list[*ret_at])->is_flawed && run_length(s, *ret_at, false))
            return true;
    return false;
}

/* Chooses a run in a store that was never compacted. Its periodic checkpoints leave tiny segments, which would pile up. */
static size_t choose_uncompacted(const struct mvcc *s, size_t *ret_at)
{
    size_t tiny = 0;

    if (find_flawed(s, ret_at))
        return 1;
    for (size_t i = 0; i < s->segments.count; i++) {
        tiny = segment_file_bytes(s->segments.list[i]) < s->memtable_limit / TINY_DIVISOR ? tiny + 1 : 0;
        *ret_at = i + 1 - tiny;
        if (tiny == REWRITE_SMALL_MIN && run_length(s, *ret_at, false) >= tiny)
            return tiny;
        tiny -= tiny == REWRITE_SMALL_MIN;
    }
    return choose_outdated(s, ret_at);
}

/*
 * Chooses a run, in order of preference: a flawed segment, mostly dead segments, many small ones, one that forces others to keep
 * tombstones, or an older format. Returns its length.
 */
static size_t choose(const struct mvcc *s, size_t *ret_at)
{
    size_t count;

    if (find_flawed(s, ret_at))
        return 1;
    for (*ret_at = 0; *ret_at < s->segments.count; ++*ret_at) {
        count = run_length(s, *ret_at, true);
        if (count > 1 || (count && removable_records(s, *ret_at)))
            return count;
    }
    for (*ret_at = 0; *ret_at < s->segments.count; ++*ret_at) {
        count = run_length(s, *ret_at, false);
        if (count >= REWRITE_SMALL_MIN)
            return count;
    }
    if (find_blocker(s, ret_at))
        return 1;
    if (store_awaits_weighing(s)) /* the estimate may find more dead bytes */
        return 0;
    return choose_outdated(s, ret_at);
}

/* ---- rewriting ---- */

/*
 * Returns whether the versions that replaced the dead records are in segments and the checkpoint's compact revision is after the
 * base. Otherwise a restart after the rewrite could miss a key, or changes that a watch may still ask for.
 */
static bool is_sealed(const struct mvcc *s)
{
    if (!s->checkpoint)
        return false;
    if (s->gc.seen_from < segment_meta(s->checkpoint)->next_rev && s->base < s->gc.sealed_compact)
        return true;
    return PLANTED(successor_not_sealed);
}

struct mvcc_rewrite *mvcc_rewrite_begin(struct mvcc *s)
{
    struct mvcc_rewrite *r;
    size_t at, count;

    if (s->gc.rewrite || s->gc.is_trimming)
        return NULL;
    if (s->base && !is_sealed(s))
        return NULL;
    count = s->base ? choose(s, &at) : choose_uncompacted(s, &at);
    if (!count)
        return NULL;
    r = mem_zero(sizeof *r);
    snprintf(r->dir, sizeof r->dir, "%s", s->dir);
    r->no_sync = s->no_sync;
    r->batch_bytes = s->memtable_limit;
    r->count = count;
    r->from = mem_alloc(count * sizeof(struct segment *));
    memcpy(r->from, s->segments.list + at, count * sizeof(struct segment *));
    r->meta = (struct segment_meta){.sequence = ++s->sequence,
                                    .first_rev = segment_meta(r->from[0])->first_rev,
                                    .next_rev = segment_meta(r->from[count - 1])->next_rev,
                                    .last_time_ns = segment_meta(r->from[count - 1])->last_time_ns,
                                    .base = s->base};
    record_filter_init(&r->filter, s, at, &(struct dead_set){0});
    for (size_t i = 0; i < count; i++) {
        struct segment_garbage *garbage = segment_get_garbage(r->from[i]);
        r->is_repair |= garbage->is_flawed;
        r->expected_bytes += alive_bytes(r->from[i]);
        dead_set_move(&garbage->dead, &r->filter.dead); /* constant time */
        garbage->weighed = garbage->bytes = 0;
    }
    s->gc.rewrite = r;
    return r;
}

/* The checkpoint segment cannot be rewritten until a seal creates a newer one. */
bool mvcc_rewrite_awaits_seal(const struct mvcc *s)
{
    size_t at;

    if (s->gc.is_trimming || !s->base || is_sealed(s))
        return false;
    if (is_worth_rewriting(s, s->gc.dead.count, memtable_count(s->memtable)))
        return true;
    if (choose(s, &at))
        return true;
    return s->segments.count && is_mostly_dead(s, s->segments.count - 1);
}

struct base_lookup {
    struct segment *from;
    struct buf found;
};

static enum status find_in_segment(void *arg, struct mvcc_position at, const uint8_t **ret_record)
{
    struct base_lookup *f = arg;

    RETURN_IF_ERROR(segment_get(f->from, at.main, at.sub, true, &f->found));
    *ret_record = f->found.data + f->found.start;
    return ST_OK;
}

static bool loses_base(const struct mvcc_rewrite *r, const uint8_t *record)
{
    struct delta p;

    if (!r->filter.dead.count || !delta_decode(record, &p))
        return false;
    return dead_set_has(&r->filter.dead, p.before.main, p.before.sub) && !PLANTED(patched_without_base);
}

/*
 * Writes the whole value in place of a delta whose base is dead. Only a delta that was written in format 1 or 2 can lose its base, which is
 * in the same segment. delta_chains.h keeps the bases of all others alive.
 */
static enum status write_record(struct mvcc_rewrite *r, struct segment *from, uint8_t *record)
{
    struct base_lookup f = {.from = from};
    CLEANUP(buf_fini) struct buf whole = {0};
    enum status st = ST_OK;

    if (loses_base(r, record)) {
        st = delta_materialize(record, find_in_segment, &f, &whole);
        record = st == ST_OK ? whole.data + whole.start : NULL;
    }
    if (st == ST_OK) {
        segment_writer_add(r->writer, record);
        r->meta.record_count++;
    }
    buf_fini(&f.found);
    return st;
}

/* Copies the next record of the current source unless it is dead. A dead one may be corrupt. */
static enum status copy_next(struct mvcc_rewrite *r, struct buf *record)
{
    struct segment *from = r->from[r->at];
    enum status st = segment_next(from, &r->next, record);

    if (st != ST_CORRUPT) {
        if (st != ST_OK || !record_filter_keeps(&r->filter, record->data + record->start))
            return st;
        return write_record(r, from, record->data + record->start);
    }
    RETURN_IF_ERROR(segment_salvage(from, r->next, record));
    if (record_filter_keeps(&r->filter, record->data + record->start)) {
        if (!record_may_be_sent(record->data + record->start))
            return ST_CORRUPT;
        RETURN_IF_ERROR(write_record(r, from, record->data + record->start));
    }
    position_advance(&r->next, record_is_last(record->data + record->start));
    r->is_repair = true;
    return ST_OK;
}

/* Copies records of the current source until it ends or *bytes reaches the batch size. */
static enum status copy_batch(struct mvcc_rewrite *r, uint64_t *bytes, struct error *ret_error)
{
    struct segment *from = r->from[r->at];
    struct buf record = {0};
    enum status st = ST_OK;

    if (r->next.main < segment_meta(from)->first_rev)
        r->next = (struct mvcc_position){.main = segment_meta(from)->first_rev};
    while (*bytes < r->batch_bytes && (st = copy_next(r, &record)) == ST_OK)
        *bytes += buf_len(&record);
    buf_fini(&record);
    segment_release_file(from);
    r->at += st == ST_NOT_FOUND; /* only segment_next returns this status */
    r->is_corrupt = st == ST_CORRUPT;
    if (st == ST_OK || st == ST_NOT_FOUND)
        return ST_OK;
    return error_set(ret_error, st, "%s: cannot read segment %llu after revision %lld", r->dir,
                     (unsigned long long)segment_meta(from)->sequence, (long long)r->next.main);
}

static void begin_writing(struct mvcc_rewrite *r)
{
    uint64_t records = 0;

    for (size_t i = 0; i < r->count; i++)
        records += segment_meta(r->from[i])->record_count;
    records -= r->filter.dead.count < records ? r->filter.dead.count : records;
    r->writer = segment_writer_new(r->dir, r->meta.sequence, records, r->expected_bytes, r->no_sync);
}

static void cancel_writing(struct mvcc_rewrite *r)
{
    if (r->writer)
        segment_writer_cancel(r->writer);
    r->writer = NULL;
}

enum status mvcc_rewrite_write(struct mvcc_rewrite *r, bool *ret_is_whole, struct error *ret_error)
{
    enum status st;
    uint64_t bytes = 0;

    if (!r->writer)
        begin_writing(r);
    while (r->at < r->count && bytes < r->batch_bytes) {
        st = copy_batch(r, &bytes, ret_error);
        if (st != ST_OK) {
            cancel_writing(r);
            return st;
        }
    }
    if (r->at < r->count) {
        *ret_is_whole = false;
        return ST_OK;
    }
    st = segment_writer_end(r->writer, &r->meta, slice_of(NULL, 0), &r->segment, ret_error);
    r->writer = NULL;
    if (st == ST_OK)
        *ret_is_whole = true;
    return st;
}

/* Reading the record again marks the store as damaged, unless the record is compacted and only a hold keeps it. */
static void note_corrupt_source(struct mvcc *s, const struct mvcc_rewrite *r)
{
    struct mvcc_position at = r->next;
    struct change ignored;

    segment_get_garbage(r->from[r->at])->is_stuck = true;
    (void)!store_next(s, &at, at.main, s->compact_revision > s->base ? s->compact_revision - 1 : s->base, &ignored);
}

void mvcc_rewrite_end(struct mvcc *s, struct mvcc_rewrite *r)
{
    size_t at = 0;

    INVARIANT(s->gc.rewrite == r);
    s->gc.rewrite = NULL;
    if (!r->segment) {
        bool may_have_died = r->is_corrupt && segment_get_garbage(r->from[r->at])->dead.count; /* during the rewrite */
        dead_set_each(&r->filter.dead, store_forget, s);                                       /* return them to their segments */
        if (r->is_corrupt && !may_have_died)
            note_corrupt_source(s, r);
        return;
    }
    while (s->segments.list[at] != r->from[0])
        at++;
    for (size_t i = 0; i < r->count; i++) {
        dead_set_move(&segment_get_garbage(r->from[i])->dead, &segment_get_garbage(r->segment)->dead);
        segment_set_remove(&s->segments, at);
    }
    record_filter_finish(&r->filter, r->segment);
    segment_set_insert(&s->segments, at, r->segment);
    r->segment = NULL;
    r->is_replaced = true;
    if (s->reader.damaged_main >= r->meta.first_rev && s->reader.damaged_main < r->meta.next_rev)
        s->reader.damaged = false; /* every record that is still needed could be read */
}

bool mvcc_rewrite_has_repaired(const struct mvcc_rewrite *r)
{
    return r->is_replaced && r->is_repair;
}

void mvcc_rewrite_free(struct mvcc_rewrite *r)
{
    if (!r)
        return;
    cancel_writing(r);
    for (size_t i = 0; r->is_replaced && i < r->count; i++) {
        segment_remove(r->dir, segment_meta(r->from[i])->sequence);
        segment_close(r->from[i]);
    }
    segment_close(r->segment);
    record_filter_fini(&r->filter);
    free(r->from);
    free(r);
}
