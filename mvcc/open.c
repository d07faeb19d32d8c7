/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and closes a store. Opening finds its segments and builds the index from their keys. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/store/internal.h"
#include "mvcc/gc/gc.h"

/* etcd: an empty store is at revision 1 and was never compacted. */
#define FIRST_REVISION 1
#define NEVER_COMPACTED (-1)

/* Orders by first revision. Among segments that start at the same one, the longest comes first, then the newest. */
static int compare_segments(const void *a, const void *b)
{
    const struct segment_meta *x = segment_meta(*(struct segment *const *)a), *y = segment_meta(*(struct segment *const *)b);

    if (x->first_rev != y->first_rev)
        return x->first_rev < y->first_rev ? -1 : 1;
    if (x->next_rev != y->next_rev)
        return x->next_rev > y->next_rev ? -1 : 1;
    return x->sequence > y->sequence ? -1 : 1;
}

static enum status open_segments(struct mvcc *s, struct error *ret_error)
{
    CLEANUP(free_cleanup) uint64_t *sequences = NULL;
    size_t count = 0;

    RETURN_IF_ERROR(segment_list(s->dir, s->only_looks, &sequences, &count, ret_error));
    /* A killed process may have left unsynced directory entries. Sync them, because the log will be truncated up to these segments. */
    if (count && !s->no_sync && !s->only_looks)
        RETURN_IF_ERROR(segment_sync_names(s->dir, ret_error));
    for (size_t i = 0; i < count; i++) {
        struct segment *seg;
        RETURN_IF_ERROR(segment_open(s->dir, sequences[i], &seg, ret_error));
        segment_set_insert(&s->segments, s->segments.count, seg);
    }
    if (s->segments.count)
        qsort(s->segments.list, s->segments.count, sizeof(struct segment *), compare_segments);
    return ST_OK;
}

/* Checks that the segments are contiguous. Removes those that a rewrite replaced but a crash left behind. */
static enum status order_segments(struct mvcc *s, struct error *ret_error)
{
    mvcc_rev next = FIRST_REVISION + 1;

    for (size_t i = 0; i < s->segments.count;) {
        struct segment *seg = s->segments.list[i];
        const struct segment_meta *m = segment_meta(seg);
        if (m->first_rev < next && m->next_rev <= next) {
            segment_set_remove(&s->segments, i);
            if (!s->only_looks)
                segment_remove(s->dir, m->sequence);
            segment_close(seg);
            continue;
        }
        if (m->first_rev != next)
            return error_set(ret_error, ST_CORRUPT, "%s: segment %llu starts at revision %lld, but the previous segment ends at %lld",
                             s->dir, (unsigned long long)m->sequence, (long long)m->first_rev, (long long)next - 1);
        next = m->next_rev;
        i++;
    }
    return ST_OK;
}

struct key_reader {
    struct mvcc *store;
    uint64_t bytes_max;     /* of the index; 0: no limit */
    uint64_t average_bytes; /* of a record, in a format whose keys come without their sizes; else 0 */
    bool is_too_large;
    bool bad; /* a tombstone of a key that was not alive: the files do not belong together */
};

static void index_key(struct key_reader *r, const struct segment_key *k)
{
    struct mvcc *s = r->store;
    const struct keyindex *known = k->tombstone || k->main == s->base + 1 ? index_find(s->index, k->key) : NULL;
    bool is_alive = known && keyindex_is_alive(known);
    /* The previous version is known only if it is after the base. */
    bool follows = k->main > s->base + 1 || (known && known->main == k->main);
    struct keyindex *added = NULL;

    if (k->tombstone && k->main <= s->base) { /* at once, because all compacted keys together might not fit into the memory */
        index_remove(s->index, k->key);
        store_forget(s, k->main, k->sub);
    } else if (k->tombstone && !is_alive && !follows) {
        added = index_restore_deletion(s->index, k->key, k->main, k->sub); /* the deleted version was compacted */
    } else if (k->tombstone && !is_alive) {
        r->bad = true;
    } else if (!k->tombstone && !follows) {
        added = index_restore(s->index, k->key, k->main, k->sub, k->create_rev, k->number);
    } else if (!k->tombstone || !PLANTED(tombstones_not_indexed)) {
        added = index_add(s->index, k->key, k->main, k->sub, k->tombstone);
    }
    if (added)
        store_count_record(s, added, k->value_bytes + r->average_bytes, k->patch_bytes);
}

