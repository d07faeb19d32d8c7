/* SPDX-License-Identifier: Apache-2.0 */
/* Records out of one store and into another. */
#include "mvcc/transfer.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/codec.h"
#include "common/file.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/delta.h"
#include "mvcc/segment/state_file.h"
#include "mvcc/record/record.h"

#define FIRST_MAIN 2 /* revision 1 is the empty store */
#define BASE_RECORD 1 /* in its place: what says that the stream begins with a base */
#define SUBS_MAX (1ll << 31)
#define FIRST_SEGMENT_SHARE 16 /* of an import, against the size of a sealed one */
#define READ_AHEAD_BYTES (256u * 1024u)
#define HIDDEN_BYTES_MAX (4u << 20) /* that are read for nothing, in one call */

/* ---- out ---- */

mvcc_rev mvcc_base(const struct mvcc *s)
{
    return s->base;
}

struct mvcc_position mvcc_export_begin(const struct mvcc *s, mvcc_rev held)
{
    bool goes_on = held >= FIRST_MAIN && (held >= s->base || PLANTED(base_not_sent));

    return (struct mvcc_position){.main = goes_on ? held + 1 : s->base ? BASE_RECORD : FIRST_MAIN};
}

static void append_record(struct buf *out, const struct mvcc_kv *kv, int64_t sub, uint32_t flags)
{
    size_t len = record_bytes(kv);
    uint8_t *record = buf_reserve(out, len);

    record_encode(record, kv, sub, flags);
    record_seal(record, len);
    buf_commit(out, len);
}

/*
 * As it is stored, so that a member that holds the changes of a long value does not send it once for each. The receiver needs the record that this one
 * builds on; up to the base it may not have that.
 */
static enum status export_change(struct mvcc *s, const struct change *c, struct buf *out)
{
    const uint8_t *record = c->record;
    enum status st = ST_OK;
    struct delta p;
    uint8_t *copy;
    size_t len;

    if (delta_decode(record, &p) && p.before.main <= s->base)
        st = store_find(s, (struct mvcc_position){c->kv.mod_rev, c->sub}, RECORD_WHOLE, &record);
    if (st != ST_OK)
        return st;
    len = record_len(record);
    copy = buf_reserve(out, len);
    memcpy(copy + RECORD_SEAL_BYTES, record + RECORD_SEAL_BYTES, len - RECORD_SEAL_BYTES); /* the checksum may be in the making */
    record_seal(copy, len);
    buf_commit(out, len);
    return ST_OK;
}

enum status mvcc_export(struct mvcc *s, struct mvcc_position *at, mvcc_rev upto, size_t bytes_max, unsigned records_max,
                        struct buf *out)
{
    size_t begin = buf_len(out), hidden = 0;

    INVARIANT(upto <= s->revision);
    if (at->main == BASE_RECORD) {
        append_record(out, &(struct mvcc_kv){.mod_rev = s->base}, 0, RECORD_BASE);
        at->main = FIRST_MAIN;
    }
    while (at->main <= upto && buf_len(out) - begin < bytes_max && records_max > 0 && hidden < HIDDEN_BYTES_MAX) {
        struct change c;
        enum status st = store_next(s, at, upto, s->base, &c);
        if (st == ST_NOT_FOUND)
            break;
        if (st != ST_OK)
            return st;
        if (c.is_hidden)
            hidden += record_len(c.record);
        else
            st = export_change(s, &c, out);
        if (st != ST_OK)
            return st;
        records_max--;
    }
    return ST_OK;
}

bool mvcc_export_file(const struct mvcc *s, const struct mvcc_position *at, char *ret_path, mvcc_rev *ret_next)
{
    const struct segment *segment = segment_set_find(&s->segments, at->main);

    if (!segment)
        return false;
    segment_path(s->dir, segment_meta(segment)->sequence, ret_path);
    *ret_next = segment_meta(segment)->next_rev;
    return true;
}

void mvcc_export_unmap(const struct mvcc *s, const struct mvcc_position *at)
{
    struct segment *segment = segment_set_find(&s->segments, at->main);

    if (segment)
        segment_rest(segment);
}

