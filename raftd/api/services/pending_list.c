/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/services/pending_list.h"

#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/mem.h"
#include "raftd/state/auth/rollback_rules.h"

struct pending_entry {
    Raftfs__PendingPublication row;
    struct slice key;
};

static void add_entry(void *arg, const struct mvcc_kv *kv, struct slice directory, int64_t seconds)
{
    struct pending_list *l = arg;
    struct pending_entry *e;
    CLEANUP(buf_fini) struct buf path = {0};

    l->entries = mem_grow(l->entries, &l->cap, l->count + 1, sizeof *l->entries);
    e = &l->entries[l->count++];
    raftfs__pending_publication__init(&e->row);
    e->key = slice_of(memcpy(arena_alloc(&l->arena, kv->key.len), kv->key.data, kv->key.len), kv->key.len);
    escape_name(directory, &path);
    e->row.path = report_text(&l->arena, buf_text(&path));
    e->row.revision = kv->mod_rev;
    e->row.rollback_time = kv->mod_time_ns / NS_PER_S + seconds;
}

static int compare_deadlines(const void *a, const void *b)
{
    const struct pending_entry *x = a, *y = b;

    if (x->row.rollback_time != y->row.rollback_time)
        return x->row.rollback_time < y->row.rollback_time ? -1 : 1;
    return slice_compare(x->key, y->key);
}

/* A row is the first member of its entry. */
static int compare_shown(const void *a, const void *b)
{
    const struct pending_entry *x = *(void *const *)a, *y = *(void *const *)b;

    return slice_compare(x->key, y->key);
}

void pending_list_init(struct pending_list *l, struct api *a)
{
    *l = (struct pending_list){0};
    arena_init(&l->arena);
    if (!node_refuses_reads(a->node)) /* the report matters most when the store cannot be read */
        rollback_for_each(node_store(a->node), add_entry, l);
    if (l->count)
        qsort(l->entries, l->count, sizeof *l->entries, compare_deadlines);
}

void pending_list_fini(struct pending_list *l)
{
    arena_fini(&l->arena);
    buf_fini(&l->user);
    free(l->entries);
}

bool pending_list_select(struct pending_list *l, const struct api *a, const struct principal *who)
{
    const struct auth *auth = node_auth(a->node);
    struct principal current = {.user = who->user, .auth_revision = auth_revision(auth)};

    if (l->has_selected && slice_equal(buf_slice(&l->user), who->user))
        return false;
    l->has_selected = true;
    buf_clear(&l->user);
    buf_append_slice(&l->user, who->user);
    l->shown_count = 0;
    for (size_t i = 0; i < l->count && l->shown_count < PENDING_SHOWN_MAX; i++)
        if (auth_authorize(auth, &current, AUTH_READ, &(struct mvcc_span){.from = l->entries[i].key, .point = true}) == ST_OK)
            l->shown[l->shown_count++] = &l->entries[i].row;
    qsort(l->shown, l->shown_count, sizeof(Raftfs__PendingPublication *), compare_shown);
    return true;
}