/*
 * Adds a delta to the chain of the key's previous record. If its real base was dropped, the delta is the remainder of a dead chain.
 * Joining it to an older record is harmless, because that record is dead too.
 */
static void chain_key(struct mvcc *s, const struct segment_key *k)
{
    const struct keyindex *known = index_find(s->index, k->key);
    struct version before;

    if (known && keyindex_at(known, 0, &before, NULL))
        delta_chains_add(&s->chains, k->key, (struct mvcc_position){before.main, before.sub}, (struct mvcc_position){k->main, k->sub},
                         k->patch_bytes);
}

static void on_key(void *arg, const struct segment_key *k)
{
    struct key_reader *r = arg;
    struct mvcc *s = r->store;

    r->is_too_large |= r->bytes_max && index_bytes(s->index) > r->bytes_max;
    if (r->is_too_large)
        return;
    if (k->patch_bytes)
        chain_key(s, k);
    s->gc.forgets_key = &k->key;
    index_key(r, k);
    s->gc.forgets_key = NULL;
    delta_chains_reap(&s->chains, store_forget, s);
}

static enum status read_keys(struct mvcc *s, struct segment *seg, uint64_t bytes_max, struct error *ret_error)
{
    const struct segment_meta *m = segment_meta(seg);
    bool has_sizes = m->format >= SEGMENT_FORMAT_PACKED || !m->record_count;
    struct key_reader reader = {
        .store = s, .bytes_max = bytes_max, .average_bytes = has_sizes ? 0 : segment_file_bytes(seg) / m->record_count};

    RETURN_IF_ERROR(segment_read_keys(seg, s->base, on_key, &reader, ret_error));
    if (reader.is_too_large)
        return error_set(ret_error, ST_OVER_MEMORY, "the index of keys does not fit into the memory");
    if (reader.bad) {
        char path[MVCC_FILE_BYTES];
        segment_path(s->dir, m->sequence, path);
        return error_set(ret_error, ST_CORRUPT, "%s: corrupt segment: it deletes a key that does not exist", path);
    }
    s->revision = m->next_rev - 1;
    return ST_OK;
}

static enum status read_all_keys(struct mvcc *s, const struct mvcc_options *options, struct error *ret_error)
{
    uint64_t done = 0, total = 0;

    for (size_t i = 0; i < s->segments.count; i++)
        total += segment_meta(s->segments.list[i])->record_count;
    for (size_t i = 0; i < s->segments.count; i++) {
        RETURN_IF_ERROR(read_keys(s, s->segments.list[i], options->index_bytes_max, ret_error));
        done += segment_meta(s->segments.list[i])->record_count;
        if (options->progress_fn)
            options->progress_fn(options->progress_arg, done, total);
    }
    return ST_OK;
}

/* Finds the segment that was sealed last. Replay of the log resumes after its applied index. */
static void find_checkpoint(struct mvcc *s)
{
    for (size_t i = 0; i < s->segments.count; i++) {
        const struct segment_meta *m = segment_meta(s->segments.list[i]);
        if (m->base > s->base)
            s->base = m->base;
        if (m->sequence > s->sequence)
            s->sequence = m->sequence;
        if (!s->checkpoint || m->applied_index >= segment_meta(s->checkpoint)->applied_index)
            s->checkpoint = s->segments.list[i];
    }
    if (!s->checkpoint)
        return;
    s->applied_index = segment_meta(s->checkpoint)->applied_index;
    s->applied_term = segment_meta(s->checkpoint)->applied_term;
    s->last_time_ns = PLANTED(last_time_forgotten) ? 0 : segment_meta(s->checkpoint)->last_time_ns;
}

static enum status open_dir(struct mvcc *s, const char *dir, struct error *ret_error)
{
    if (snprintf(s->dir, sizeof s->dir, "%s", dir) >= (int)sizeof s->dir)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the path of the store is too long; use a shorter data directory path");
    if (!s->only_looks && mkdir(s->dir, 0700) < 0 && errno != EEXIST)
        return error_set(ret_error, ST_IO, "%s: cannot create the directory: %s", s->dir, strerror(errno));
    return ST_OK;
}

