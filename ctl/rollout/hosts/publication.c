/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/publication.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/client/sorted.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/undo_leases.h"
#include "proto/attributes.h"
#include "proto/signature_key.h"

struct published_file {
    struct slice key;         /* a file's key or a directory's prefix */
    struct slice written_key; /* that key or, if only the attributes change, theirs */
    struct slice value;
    bool is_removed, has_value, is_live;
    bool is_of_editor; /* it was removed, and an open editor may write it again */
};

void publication_fini(struct publication *p)
{
    if (p->is_saved)
        undo_fini(&p->saved);
    if (p->files)
        arena_fini(&p->arena);
    free(p->files);
    *p = (struct publication){0};
}

static void add_file(struct publication *p, struct published_file f)
{
    if (!p->files)
        arena_init(&p->arena);
    f.key = arena_copy(&p->arena, f.key);
    p->files = mem_grow(p->files, &p->cap, p->count + 1, sizeof *p->files);
    p->files[p->count++] = f;
}

/* A file precedes its attributes. */
static int compare_files(const void *a, const void *b)
{
    const struct published_file *x = a, *y = b;
    int order = slice_compare(x->key, y->key);

    return order ? order : slice_compare(y->written_key, x->written_key);
}

/* Another writer's chmod does not make a published value theirs, so a file is judged by its value if that is written. */
void publication_of_changes(struct publication *p, const struct changes *ch)
{
    CLEANUP(buf_fini) struct buf owner = {0};
    size_t kept = 0;

    for (size_t i = 0; i < ch->steps.count; i++)
        for (size_t k = 0; k < ch->steps.list[i]->n_success; k++) {
            const Raftfs__Write *w = ch->steps.list[i]->success[k];
            struct slice key = slice_of_field(w->key);
            bool is_of_editor = w->remove && ch->base && editor_file_is_key(ch->base, key);
            if (key.data[0] || attributes_owner_key(key, &owner))
                add_file(p, (struct published_file){key.data[0] ? key : buf_slice(&owner), key, slice_of_field(w->value), w->remove, true,
                                                    true, is_of_editor});
        }
    if (p->count)
        qsort(p->files, p->count, sizeof *p->files, compare_files);
    for (size_t i = 0; i < p->count; i++)
        if (!kept || !slice_equal(p->files[kept - 1].key, p->files[i].key))
            p->files[kept++] = p->files[i];
    p->count = kept;
}

void publication_of_listing(struct publication *p, const struct listing *l)
{
    p->rev = l->version.read_rev;
    for (size_t i = l->first_file; i < l->keys.count; i++)
        if (l->keys.list[i]->mod_revision == l->version.changed_rev && !editor_file_is_key(&l->keys, key_of(l->keys.list[i])))
            add_file(p, (struct published_file){.key = key_of(l->keys.list[i]), .written_key = key_of(l->keys.list[i])});
}

static struct slice file_key_at(const void *list, size_t at)
{
    return ((const struct published_file *)list)[at].key;
}

/* Returns the first file whose key is not less than `key`, or NULL. */
static const struct published_file *lower_bound(const struct publication *p, struct slice key)
{
    size_t at = sorted_lower_bound(p->files, p->count, file_key_at, key);

    return at < p->count ? &p->files[at] : NULL;
}

bool publication_touches(const struct publication *p, struct slice key)
{
    const struct published_file *f = lower_bound(p, key);

    return f && (slice_ends_with_slash(key) ? slice_has_prefix(f->key, key) : slice_equal(f->key, key));
}

bool publication_touches_installed(const struct publication *p, struct slice key)
{
    if (!slice_ends_with_slash(key))
        return publication_touches(p, key);
    for (const struct published_file *f = lower_bound(p, key); f && f < p->files + p->count && slice_has_prefix(f->key, key); f++)
        if (!signature_is_key(f->key))
            return true;
    return false;
}

