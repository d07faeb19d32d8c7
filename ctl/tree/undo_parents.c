/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/undo_parents.h"

#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/tree/path.h"
#include "fskeys/ns.h"
#include "proto/attributes.h"

struct parents {
    struct undo *undo;
    struct client *client;
    struct slice *list; /* prefixes, sorted */
    size_t count, cap;
    struct key_set before, now;
};

static void parents_fini(struct parents *p)
{
    free(p->list);
    key_set_fini(&p->before);
    key_set_fini(&p->now);
}

static bool is_recreated(const struct undo *u, const struct undo_file *f)
{
    return f->is_changed && key_set_find(u->before, f->key) && !key_set_find(u->now, f->key);
}

/* Lists the ancestors of the recreated files, except for those that the undo handles itself. */
static void list_ancestors(struct parents *p)
{
    const struct undo *u = p->undo;
    size_t shortest_len = u->is_confined ? u->top.len : 0;
    struct ancestor_budget budget = {0};
    struct slice previous = slice_of_text("/");

    for (const struct undo_file *f = u->list; f && f < u->list + u->count; f++) {
        struct slice directory;
        size_t done_len;

        if (!is_recreated(u, f))
            continue;
        directory = parent_prefix(f->key);
        done_len = slice_common_prefix_len(previous, directory);
        previous = ancestor_budget_take(&budget, directory, done_len);
        for (directory = previous; directory.len > done_len && directory.len >= shortest_len; directory = parent_prefix(directory)) {
            if (key_set_find(u->before, directory))
                continue;
            p->list = mem_grow(p->list, &p->cap, p->count + 1, sizeof *p->list);
            p->list[p->count++] = directory;
        }
    }
    if (p->count)
        qsort(p->list, p->count, sizeof *p->list, order_slices);
}

/* A directory that the user may not read counts as present. raftd does not log the denial of a read with this form. */
static enum status is_missing(struct client *c, struct slice directory, bool *ret_is_missing, struct error *ret_error)
{
    CLEANUP(store_view_fini) struct store_view view = {0};
    CLEANUP(buf_fini) struct buf end = {0};
    Etcdserverpb__RangeResponse *r = NULL;
    enum status st;

    ns_prefix_end(directory, &end);
    store_view_init(&view, c);
    st = store_view_range(&view, &(struct range_args){.key = directory, .end = buf_slice(&end), .keys_only = true, .limit = 1}, &r,
                          ret_error);
    if (st != ST_OK && st != ST_PERMISSION_DENIED)
        return st;
    *ret_is_missing = st == ST_OK && !r->n_kvs;
    return ST_OK;
}

/* Drops the directories above the path from the lowest present one up. They are the first ones of the list. */
static enum status drop_present_above(struct parents *p, struct error *ret_error)
{
    size_t dropped = 0;

    while (dropped < p->count && p->list[dropped].len < p->undo->top.len)
        dropped++;
    for (; dropped; dropped--) {
        bool is_gone = false;

        RETURN_IF_ERROR(is_missing(p->client, p->list[dropped - 1], &is_gone, ret_error));
        if (!is_gone)
            break;
    }
    p->count -= dropped;
    memmove(p->list, p->list + dropped, p->count * sizeof *p->list);
    return ST_OK;
}

/* Reads the old markers and attributes. A user may have been granted a prefix without its attribute keys. */
static enum status read_before(struct parents *p, struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *keys = mem_alloc((2 * p->count + 1) * sizeof *keys);
    CLEANUP(buf_fini) struct buf attributes = {0};
    enum status st;

    p->before.rev = p->undo->before->rev;
    for (size_t i = 0; i < p->count; i++) {
        attributes_key(true, p->list[i], &attributes);
        keys[i] = arena_copy(&p->before.arena, buf_slice(&attributes));
        keys[p->count + i] = p->list[i];
    }
    st = key_set_read_each(&p->before, p->client, keys, 2 * p->count, ret_error);
    if (st != ST_PERMISSION_DENIED)
        return st;
    p->count = 0;
    return ST_OK;
}

static struct entry old_entry(struct parents *p, struct slice directory)
{
    return entry_of_key(&p->before, directory, true, &p->before.arena);
}

static void keep_with_attributes(struct parents *p)
{
    size_t kept = 0;

    for (size_t i = 0; i < p->count; i++)
        if (old_entry(p, p->list[i]).attributes)
            p->list[kept++] = p->list[i];
    p->count = kept;
}

/* Returns the old attributes, encoded for a new marker. */
static struct slice encode_attributes(struct parents *p, struct slice directory, struct slice key, struct arena *arena)
{
    const Mvccpb__KeyValue *marker = key_set_find(&p->before, directory), *stored = key_set_find(&p->before, key);
    CLEANUP(attributes_fini) struct attributes old = {0};
    CLEANUP(buf_fini) struct buf message = {0};

    attributes_read_retained(&old, stored, stored->mod_time, arena);
    (void)attributes_move(&old, &(struct attributes_file){marker->create_revision, marker->mod_revision}, &(struct attributes_file){0},
                          arena, &message);
    return arena_copy(arena, buf_slice(&message));
}

/* A directory that has files again keeps its present mode, because their readers rely on it. */
static enum status restore_if_missing(struct parents *p, struct slice directory, struct step_list *head, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf end = {0}, key = {0};
    bool is_gone = false;

    RETURN_IF_ERROR(is_missing(p->client, directory, &is_gone, ret_error));
    if (!is_gone)
        return ST_OK;
    ns_prefix_end(directory, &end);
    attributes_key(true, directory, &key);
    step_list_if_rev(head, directory, buf_slice(&end), 0);
    step_list_put(head, directory, slice_of(NULL, 0));
    step_list_put(head, buf_slice(&key), encode_attributes(p, directory, buf_slice(&key), &head->arena));
    return ST_OK;
}

enum status undo_restore_parents(struct undo *u, struct client *c, struct changes *ch, struct error *ret_error)
{
    CLEANUP(parents_fini) struct parents p = {.undo = u, .client = c};

    key_set_init(&p.before);
    key_set_init(&p.now);
    list_ancestors(&p);
    if (!p.count)
        return ST_OK;
    RETURN_IF_ERROR(drop_present_above(&p, ret_error));
    RETURN_IF_ERROR(read_before(&p, ret_error));
    keep_with_attributes(&p);
    if (!p.count)
        return ST_OK;
    p.now.is_keys_only = true;
    RETURN_IF_ERROR(key_set_read_each(&p.now, c, p.list, p.count, ret_error));
    for (size_t i = 0; i < p.count; i++)
        if (!key_set_find(&p.now, p.list[i]))
            RETURN_IF_ERROR(restore_if_missing(&p, p.list[i], &ch->head, ret_error));
    return ST_OK;
}
