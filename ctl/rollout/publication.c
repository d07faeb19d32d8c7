/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/publication.h"

#include <stdlib.h>

#include "common/mem.h"
#include "ctl/tree/entry.h"
#include "ctl/tree/path_history.h"
#include "ctl/tree/undo.h"

void publication_init(struct publication *p, struct slice prefix)
{
    *p = (struct publication){.prefix = prefix};
    arena_init(&p->arena);
}

void publication_fini(struct publication *p)
{
    free(p->files);
    arena_fini(&p->arena);
}

static void add_file(struct publication *p, struct summary_line line)
{
    line.key = arena_copy(&p->arena, line.key);
    p->files = mem_grow(p->files, &p->cap, p->count + 1, sizeof *p->files);
    p->files[p->count++] = (struct published_file){line, true};
    p->live_count++;
}

static int compare_files(const void *a, const void *b)
{
    const struct published_file *x = a, *y = b;

    return slice_compare(x->line.key, y->line.key);
}

void publication_of_summary(struct publication *p, const struct summary *s, int64_t rev)
{
    p->rev = rev;
    p->is_own = true;
    for (size_t i = 0; i < s->count; i++)
        add_file(p, s->list[i]);
    if (p->count)
        qsort(p->files, p->count, sizeof *p->files, compare_files);
}

void publication_of_listing(struct publication *p, const struct listing *l)
{
    p->rev = l->version.read_rev;
    for (size_t i = l->first_file; i < l->keys.count; i++) {
        const Mvccpb__KeyValue *kv = l->keys.list[i];
        if (kv->mod_revision == l->version.changed_rev && key_is_file(kv))
            add_file(p, (struct summary_line){key_of(kv), 0, entry_of_key(&l->keys, key_of(kv), false, &p->arena).mode, true});
    }
}

enum status publication_read(struct publication *p, struct client *c, int64_t rev, struct error *ret_error)
{
    struct listing l;
    struct undo u;
    enum status st = undo_read(&u, c, p->prefix, rev, ret_error);

    p->rev = rev;
    if (st == ST_OK) {
        st = listing_read(&l, c, p->prefix, rev, ret_error);
        for (size_t i = 0; st == ST_OK && i < u.count; i++) {
            struct slice key = u.list[i].key;
            struct entry e = entry_of_key(&l.keys, key, !key_is_file(key_set_find(&l.keys, key)), &p->arena);
            add_file(p, (struct summary_line){key, 0, e.kv ? e.mode : 0, u.list[i].is_changed && e.kind != ENTRY_DIR});
        }
        listing_fini(&l);
    }
    undo_fini(&u);
    return st;
}

const struct published_file *publication_find(const struct publication *p, struct slice key)
{
    return p->count ? bsearch(&(struct published_file){.line.key = key}, p->files, p->count, sizeof *p->files, compare_files) : NULL;
}

struct search {
    const struct publication *publication;
    bool is_found;
};

static void on_change(void *arg, struct slice key, bool is_attributes, const Mvccpb__Event *e)
{
    struct search *s = arg;

    (void)is_attributes;
    (void)e;
    s->is_found |= publication_find(s->publication, key) != NULL;
}

enum status publication_was_touched(const struct publication *p, struct client *c, int64_t first_rev, int64_t last_rev,
                                    bool *ret_was_touched, struct error *ret_error)
{
    struct search s = {p, false};
    struct path_query query = {
        .key = p->prefix, .first_rev = first_rev, .last_rev = last_rev, .is_exact = true, .change_fn = on_change, .arg = &s};
    enum status st = p->count && first_rev <= last_rev ? history_read_path(&query, c, ret_error) : ST_OK;

    if (st != ST_OK && st != ST_COMPACTED)
        return st;
    *ret_was_touched = s.is_found || st == ST_COMPACTED;
    return ST_OK;
}

/* Another writer's chmod does not make a published value theirs. `then` lacks the file if its revision was compacted. */
static bool is_live(const struct summary_line *line, int64_t rev, const struct key_set *then, const struct key_set *now,
                    struct arena *arena)
{
    struct entry e = entry_of_key(now, line->key, S_ISDIR(line->new_mode), arena);
    const Mvccpb__KeyValue *published = key_set_find(then, line->key);

    if (!line->new_mode || !e.kv)
        return !line->new_mode && !e.kv;
    if (!line->is_written)
        return e.mode == line->new_mode;
    return e.kv->mod_revision <= rev || (published && slice_equal(value_of(published), value_of(e.kv)));
}

enum status publication_compare(struct publication *p, struct client *c, int64_t rev, struct error *ret_error)
{
    struct listing then, now;
    enum status st = listing_read_comparable(&then, c, p->prefix, p->rev, ret_error);

    if (st == ST_OK || st == ST_COMPACTED) {
        st = listing_read_comparable(&now, c, p->prefix, rev, ret_error);
        for (size_t i = 0; st == ST_OK && i < p->count; i++) {
            p->live_count -= p->files[i].is_live;
            p->files[i].is_live = is_live(&p->files[i].line, p->rev, &then.keys, &now.keys, &now.keys.arena);
            p->live_count += p->files[i].is_live;
        }
        listing_fini(&now);
    }
    listing_fini(&then);
    return st;
}