enum status publication_save(struct publication *p, struct client *c, const struct changes *ch, struct error *ret_error)
{
    if (p->is_saved)
        undo_fini(&p->saved);
    p->is_saved = true;
    return undo_save(&p->saved, c, ch, ret_error);
}

/* ---- live files ---- */

/* Reads the keys without their values at *rev, which may be 0, and then the values of those that were written again. */
static enum status read_files(const struct publication *p, struct client *c, struct key_set *keys, struct key_set *values,
                              struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *list = mem_alloc((p->count + 1) * sizeof *list);
    size_t count = 0;

    for (size_t i = 0; i < p->count; i++)
        list[i] = p->files[i].written_key;
    keys->is_keys_only = true;
    RETURN_IF_ERROR(key_set_read_each(keys, c, list, p->count, ret_error));
    for (size_t i = 0; i < keys->count; i++)
        if (keys->list[i]->mod_revision > p->rev)
            list[count++] = key_of(keys->list[i]);
    values->rev = keys->rev;
    return key_set_read_each(values, c, list, count, ret_error);
}

static bool is_reverted(const struct key_set *reverts, struct slice key)
{
    for (size_t i = 0; reverts && i < reverts->count; i++) {
        struct slice path = value_of(reverts->list[i]), rest = key;
        if (path.len && slice_strip_prefix(&rest, path) && (!rest.len || rest.data[0] == '/' || slice_ends_with_slash(path)))
            return true;
    }
    return false;
}

static enum status check_at(struct publication *p, struct client *c, int64_t rev, const struct key_set *reverts,
                            struct liveness *ret_liveness, struct error *ret_error)
{
    struct liveness l = {.written_rev = p->rev};
    CLEANUP(key_set_fini) struct key_set keys = {0}, values = {0};

    key_set_init(&keys);
    key_set_init(&values);
    keys.rev = rev;
    RETURN_IF_ERROR(read_files(p, c, &keys, &values, ret_error));
    for (size_t i = 0; i < p->count; i++) {
        struct published_file *f = &p->files[i];
        const Mvccpb__KeyValue *kv = key_set_find(&keys, f->written_key), *rewritten = key_set_find(&values, f->written_key);
        f->is_live = f->is_removed ? !kv : kv && (!rewritten || (f->has_value && slice_equal(value_of(rewritten), f->value)));
        f->is_live &= !is_reverted(reverts, f->key);
        l.live_count += f->is_live;
        if (f->is_live && kv && kv->mod_revision > l.written_rev)
            l.written_rev = kv->mod_revision;
        if (!f->is_live && !f->is_of_editor && !l.first_lost.len)
            l.first_lost = f->key;
    }
    l.read_rev = keys.rev;
    *ret_liveness = l;
    return ST_OK;
}

enum status publication_check(struct publication *p, struct client *c, struct liveness *ret_liveness, struct error *ret_error)
{
    return check_at(p, c, 0, NULL, ret_liveness, ret_error);
}

enum status publication_undo(struct publication *p, struct client *c, const struct key_set *reverts, struct liveness *ret_liveness,
                             struct changes *ret_changes, struct error *ret_error)
{
    struct undo *u = &p->saved;
    struct undo_file *all = u->list;
    size_t count = u->count;
    enum status st;

    RETURN_IF_ERROR(undo_read_now(u, c, ret_error));
    RETURN_IF_ERROR(check_at(p, c, u->now->rev, reverts, ret_liveness, ret_error));
    if (!ret_liveness->live_count)
        return ST_OK;
    u->rev = p->rev;
    u->list = mem_alloc(count * sizeof *all);
    u->count = 0;
    for (size_t i = 0; i < count; i++)
        if (lower_bound(p, all[i].key)->is_live)
            u->list[u->count++] = all[i];
    st = undo_check_leases(u, c, ret_error);
    if (st == ST_OK && u->count)
        undo_build(u, false, ret_changes);
    if (!u->count)
        ret_liveness->live_count = 0;
    free(u->list);
    u->list = all; /* a lost file can be live again at the next attempt */
    u->count = count;
    return st;
}