void mvcc_read_ahead(const char *path, bool from_disk)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    uint8_t *bytes = mem_alloc(READ_AHEAD_BYTES);

    if (fd >= 0 && from_disk)
        posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* advice: where it is not taken, damage is found later */
    while (fd >= 0 && read(fd, bytes, READ_AHEAD_BYTES) > 0)
        ;
    if (fd >= 0)
        close(fd);
    free(bytes);
}

/* ---- in ---- */

struct mvcc_import {
    char dir[4096];
    uint64_t memtable_limit, segment_limit; /* the next segment is written at the lower one */
    bool no_sync, only_looks;
    uint64_t spill_bytes;
    struct memtable *memtable; /* of the next segment */
    uint64_t sequence;         /* of the next segment */
    uint64_t finished_index;   /* the highest applied index of an earlier import that was finished but not installed */
    mvcc_rev base;             /* records of it and before have gaps; 0: none have */
    mvcc_rev main;             /* of the last record */
    int64_t sub;               /* likewise */
    bool is_last;              /* that record ended its revision */
    bool is_stale;             /* what is there follows no stream any more: forget it before the next record */
    int64_t last_time_ns;      /* of the last whole revision */
    enum status failed;        /* a record could not be taken: what follows it is not, either, though before the base nobody would miss it */
    struct buf note;           /* the owner's, of all that is there */
    struct state_file *pieces; /* or NULL */
    /* For a record that holds what has changed of a value, and builds on one in a segment before: */
    mvcc_rev *ends; /* the next_rev of each that was written */
    size_t end_count, end_cap;
    struct segment *looked_at; /* one of them that is open, or NULL */
    struct buf found, plain, whole;
};

enum status mvcc_remove(const char *dir, struct error *ret_error)
{
    DIR *d = opendir(dir);
    struct dirent *e;
    bool ok = true;

    if (!d && errno == ENOENT)
        return ST_OK;
    while (ok && d && (e = file_next(d)))
        ok = unlinkat(dirfd(d), e->d_name, 0) == 0;
    if (!d || !ok || errno || rmdir(dir) < 0)
        ok = false;
    if (!ok)
        error_set(ret_error, ST_IO, "%s: cannot remove the directory: %s", dir, strerror(errno));
    if (d)
        closedir(d);
    return ok ? ST_OK : ST_IO;
}

static void add_end(struct mvcc_import *m, mvcc_rev next_rev)
{
    m->ends = mem_grow(m->ends, &m->end_cap, m->end_count + 1, sizeof *m->ends);
    m->ends[m->end_count++] = next_rev;
}

static void look_at_none(struct mvcc_import *m)
{
    segment_close(m->looked_at);
    m->looked_at = NULL;
}

/* Of what a former import left: every segment follows the one before, from the first revision on. */
static enum status take_segments(struct mvcc_import *m, struct error *ret_error)
{
    uint64_t *sequences = NULL;
    size_t count = 0;
    enum status st = segment_list(m->dir, false, &sequences, &count, ret_error);

    for (size_t i = 0; st == ST_OK && i < count; i++) {
        struct segment *segment;
        const struct segment_meta *meta;
        st = segment_open(m->dir, sequences[i], &segment, ret_error);
        if (st != ST_OK)
            break;
        meta = segment_meta(segment);
        if (meta->sequence != m->sequence || meta->first_rev != m->main + 1)
            st = ST_CORRUPT;
        m->sequence++;
        m->main = meta->next_rev - 1;
        add_end(m, meta->next_rev);
        m->last_time_ns = meta->last_time_ns;
        if (meta->base > m->base)
            m->base = meta->base;
        if (meta->applied_index > m->finished_index)
            m->finished_index = meta->applied_index;
        if (meta->record_count) { /* else it is what an import that came to its end wrote last, with another state */
            buf_clear(&m->note);
            buf_append_slice(&m->note, segment_state(segment));
        }
        segment_close(segment);
    }
    free(sequences);
    return st;
}

static enum status make_empty(struct mvcc_import *m, struct error *ret_error)
{
    enum status st;