DEFINE_POINTER_CLEANUP(struct mvcc *, mvcc_close)

static enum status open_files(const struct mvcc_options *options, struct mvcc **ret_store, struct error *ret_error)
{
    unsigned cache_bits = options->cache_bits ? options->cache_bits : CACHE_BITS;
    CLEANUP(mvcc_close_cleanup) struct mvcc *s = mem_zero(sizeof *s + (sizeof *s->times << cache_bits));

    s->times_mask = ((size_t)1 << cache_bits) - 1;
    s->index = index_new(cache_bits);
    index_on_forget(s->index, store_forget_version, s);
    s->revision = FIRST_REVISION;
    s->compact_revision = NEVER_COMPACTED;
    s->memtable_limit = options->memtable_bytes;
    s->spill_bytes = options->only_looks ? 0 : options->spill_bytes;
    s->entries_limit = options->seal_entries;
    s->step_bytes = options->step_bytes ? options->step_bytes : PATCH_STEP_BYTES;
    segment_set_init(&s->segments);
    s->no_sync = options->no_sync;
    s->only_looks = options->only_looks;
    s->gc.room_bytes = UINT64_MAX;
    LIST_INIT(&s->gc.holds);
    RETURN_IF_ERROR(open_dir(s, options->dir, ret_error));
    RETURN_IF_ERROR(open_segments(s, ret_error));
    RETURN_IF_ERROR(order_segments(s, ret_error));
    find_checkpoint(s);
    *ret_store = TAKE(s);
    return ST_OK;
}

enum status mvcc_load_index(struct mvcc *s, const struct mvcc_options *options, struct error *ret_error)
{
    enum status st = read_all_keys(s, options, ret_error);

    store_begin_memtable(s);
    s->gc.seen_from = s->base;
    s->gc.is_trimming = s->base > 0;
    delta_chains_rewind(&s->chains);
    return st;
}

enum status mvcc_open(const struct mvcc_options *options, struct mvcc **ret_store, struct error *ret_error)
{
    CLEANUP(mvcc_close_cleanup) struct mvcc *s = NULL;

    RETURN_IF_ERROR(open_files(options, &s, ret_error));
    RETURN_IF_ERROR(mvcc_load_index(s, options, ret_error));
    *ret_store = TAKE(s);
    return ST_OK;
}

static void ignore_key(void *arg, const struct segment_key *k)
{
    (void)arg;
    (void)k;
}

enum status mvcc_open_without_index(const struct mvcc_options *options, struct mvcc **ret_store, struct error *ret_error)
{
    CLEANUP(mvcc_close_cleanup) struct mvcc *s = NULL;

    RETURN_IF_ERROR(open_files(options, &s, ret_error));
    for (size_t i = 0; i < s->segments.count; i++)
        RETURN_IF_ERROR(segment_read_keys(s->segments.list[i], s->base, ignore_key, NULL, ret_error));
    *ret_store = TAKE(s);
    return ST_OK;
}

void mvcc_drop_index(struct mvcc *s)
{
    index_free(s->index);
    s->index = index_new(1);
    delta_chains_fini(&s->chains);
    dead_set_fini(&s->gc.dead);
}

void mvcc_close(struct mvcc *s)
{
    if (!s)
        return;
    mvcc_release_all(s);
    segment_set_fini(&s->segments);
    seal_free(s->seal);
    memtable_free(s->memtable);
    memtable_free(s->frozen);
    memtable_free(s->sealed);
    index_free(s->index);
    delta_chains_fini(&s->chains);
    mvcc_rewrite_free(s->gc.rewrite);
    dead_set_fini(&s->gc.dead);
    buf_fini(&s->gc.trim_next);
    buf_fini(&s->reader.scratch);
    buf_fini(&s->reader.event);
    buf_fini(&s->reader.whole);
    buf_fini(&s->reader.scratch_key);
    buf_fini(&s->txn.author);
    free(s->value_sums);
    free(s);
}
