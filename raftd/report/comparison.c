/* SPDX-License-Identifier: Apache-2.0 */
/* Each range of the tree is walked twice: at the new revision for the keys that were written, and at the old one for the deleted keys. */
#include "raftd/report/comparison.h"

#include <sys/param.h>

#include "common/cleanup.h"
#include "proto/attributes.h"
#include "proto/attributes.pb-c.h"
#include "proto/editor_names.h"

#define VISITS_MAX 4096 /* in one step */
#define RECORD_WORK 32u
#define BYTES_PER_WORK 64u
#define ARENA_BYTES 512u

/* ---- one file ---- */

/* ret_kv->mod_rev is 0 if the key is absent. Returns false if the store fails. */
static bool read_key(struct comparison *c, struct mvcc *store, struct slice key, mvcc_rev rev, struct mvcc_kv *ret_kv)
{
    enum status st = mvcc_get(store, key, rev, true, ret_kv);

    if (st != ST_OK)
        *ret_kv = (struct mvcc_kv){0};
    c->work += RECORD_WORK + ret_kv->value.len / BYTES_PER_WORK;
    return st == ST_OK || st == ST_NOT_FOUND;
}

/* Returns 0 if the attributes set no mode for this file. */
static uint32_t mode_of(const struct mvcc_kv *attributes, const struct attributes_file *file)
{
    const Raftfs__Attributes *m = NULL;
    uint32_t mode = ATTRIBUTES_MODE_OF_DAMAGED;
    struct arena arena;

    arena_init_small(&arena, ARENA_BYTES);
    if (attributes_have_few_parts(attributes->value))
        m = raftfs__attributes__unpack(&arena.allocator, attributes->value.len, attributes->value.data);
    if (m) {
        mvcc_rev create_rev = m->create_rev ? m->create_rev : attributes->mod_rev;
        mode = attributes_belong_to(create_rev, m->mode, attributes->mod_rev, file) ? m->mode : 0;
    }
    arena_fini(&arena);
    return mode;
}

/* Appends the content and the mode of a file or marker, or nothing if it is absent. Returns false if the store fails. */
static bool append_file(struct comparison *c, struct mvcc *store, struct slice key, mvcc_rev rev, struct buf *out)
{
    CLEANUP(buf_fini) struct buf attributes = {0};
    struct mvcc_kv kv;
    bool is_read = read_key(c, store, key, rev, &kv);
    const struct attributes_file file = {kv.create_rev, kv.mod_rev};

    if (!kv.mod_rev)
        return is_read;
    buf_append_slice(out, kv.value);
    attributes_key(slice_ends_with_slash(key), key, &attributes);
    is_read = read_key(c, store, buf_slice(&attributes), rev, &kv);
    buf_printf(out, " %o", kv.value.len ? mode_of(&kv, &file) : 0);
    return is_read;
}

static bool is_same_file(struct comparison *c, struct mvcc *store, struct slice key)
{
    CLEANUP(buf_fini) struct buf then = {0}, now = {0};

    return append_file(c, store, key, c->old_rev, &then) && append_file(c, store, key, c->new_rev, &now) &&
           slice_equal(buf_slice(&then), buf_slice(&now));
}

/* ---- the walks ---- */

static bool is_whole(const struct comparison *c)
{
    return slice_ends_with_slash(buf_slice(&c->path));
}

static bool is_old_walk(const struct comparison *c)
{
    return c->walk >= c->ranges.count;
}

static bool has_key(const void *store, struct slice key)
{
    mvcc_rev created, modified;

    return mvcc_revisions(store, key, &created, &modified);
}

/* Returns whether the key that the walk has found shows a difference. */
static bool differs(struct comparison *c, struct mvcc *store)
{
    struct slice key = buf_slice(&c->key), file, directory, component;
    bool is_lost = c->mod_rev > c->seen_rev && c->mod_rev <= c->old_rev; /* the value that the host has seen is compacted */
    CLEANUP(buf_fini) struct buf owner = {0};

    if (is_old_walk(c) && !is_lost && has_key(store, key))
        return false;
    if (attributes_stamp_owner(key, &directory, &component))
        return false;
    file = attributes_owner_key(key, &owner) ? buf_slice(&owner) : key;
    return !editor_file_matches(file, has_key, store) && (is_lost || !is_same_file(c, store, file));
}

