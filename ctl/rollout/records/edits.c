/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/records/edits.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/client/sorted.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/rollout/records/record_store.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/entry.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path_history.h"
#include "fskeys/author.h"
#include "fskeys/ns.h"

#define ATTEMPTS_MAX 3 /* a compaction can overtake the reads */

struct reader {
    struct edits *edits;
    struct client *client;
    const struct listing *current; /* comparable; NULL: the caller has none */
    int64_t *recorded_revs;        /* all that the records name; sorted after read_bases */
    size_t recorded_count, recorded_cap;
};

static enum status count_keys(struct client *c, struct slice prefix, int64_t rev, int64_t *ret_count, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;
    CLEANUP(buf_fini) struct buf end = {0};
    CLEANUP(store_view_fini) struct store_view v = {0};

    ns_prefix_end(prefix, &end);
    store_view_init(&v, c);
    RETURN_IF_ERROR(
        store_view_range(&v, &(struct range_args){.key = prefix, .end = buf_slice(&end), .rev = rev, .count_only = true}, &r, ret_error));
    *ret_count = r->count;
    return ST_OK;
}

/* A deletion by an etcd client shows only in the number of keys. */
bool edits_are_ruled_out(const struct listing *l, struct client *c, struct slice prefix)
{
    struct error ignored; /* edits_read meets the same failure */
    int64_t count = 0, rev = l->version.changed_rev;
    bool is_last = note_is_last_write(l, prefix);
    enum status st;

    if (!is_last || rev == l->keys.rev)
        return is_last;
    st = count_keys(c, prefix, rev, &count, &ignored);
    if (st == ST_COMPACTED && history_find_oldest(c, prefix, rev, &rev, &ignored) == ST_OK)
        st = count_keys(c, prefix, rev, &count, &ignored);
    return st == ST_OK && (size_t)count == l->keys.count - l->first_file;
}

/* ---- the bases ---- */

/* Of two nested bases, the inner one is newer and comes later. */
const struct edit_base *edits_find_base(const struct edits *e, struct slice key)
{
    for (size_t i = e->base_count; i--;)
        if (slice_has_prefix(key, e->bases[i].prefix))
            return &e->bases[i];
    return NULL;
}

static int compare_bases(const void *a, const void *b)
{
    const struct edit_base *x = a, *y = b;
    int order = slice_compare(x->prefix, y->prefix);

    return order ? order : order_int64s(&y->rev, &x->rev);
}

static enum status add_base(struct reader *r, struct slice directory, struct error *ret_error)
{
    struct edits *e = r->edits;
    CLEANUP(records_fini) struct records rs = {0};
    struct edit_base b;

    RETURN_IF_ERROR(records_read(&rs, r->client, directory, e->rev, ret_error));
    b = (struct edit_base){.published = arena_copy(&e->arena, directory), .rev = rs.live_rev, .files_rev = rs.live_rev};
    e->rev = rs.keys.rev;
    b.prefix = directory.len < e->prefix.len ? e->prefix : b.published;
    for (const struct record *record = rs.list; record < rs.list + rs.count; record++) {
        r->recorded_revs = mem_grow(r->recorded_revs, &r->recorded_cap, r->recorded_count + 2, sizeof *r->recorded_revs);
        r->recorded_revs[r->recorded_count++] = record->rev;
        r->recorded_revs[r->recorded_count++] = record->undone_rev;
        b.is_unconfirmed |= record->rev == b.rev && record->confirm_s;
        if (record->undone_rev > b.returned_rev)
            b.returned_rev = record->undone_rev;
    }
    if (records_find_rev(&rs, rs.live_rev)) {
        e->bases = mem_grow(e->bases, &e->base_cap, e->base_count + 1, sizeof *e->bases);
        e->bases[e->base_count++] = b;
    }
    return ST_OK;
}

static void drop_replaced_bases(struct edits *e)
{
    size_t count = e->base_count;

    qsort(e->bases, count, sizeof *e->bases, compare_bases);
    e->base_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct edit_base *outer = edits_find_base(e, e->bases[i].prefix);
        if (!outer || outer->rev < e->bases[i].rev)
            e->bases[e->base_count++] = e->bases[i];
    }
}

static enum status read_bases(struct reader *r, struct error *ret_error)
{
    struct edits *e = r->edits;
    struct slice directory;
    CLEANUP(key_set_fini) struct key_set k = {0};

    RETURN_IF_ERROR(add_base(r, e->prefix, ret_error));
    key_set_init(&k);
    k.rev = e->rev;
    RETURN_IF_ERROR(plan_list_overlapping(&k, r->client, e->prefix, PART_RECORDS, ret_error));
    for (size_t i = 0; i < k.count; i++)
        if (plan_key_parse(key_of(k.list[i]), PART_RECORDS, &directory) && directory.len != e->prefix.len)
            RETURN_IF_ERROR(add_base(r, directory, ret_error));
    if (e->base_count)
        drop_replaced_bases(e);
    if (r->recorded_count)
        qsort(r->recorded_revs, r->recorded_count, sizeof *r->recorded_revs, order_int64s);
    return ST_OK;
}