    look_at_none(m);
    st = m->only_looks ? ST_OK : mvcc_remove(m->dir, ret_error);
    m->end_count = 0;
    m->main = FIRST_MAIN - 1;
    m->base = 0;
    m->finished_index = 0;
    m->sequence = 1;
    m->last_time_ns = 0;
    m->is_last = true;
    buf_clear(&m->note);
    if (st == ST_OK && !m->only_looks && mkdir(m->dir, 0700) < 0)
        st = error_set(ret_error, ST_IO, "%s: cannot create the directory: %s", m->dir, strerror(errno));
    return st;
}

static struct memtable *next_memtable(const struct mvcc_import *m)
{
    struct memtable *t = m->main < m->base ? memtable_new_sparse(m->main + 1) : memtable_new(m->main + 1);

    memtable_allow_spill(t, m->dir, m->spill_bytes);
    return t;
}

enum status mvcc_import_open(const struct mvcc_options *options, struct mvcc_import **ret_import, struct error *ret_error)
{
    struct mvcc_import *m = mem_zero(sizeof *m);
    enum status st;

    m->memtable_limit = options->memtable_bytes;
    m->spill_bytes = options->spill_bytes;
    m->segment_limit = options->memtable_bytes / FIRST_SEGMENT_SHARE;
    m->no_sync = options->no_sync;
    m->only_looks = options->only_looks;
    m->sequence = 1;
    m->main = FIRST_MAIN - 1;
    m->is_last = true;
    if (snprintf(m->dir, sizeof m->dir, "%s", options->dir) >= (int)sizeof m->dir)
        st = error_set(ret_error, ST_BAD_ARGUMENT, "the path of the store is too long; use a shorter data directory path");
    else if (m->only_looks || access(m->dir, F_OK) < 0)
        st = make_empty(m, ret_error);
    else
        st = take_segments(m, ret_error);
    if (st == ST_CORRUPT)
        st = make_empty(m, ret_error);
    if (st != ST_OK) {
        mvcc_import_free(m);
        return st;
    }
    m->memtable = next_memtable(m);
    *ret_import = m;
    return ST_OK;
}

/* Of a stream that begins with a base, which follows nothing that is there. What was noted of the owner's stays true. */
static enum status begin_anew(struct mvcc_import *m, mvcc_rev base, struct error *ret_error)
{
    struct buf note = m->note;
    enum status st;

    m->note = (struct buf){0};
    st = make_empty(m, ret_error);
    buf_fini(&m->note);
    m->note = note;
    m->base = base;
    m->is_stale = false;
    m->segment_limit = m->memtable_limit / FIRST_SEGMENT_SHARE;
    memtable_free(m->memtable);
    m->memtable = next_memtable(m);
    return st;
}

mvcc_rev mvcc_import_rewind(struct mvcc_import *m)
{
    if (!m->is_last) {
        memtable_drop_newest(m->memtable);
        m->main--;
        m->is_last = true;
    }
    state_file_discard(m->pieces);
    m->pieces = NULL;
    m->failed = ST_OK;
    m->is_stale = m->main < m->base && !PLANTED(part_of_base_kept);
    return m->is_stale ? FIRST_MAIN - 1 : m->main;
}

struct slice mvcc_import_note(const struct mvcc_import *m)
{
    return buf_slice(&m->note);
}

void mvcc_import_set_note(struct mvcc_import *m, struct slice note)
{
    buf_clear(&m->note);
    buf_append_slice(&m->note, note);
}

void mvcc_import_free(struct mvcc_import *m)
{
    if (!m)
        return;
    look_at_none(m);
    buf_fini(&m->note);
    buf_fini(&m->found);
    buf_fini(&m->plain);
    buf_fini(&m->whole);
    free(m->ends);
    memtable_free(m->memtable);
    state_file_discard(m->pieces);
    free(m);
}