static const struct directory_range *walked_range(const struct comparison *c)
{
    return &c->ranges.list[is_old_walk(c) ? c->walk - c->ranges.count : c->walk];
}

static void begin_walk(struct comparison *c)
{
    const struct directory_range *range = walked_range(c);

    buf_clear(&c->from);
    buf_append_slice(&c->from, buf_slice(&range->from));
    buf_clear(&c->end);
    buf_append_slice(&c->end, buf_slice(&range->end));
    if (!buf_len(&c->end)) { /* a walk moves its start, so it needs an end even for one key */
        buf_append_slice(&c->end, buf_slice(&range->from));
        buf_append_byte(&c->end, 0);
    }
}

static void end_walk(struct comparison *c)
{
    c->walk++;
    if (c->walk < 2 * c->ranges.count)
        begin_walk(c);
    else
        c->result = c->unfound_count > 0 ? COMPARISON_DIFFERENT : COMPARISON_SAME;
}

static bool take_key(const struct mvcc_kv *kv, void *arg)
{
    struct comparison *c = arg;
    bool is_counted = is_whole(c) || walked_range(c)->part == DIRECTORY_FILES; /* attributes can outlive their file */
    bool was_seen = is_old_walk(c) && kv->create_rev <= c->seen_rev;

    buf_append_slice(&c->key, kv->key);
    c->mod_rev = kv->mod_rev;
    if (is_counted && was_seen && c->unfound_count > 0)
        c->unfound_count--;
    return true;
}

uint64_t comparison_step(struct comparison *c, struct mvcc *store)
{
    const struct mvcc_query query = {.span = mvcc_span_of(buf_slice(&c->from), buf_slice(&c->end)),
                                     .rev = is_old_walk(c) ? c->old_rev : c->new_rev,
                                     .min_mod = is_old_walk(c) ? 0 : c->seen_rev + 1,
                                     .limit = 1,
                                     .no_count = true,
                                     .visit_max = VISITS_MAX,
                                     .visit_bytes_max = UINT64_MAX};
    struct mvcc_range_result found = {0};
    enum status st;

    buf_clear(&c->key);
    st = mvcc_range(store, &query, take_key, c, &found);
    c->work = RECORD_WORK + (uint64_t)found.visited + buf_len(&c->key) / BYTES_PER_WORK;
    buf_clear(&c->from);
    if (st != ST_OK || (buf_len(&c->key) && differs(c, store))) {
        c->result = COMPARISON_DIFFERENT;
    } else if (buf_len(&c->key)) {
        buf_append_slice(&c->from, buf_slice(&c->key));
        buf_append_byte(&c->from, 0);
    } else if (found.unfinished) {
        buf_append_slice(&c->from, found.next);
    } else {
        end_walk(c);
    }
    return c->work;
}

static struct directory_ranges ranges_of_file(struct slice key)
{
    struct directory_ranges r = {.count = 2, .list = {{.part = DIRECTORY_FILES}, {.part = DIRECTORY_OWN_ATTRIBUTES}}};

    buf_append_slice(&r.list[0].from, key);
    attributes_key(false, key, &r.list[1].from);
    return r;
}

void comparison_start(struct comparison *c, const struct mvcc *store, struct slice prefix, const struct report *r)
{
    mvcc_rev oldest_rev = mvcc_compact_revision(store);

    comparison_fini(c);
    *c = (struct comparison){.seen_rev = r->seen_rev,
                             .old_rev = MAX(r->seen_rev, oldest_rev),
                             .new_rev = mvcc_revision(store),
                             .unfound_count = r->file.len ? 1 : r->key_count};
    buf_append_slice(&c->path, prefix);
    buf_append_slice(&c->path, r->file);
    c->ranges = is_whole(c) ? directory_ranges_of(buf_slice(&c->path)) : ranges_of_file(buf_slice(&c->path));
    begin_walk(c);
}

void comparison_fini(struct comparison *c)
{
    buf_fini(&c->path);
    directory_ranges_fini(&c->ranges);
    buf_fini(&c->from);
    buf_fini(&c->end);
    buf_fini(&c->key);
}