/* ---- the files of one base ---- */

static struct slice author_of(struct edits *e, const Mvccpb__KeyValue *kv)
{
    CLEANUP(buf_fini) struct buf text = {0};

    if (kv->author)
        author_append(&text, kv->author);
    return arena_copy(&e->arena, buf_slice(&text));
}

/* `old` is the key of an old edit, or NULL. */
static void add_edit(struct edits *e, struct edit_base *b, struct slice key, const Mvccpb__KeyValue *old)
{
    if (edits_find_base(e, key) != b)
        return;
    e->list = mem_grow(e->list, &e->cap, e->count + 1, sizeof *e->list);
    e->list[e->count++] =
        (struct edit){arena_copy(&e->arena, key), old ? author_of(e, old) : slice_of(NULL, 0), b, old != NULL, !old, false};
    e->has_old |= old != NULL;
    e->has_recent |= !old;
    b->edit_count++;
}

static bool is_recorded(const struct reader *r, int64_t rev)
{
    return r->recorded_count && bsearch(&rev, r->recorded_revs, r->recorded_count, sizeof rev, order_int64s);
}

/* Moves files_rev to a readable revision at which the publication was live. */
static enum status skip_compacted(struct reader *r, struct edit_base *b, struct error *ret_error)
{
    CLEANUP(records_fini) struct records then = {0};

    RETURN_IF_ERROR(history_find_oldest(r->client, b->prefix, b->rev, &b->files_rev, ret_error));
    if (b->returned_rev <= b->files_rev)
        return ST_OK;
    RETURN_IF_ERROR(records_read(&then, r->client, b->published, b->files_rev, ret_error));
    if (then.live_rev != b->rev)
        b->files_rev = b->returned_rev;
    return ST_OK;
}

static enum status add_old_edits(struct reader *r, struct edit_base *b, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    k.rev = b->files_rev;
    k.is_keys_only = k.has_authors = true;
    RETURN_IF_ERROR(listing_read_prefix(&k, r->client, b->prefix, ret_error));
    for (size_t i = 0; i < k.count; i++) {
        const Mvccpb__KeyValue *kv = k.list[i];
        if (kv->mod_revision > b->rev && key_is_file(kv) && !is_recorded(r, kv->mod_revision) && !editor_file_is_key(&k, key_of(kv)))
            add_edit(r->edits, b, key_of(kv), kv);
    }
    return ST_OK;
}

/* A directory that has entries exists without its marker too. */
static bool differs(struct listing *then, const struct listing *now, struct slice key)
{
    const Mvccpb__KeyValue *old_kv = key_set_find(&then->keys, key), *new_kv = key_set_find(&now->keys, key);
    bool is_dir = slice_ends_with_slash(key) && !key_is_file(old_kv) && !key_is_file(new_kv);
    struct entry a = entry_of_key(&then->keys, key, is_dir, &then->keys.arena),
                 b = entry_of_key(&now->keys, key, is_dir, &then->keys.arena);

    if (entry_published_mode(a.mode) != entry_published_mode(b.mode))
        return true;
    if (is_dir)
        return key_set_has_prefix(&then->keys, key) != key_set_has_prefix(&now->keys, key);
    return !old_kv || !new_kv || !entry_has_same_value(&a, &b);
}

/* It compares digests, because a rollback rewrites many files without editing any. `now` may also have files outside the base. */
static enum status add_differences(struct reader *r, struct edit_base *b, const struct listing *now, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing then = {0};

    RETURN_IF_ERROR(listing_read_comparable(&then, r->client, b->prefix, b->files_rev, ret_error));
    for (size_t i = then.first_file; i < then.keys.count; i++) {
        struct slice key = key_of(then.keys.list[i]);
        if (differs(&then, now, key) && (then.keys.list[i]->mod_revision <= b->rev || !editor_file_is_key(&then.keys, key)))
            add_edit(r->edits, b, key, NULL);
    }
    for (size_t i = key_set_lower_bound(&now->keys, b->prefix); i < now->keys.count; i++) {
        struct slice key = key_of(now->keys.list[i]);
        if (!slice_has_prefix(key, b->prefix))
            break;
        if (!key_set_find(&then.keys, key) && differs(&then, now, key) && !editor_file_is_key(&now->keys, key))
            add_edit(r->edits, b, key, NULL);
    }
    return ST_OK;
}