/* Only the newest segment's checkpoint counts; those before it say nothing. */
static enum status write_segment(struct mvcc_import *m, const struct mvcc_import_end *end, struct error *ret_error)
{
    struct segment_meta meta = {
        .sequence = m->sequence,
        .first_rev = memtable_first_main(m->memtable),
        .next_rev = memtable_next_main(m->memtable),
        .applied_index = end->applied_index,
        .applied_term = end->applied_term,
        .last_time_ns = m->last_time_ns,
        .record_count = memtable_count(m->memtable),
        .base = memtable_first_main(m->memtable) <= m->base ? m->base : 0,
    };
    struct segment_writer *w;
    struct segment *segment;
    enum status st;

    if (!memtable_is_intact(m->memtable))
        return error_set(ret_error, ST_IO, MEMTABLE_NOT_INTACT, m->dir);
    w = segment_writer_new(m->dir, m->sequence, meta.record_count, memtable_bytes(m->memtable), m->no_sync);
    for (size_t i = 0; i < meta.record_count; i++)
        segment_writer_add(w, memtable_record(m->memtable, i));
    st = segment_writer_end(w, &meta, end->state, &segment, ret_error);
    if (st != ST_OK)
        return st;
    segment_close(segment);
    add_end(m, meta.next_rev);
    memtable_free(m->memtable);
    m->memtable = next_memtable(m);
    m->sequence++;
    if (m->segment_limit < m->memtable_limit)
        m->segment_limit *= 2;
    return ST_OK;
}

/* Before the end: it says of no log position what the store is. */
static enum status write_noted(struct mvcc_import *m, struct error *ret_error)
{
    struct mvcc_import_end end = {.state = buf_slice(&m->note)};

    return write_segment(m, &end, ret_error);
}

/* Before the record that begins a revision: a revision is in one segment whole. */
static bool segment_is_full(const struct mvcc_import *m)
{
    uint64_t bytes = memtable_bytes(m->memtable);

    return bytes && (bytes >= m->segment_limit || bytes >= m->memtable_limit);
}

/* May a record at this position be the next one? Up to the base what comes later may; behind it nothing is missing. */
static bool comes_next(const struct mvcc_import *m, struct mvcc_position at)
{
    if (at.main <= m->base)
        return at.main > m->main || (at.main == m->main && at.sub > m->sub);
    if (m->main <= m->base && m->base)
        return at.main == m->base + 1 && !at.sub;
    return m->is_last ? at.main == m->main + 1 && !at.sub : at.main == m->main && at.sub == m->sub + 1;
}

/* The record at the front, if it is valid; 0: it is not. */
static size_t front_record(struct slice bytes, struct mvcc_position *ret_at)
{
    struct slice record = bytes;

    if (bytes.len < RECORD_FIXED_BYTES)
        return 0;
    record.len = record_len(bytes.data);
    *ret_at = record_position(bytes.data);
    if (!record_may_be_sent(bytes.data))
        return 0;
    return record.len <= bytes.len && ret_at->sub >= 0 && ret_at->sub < SUBS_MAX && record_is_valid(record, ret_at->main, ret_at->sub) ? record.len : 0;
}

/* ---- what holds a part of a value ---- */

/* delta_find_fn. */
static enum status find_earlier(void *import, struct mvcc_position at, const uint8_t **ret_record)
{
    struct mvcc_import *m = import;
    struct error ignored;
    enum status st;
    size_t i = 0;

    if (at.main >= memtable_first_main(m->memtable)) {
        *ret_record = memtable_get(m->memtable, at.main, at.sub);
        return *ret_record ? ST_OK : ST_NOT_FOUND;
    }
    while (i < m->end_count && m->ends[i] <= at.main)
        i++;
    if (i == m->end_count)
        return ST_NOT_FOUND;
    if (!m->looked_at || segment_meta(m->looked_at)->sequence != i + 1) {
        look_at_none(m);
        st = segment_open(m->dir, i + 1, &m->looked_at, &ignored);
        if (st != ST_OK)
            return st;
    }
    st = segment_get(m->looked_at, at.main, at.sub, true, &m->found);
    *ret_record = m->found.data + m->found.start;
    return st;
}

static enum status check_follows(struct mvcc_import *m, const uint8_t *record, const struct delta *p)
{
    const uint8_t *before;
    enum status st = find_earlier(m, p->before, &before);

