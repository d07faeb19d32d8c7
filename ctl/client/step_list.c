/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/step_list.h"

#include <stdlib.h>

#include "common/mem.h"
#include "proto/fields.h"

struct step {
    Raftfs__Step message; /* must be first: the list points to it */
    int64_t lease;
    bool is_restriction;
};

void step_list_init(struct step_list *l)
{
    *l = (struct step_list){0};
    arena_init(&l->arena);
}

void step_list_fini(struct step_list *l)
{
    free(l->list);
    arena_fini(&l->arena);
}

void step_list_borrow(struct step_list *l, Raftfs__Step *s)
{
    l->list = mem_grow(l->list, &l->cap, l->count + 1, sizeof(Raftfs__Step *));
    l->list[l->count++] = s;
}

void step_list_begin(struct step_list *l, bool is_required)
{
    struct step *s = arena_alloc(&l->arena, sizeof *s);

    *s = (struct step){.message = RAFTFS__STEP__INIT};
    s->message.required = is_required;
    step_list_borrow(l, &s->message);
}

void step_list_attach(struct step_list *l, int64_t lease)
{
    ((struct step *)l->list[l->count - 1])->lease = lease;
}

int64_t step_lease(const Raftfs__Step *s)
{
    return ((const struct step *)s)->lease;
}

void step_list_mark_restriction(struct step_list *l)
{
    ((struct step *)l->list[l->count - 1])->is_restriction = true;
}

bool step_is_restriction(const Raftfs__Step *s)
{
    return ((const struct step *)s)->is_restriction;
}

static Raftfs__Condition *add_condition(struct step_list *l, struct slice from, struct slice end)
{
    Raftfs__Step *s = l->list[l->count - 1];
    Raftfs__Condition *c = arena_alloc(&l->arena, sizeof *c);

    raftfs__condition__init(c);
    c->key = field_of_slice(arena_copy(&l->arena, from));
    if (end.len)
        c->range_end = field_of_slice(arena_copy(&l->arena, end));
    s->conditions = field_grow(&l->arena, s->conditions, s->n_conditions);
    s->conditions[s->n_conditions++] = c;
    return c;
}

void step_list_if_rev(struct step_list *l, struct slice from, struct slice end, int64_t rev)
{
    Raftfs__Condition *c = add_condition(l, from, end);

    c->min_rev = c->max_rev = rev;
}

/* A put raises the highest mod revision. Without any put, a delete lowers the number of keys. */
void step_list_if_unchanged(struct step_list *l, struct slice from, struct slice end, int64_t rev, size_t keys)
{
    Raftfs__Condition *c = add_condition(l, from, end);

    c->max_rev = rev;
    c->min_keys = (int64_t)keys;
}

static Raftfs__Write *add_write(struct step_list *l, bool on_success, struct slice key)
{
    Raftfs__Step *s = l->list[l->count - 1];
    Raftfs__Write *w = arena_alloc(&l->arena, sizeof *w), ***writes = on_success ? &s->success : &s->failure;
    size_t *count = on_success ? &s->n_success : &s->n_failure;

    raftfs__write__init(w);
    w->key = field_of_slice(arena_copy(&l->arena, key));
    *writes = field_grow(&l->arena, *writes, *count);
    (*writes)[(*count)++] = w;
    return w;
}

void step_list_put(struct step_list *l, struct slice key, struct slice value)
{
    add_write(l, true, key)->value = field_of_slice(value);
}

void step_list_delete(struct step_list *l, struct slice key)
{
    add_write(l, true, key)->remove = true;
}

void step_list_else_put(struct step_list *l, struct slice key, struct slice value)
{
    add_write(l, false, key)->value = field_of_slice(value);
}

void step_list_add_removal(struct step_list *l, const Raftfs__Step *s, bool deletes)
{
    step_list_begin(l, s->required);
    for (size_t i = 0; i < s->n_conditions; i++) {
        const Raftfs__Condition *c = s->conditions[i];
        step_list_if_rev(l, slice_of_field(c->key), slice_of(NULL, 0), c->max_rev);
        if (deletes && c->max_rev)
            step_list_delete(l, slice_of_field(c->key));
    }
}
