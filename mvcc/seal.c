/* SPDX-License-Identifier: Apache-2.0 */
/* From memtable to segment: freeze here, write anywhere, take over here. */
#include <stdio.h>
#include <stdlib.h>

#include "common/limits.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/segment/state_file.h"
#include "mvcc/record/record.h"
#include "mvcc/gc/gc.h"

struct mvcc_seal {
    char dir[4096];
    bool no_sync;
    struct memtable *frozen;
    struct segment_meta meta;
    struct buf state;
    uint64_t previous; /* the last checkpoint, or 0 */
    struct mvcc_pieces pieces;
    void (*rest_fn)(void *arg); /* or NULL */
    void *rest_arg;
    mvcc_rev compact_revision;
    struct record_filter sieve;      /* what of it is written */
    struct segment *segment; /* the result */
};

bool mvcc_wants_seal(const struct mvcc *s)
{
    struct mvcc_checkpoint last;

    if (s->frozen || s->txn.rests)
        return false;
    mvcc_get_checkpoint(s, &last);
    return memtable_bytes(s->memtable) >= s->memtable_limit ||
           s->applied_index - last.applied_index >= s->entries_limit;
}

void seal_free(struct mvcc_seal *seal)
{
    if (!seal)
        return;
    segment_close(seal->segment);
    record_filter_fini(&seal->sieve);
    buf_fini(&seal->state);
    free(seal);
}

struct mvcc_seal *mvcc_seal_begin(struct mvcc *s, struct slice state)
{
    struct mvcc_seal *seal;
    struct mvcc_checkpoint last;

    if (s->txn.rests)
        return NULL;
    INVARIANT(!s->txn.writing);
    mvcc_get_checkpoint(s, &last);
    if (s->frozen || s->applied_index == last.applied_index)
        return NULL;
    seal = mem_zero(sizeof *seal);
    snprintf(seal->dir, sizeof seal->dir, "%s", s->dir);
    seal->no_sync = s->no_sync;
    seal->previous = s->checkpoint ? segment_meta(s->checkpoint)->sequence : 0;
    s->seal = seal;
    seal->compact_revision = s->compact_revision;
    seal->frozen = s->frozen = s->memtable;
    seal->meta = (struct segment_meta){
        .sequence = ++s->sequence,
        .first_rev = memtable_first_main(s->frozen),
        .next_rev = memtable_next_main(s->frozen),
        .applied_index = s->applied_index - PLANTED(applied_index_behind) + PLANTED(applied_index_ahead),
        .applied_term = s->applied_term,
        .last_time_ns = s->last_time_ns,
        .base = s->gc.is_trimming ? 0 : s->base, /* even without dead records: it tells a start which keys not to load */
    };
    if (seal->meta.base)
        record_filter_init(&seal->sieve, s, s->segments.count, &s->gc.dead);
    buf_append_slice(&seal->state, state);
    store_begin_memtable(s);
    return seal;
}

void mvcc_seal_attach(struct mvcc_seal *seal, const struct mvcc_pieces *pieces)
{
    seal->pieces = *pieces;
}

void mvcc_seal_pace(struct mvcc_seal *seal, void (*rest_fn)(void *arg), void *arg)
{
    seal->rest_fn = rest_fn;
    seal->rest_arg = arg;
}

static void rest(const struct mvcc_seal *seal, size_t *bytes)
{
    if (*bytes < SEGMENT_SYNC_BYTES)
        return;
    *bytes = 0;
    if (seal->rest_fn)
        seal->rest_fn(seal->rest_arg);
}

static enum status write_pieces(const struct mvcc_seal *seal, struct error *ret_error)
{
    const struct mvcc_pieces *p = &seal->pieces;
    struct state_file *file;
    struct buf piece = {0};
    enum status st;

    state_file_keep_only(seal->dir, seal->previous); /* none of an attempt that was cut short */
    if (!p->count)
        return ST_OK;
    st = state_file_create(seal->dir, seal->meta.sequence, &file, ret_error);
    if (st != ST_OK)
        return st;
    for (size_t i = 0; st == ST_OK && i < p->count; i++) {
        buf_clear(&piece);
        p->append_fn(p->arg, i, &piece);
        st = state_file_add(file, buf_slice(&piece), ret_error);
    }
    buf_fini(&piece);
    if (st == ST_OK)
        return state_file_finish(file, seal->meta.sequence, seal->no_sync, ret_error);
    state_file_discard(file);
    return st;
}

static enum status write_records(struct mvcc_seal *seal, struct error *ret_error)
{
    size_t count = memtable_count(seal->frozen), bytes = 0;
    struct segment_writer *w = segment_writer_new(seal->dir, seal->meta.sequence, count, memtable_bytes(seal->frozen), seal->no_sync);

    seal->meta.record_count = 0;
    dead_set_fini(&seal->sieve.kept); /* of an attempt that found no space */
    for (size_t i = 0; i < count; i++) {
        uint8_t *record = memtable_record(seal->frozen, i);
        if (!record_filter_keeps(&seal->sieve, record))
            continue;
        seal->meta.record_count++;
        bytes += record_len(record);
        if (!PLANTED(seal_drops_last) || i + 1 < count)
            segment_writer_add(w, record);
        rest(seal, &bytes);
    }
    return segment_writer_end(w, &seal->meta, buf_slice(&seal->state), &seal->segment, ret_error);
}

/* A segment counts when it has its name, so what belongs to it has one before. */
enum status mvcc_seal_write(struct mvcc_seal *seal, struct error *ret_error)
{
    enum status st = memtable_is_intact(seal->frozen) ? write_pieces(seal, ret_error) : error_set(ret_error, ST_IO, MEMTABLE_NOT_INTACT, seal->dir);

    if (st == ST_OK)
        st = write_records(seal, ret_error);
    if (st == ST_OK)
        state_file_keep_only(seal->dir, seal->meta.sequence);
    return st;
}

enum status mvcc_seal_end(struct mvcc *s, struct mvcc_seal *seal, uint64_t *ret_index, uint64_t *ret_term,
                          struct error *ret_error)
{
    enum status st = ST_OK;

    if (!seal->segment) {
        st = error_set(ret_error, ST_IO, "%s: cannot flush the memtable to a segment; check the disk", s->dir);
    } else {
        segment_set_insert(&s->segments, s->segments.count, seal->segment);
        s->checkpoint = seal->segment;
        s->gc.sealed_compact = seal->compact_revision;
        record_filter_finish(&seal->sieve, seal->segment);
        dead_set_split(&s->gc.dead, seal->meta.next_rev, &segment_get_garbage(seal->segment)->dead);
        seal->segment = NULL;
        memtable_free(s->sealed);
        s->sealed = s->frozen;
        s->frozen = NULL;
        *ret_index = seal->meta.applied_index;
        *ret_term = seal->meta.applied_term;
    }
    s->seal = NULL;
    seal_free(seal);
    return st;
}