/* The member reads every value for the digests, so this first finds out whether anything was written or deleted. */
static enum status compare_if_changed(struct reader *r, struct edit_base *b, int64_t old_count, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing now = {0};

    RETURN_IF_ERROR(listing_read(&now, r->client, b->prefix, r->edits->rev, ret_error));
    if (now.version.changed_rev <= b->files_rev && (size_t)old_count == now.keys.count - now.first_file)
        return ST_OK;
    listing_fini(&now);
    RETURN_IF_ERROR(listing_read_comparable(&now, r->client, b->prefix, r->edits->rev, ret_error));
    return add_differences(r, b, &now, ret_error);
}

static enum status read_files(struct reader *r, struct edit_base *b, struct error *ret_error)
{
    int64_t count = 0;
    enum status st = count_keys(r->client, b->prefix, b->rev, &count, ret_error);

    if (st == ST_COMPACTED) {
        RETURN_IF_ERROR(skip_compacted(r, b, ret_error));
        RETURN_IF_ERROR(add_old_edits(r, b, ret_error));
        st = count_keys(r->client, b->prefix, b->files_rev, &count, ret_error);
    }
    RETURN_IF_ERROR(st);
    b->is_absent = !count;
    if (b->is_absent)
        return ST_OK;
    return r->current ? add_differences(r, b, r->current, ret_error) : compare_if_changed(r, b, count, ret_error);
}

static enum status find_unrecorded(struct reader *r, const struct edit_base *b, struct error *ret_error)
{
    CLEANUP(records_fini) struct records rs = {0};

    RETURN_IF_ERROR(records_read(&rs, r->client, b->published, r->edits->rev, ret_error));
    return unrecorded_find(&r->edits->unrecorded, &rs, r->client, b->files_rev, ret_error);
}

/* ---- the list ---- */

static int compare_edits(const void *a, const void *b)
{
    const struct edit *x = a, *y = b;
    int order = slice_compare(x->key, y->key);

    return order ? order : y->is_old - x->is_old;
}

static void sort_edits(struct edits *e)
{
    size_t kept = 0;

    qsort(e->list, e->count, sizeof *e->list, compare_edits);
    for (size_t i = 0; i < e->count; i++)
        if (!kept || !slice_equal(e->list[kept - 1].key, e->list[i].key))
            e->list[kept++] = e->list[i];
        else
            e->list[kept - 1].is_recent = true;
    e->count = kept;
}

static struct slice edit_key_at(const void *list, size_t at)
{
    return ((const struct edit *)list)[at].key;
}

/* The writer of the content is the author. A rollback or an undo only brings another user's edit back. */
static void on_change(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *event)
{
    const struct reader *r = arg;
    struct edits *e = r->edits;
    size_t at = sorted_lower_bound(e->list, e->count, edit_key_at, key);

    if (at == e->count || !slice_equal(e->list[at].key, key))
        return;
    if (!e->list[at].author.len || (!is_attributes && !is_recorded(r, event->kv->mod_revision)))
        e->list[at].author = author_of(e, event->kv);
}

static enum status read_edits(struct reader *r, struct error *ret_error)
{
    struct edits *e = r->edits;
    struct path_query authors = {.key = e->prefix, .first_rev = INT64_MAX, .change_fn = on_change, .arg = r};

    RETURN_IF_ERROR(read_bases(r, ret_error));
    for (size_t i = 0; i < e->base_count; i++) {
        struct edit_base *b = &e->bases[i];
        RETURN_IF_ERROR(read_files(r, b, ret_error));
        if (b->edit_count && !e->unrecorded.count)
            RETURN_IF_ERROR(find_unrecorded(r, b, ret_error));
        if (b->edit_count && b->files_rev < authors.first_rev)
            authors.first_rev = b->files_rev + 1;
    }
    if (!e->count)
        return ST_OK;
    sort_edits(e);
    authors.last_rev = e->rev;
    return authors.first_rev <= e->rev ? history_read_path(&authors, r->client, ret_error) : ST_OK;
}

static enum status read_with_retries(struct edits *e, struct client *c, struct slice prefix, int64_t rev, const struct listing *current,
                                     struct error *ret_error)
{
    for (unsigned i = 1;; i++) {
        struct reader r = {.edits = e, .client = c, .current = current};
        enum status st;

        *e = (struct edits){.prefix = prefix, .rev = rev};
        arena_init(&e->arena);
        st = read_edits(&r, ret_error);
        free(r.recorded_revs);
        if (st != ST_OK)
            e->count = 0;
        if (st != ST_COMPACTED || i == ATTEMPTS_MAX)
            return st;
        edits_fini(e);
    }
}

enum status edits_read(struct edits *e, struct client *c, struct slice prefix, int64_t rev, struct error *ret_error)
{
    return read_with_retries(e, c, prefix, rev, NULL, ret_error);
}

enum status edits_of_listing(struct edits *e, struct client *c, struct slice prefix, const struct listing *l, struct error *ret_error)
{
    return read_with_retries(e, c, prefix, l->keys.rev, l, ret_error);
}

void edits_fini(struct edits *e)
{
    arena_fini(&e->arena);
    free(e->bases);
    free(e->list);
}