    return st == ST_OK && !delta_follows(record, p, before) ? ST_CORRUPT : st;
}

/*
 * Does the version at `from` need the record at `to`? For the sender it did. But here one in between may have become whole, or have come from
 * another sender: then `to` is of another chain, and goes with that, or is gone. Nor does a start learn of a chain in a segment that is not packed.
 */
static bool leads_to(struct mvcc_import *m, struct mvcc_position from, struct mvcc_position to)
{
    while (position_is_before(to, from)) {
        const uint8_t *record;
        struct delta p;
        if (find_earlier(m, from, &record) != ST_OK || !delta_decode(record, &p) || !position_is_before(p.before, from))
            return false;
        if (from.main < memtable_first_main(m->memtable) && segment_meta(m->looked_at)->format < SEGMENT_FORMAT_PACKED)
            return false;
        from = p.before;
    }
    return !position_is_before(from, to);
}

/* Turns a shortcut into the plain delta that it has as its change. */
static const uint8_t *make_plain(struct mvcc_import *m, const uint8_t *record)
{
    struct mvcc_kv kv;
    uint32_t flags;
    uint8_t *plain;
    int64_t sub;

    record_decode(record, &kv, &sub, &flags);
    kv.value = record_change(record);
    buf_clear(&m->plain);
    plain = buf_reserve(&m->plain, record_bytes(&kv));
    record_encode(plain, &kv, sub, flags & ~(uint32_t)RECORD_CHANGE);
    return plain;
}

/* It is kept as it came where this store could have written it so; else it is made whole. */
static enum status complete(struct mvcc_import *m, const uint8_t **record)
{
    struct delta change, p;
    enum status st;

    if (!record_is_delta(*record) && !record_has_change(*record))
        return ST_OK;
    if (!delta_get_change(*record, &change))
        return ST_CORRUPT;
    if (!record_is_delta(*record))
        return ST_OK;
    st = delta_decode(*record, &p) ? check_follows(m, *record, &change) : ST_CORRUPT;
    if (st != ST_OK || !record_has_change(*record))
        return st;
    if (leads_to(m, change.before, p.before))
        return check_follows(m, *record, &p);
    *record = make_plain(m, *record);
    st = delta_materialize(*record, find_earlier, m, &m->whole);
    *record = m->whole.data + m->whole.start;
    return st;
}

static enum status add_record(struct mvcc_import *m, const uint8_t *record, size_t len, struct mvcc_position at, struct error *ret_error)
{
    enum status st = at.main != m->main && segment_is_full(m) ? write_noted(m, ret_error) : ST_OK;
    struct mvcc_kv kv;
    uint32_t flags;

    if (st != ST_OK)
        return st;
    st = m->only_looks ? ST_OK : complete(m, &record);
    if (st != ST_OK)
        return error_set(ret_error, st, "%s: revision %lld.%lld is a delta whose base value is missing", m->dir, (long long)at.main,
                         (long long)at.sub);
    len = record_len(record);
    record_decode(record, &kv, &m->sub, &flags);
    m->main = at.main;
    m->is_last = flags & RECORD_LAST;
    if (m->is_last || at.main <= m->base)
        m->last_time_ns = kv.mod_time_ns;
    if (!m->only_looks)
        memcpy(memtable_add(m->memtable, m->main, m->sub, len), record, len);
    if (memtable_spill_backlog(m->memtable).is_disk_full)
        return error_set(ret_error, ST_NO_SPACE, "%s: no space left for revision %lld", m->dir, (long long)at.main);
    return ST_OK;
}

static enum status add_records(struct mvcc_import *m, struct slice records, struct error *ret_error)
{
    while (records.len) {
        struct mvcc_position at = {0};
        size_t len = front_record(records, &at);
        bool is_base = len && records.data[4] & RECORD_BASE;
        enum status st = m->is_stale && !is_base ? begin_anew(m, 0, ret_error) : ST_OK;
        if (st != ST_OK)
            return st;
        if (!len || (is_base ? at.main < FIRST_MAIN - 1 : !comes_next(m, at)))
            return error_set(ret_error, ST_CORRUPT, "%s: invalid record after revision %lld.%lld", m->dir, (long long)m->main,
                             (long long)m->sub);
        st = is_base ? begin_anew(m, at.main, ret_error) : add_record(m, records.data, len, at, ret_error);
        if (st != ST_OK)
            return st;
        records = slice_of(records.data + len, records.len - len);
    }
    return ST_OK;
}

enum status mvcc_import_add(struct mvcc_import *m, struct slice records, struct error *ret_error)
{
    if (m->failed != ST_OK && !PLANTED(import_ignores_failure))
        return error_set(ret_error, m->failed, "%s: an earlier part of the import failed", m->dir);
    m->failed = add_records(m, records, ret_error);
    return m->failed;
}

enum status mvcc_import_add_piece(struct mvcc_import *m, struct slice piece, struct error *ret_error)
{
    enum status st = m->pieces || m->only_looks ? ST_OK : state_file_create(m->dir, m->sequence, &m->pieces, ret_error);

    return st == ST_OK && !m->only_looks ? state_file_add(m->pieces, piece, ret_error) : st;
}

/* A revision has a change, and a deletion follows a put. */
static void append_nameless(const struct mvcc_import *m, mvcc_rev revision, struct buf *out)
{
    int64_t time_ns = m->last_time_ns + 1;
    const struct mvcc_kv put = {
        .create_rev = revision, .mod_rev = revision, .version = 1, .create_time_ns = time_ns, .mod_time_ns = time_ns};
    const struct mvcc_kv deletion = {.mod_rev = revision, .mod_time_ns = time_ns};

    append_record(out, &put, 0, 0);
    append_record(out, &deletion, 1, RECORD_TOMBSTONE | RECORD_LAST);
}

enum status mvcc_import_leap(struct mvcc_import *m, mvcc_rev revision, struct error *ret_error)
{
    struct buf records = {0};
    enum status st = ST_OK;

    if (revision <= m->main || !m->is_last)
        return error_set(ret_error, ST_CORRUPT, "%s: revision %lld does not follow %lld", m->dir, (long long)revision, (long long)m->main);
    if (memtable_count(m->memtable))
        st = write_noted(m, ret_error);
    if (st != ST_OK)
        return st;
    m->base = revision - 1;
    memtable_free(m->memtable);
    m->memtable = next_memtable(m);
    append_nameless(m, revision, &records);
    st = mvcc_import_add(m, buf_slice(&records), ret_error);
    buf_fini(&records);
    return st;
}

/* Beside the last segment, and no others. */
static enum status end_pieces(struct mvcc_import *m, struct error *ret_error)
{
    struct state_file *file = m->pieces;

    m->pieces = NULL;
    state_file_keep_only(m->dir, 0);
    return file ? state_file_finish(file, m->sequence, m->no_sync, ret_error) : ST_OK;
}

enum status mvcc_import_finish(struct mvcc_import *m, const struct mvcc_import_end *end, struct error *ret_error)
{
    enum status st = ST_OK;

    if (m->main != end->revision || !m->is_last)
        return error_set(ret_error, ST_CORRUPT, "%s: the records end at revision %lld instead of %lld", m->dir,
                         (long long)m->main, (long long)end->revision);
    /* mvcc_open takes the highest applied index as the checkpoint, which would not be the one that the caller installs. */
    if (end->applied_index < m->finished_index)
        return error_set(ret_error, ST_STALE, "%s: an earlier snapshot ended at index %llu, after this one's index %llu", m->dir,
                         (unsigned long long)m->finished_index, (unsigned long long)end->applied_index);
    if (m->only_looks)
        return ST_OK;
    if (memtable_count(m->memtable) && buf_len(&m->note)) { /* a crash may leave the last one unused: what is known of the records stays */
        st = write_noted(m, ret_error);
    }
    if (st == ST_OK)
        st = end_pieces(m, ret_error);
    if (st == ST_OK)
        st = write_segment(m, end, ret_error);
    look_at_none(m); /* who opens the store now opens its files anew */
    return st;
}
