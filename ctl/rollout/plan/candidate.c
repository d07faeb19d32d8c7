/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/plan/candidate.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/escape.h"
#include "common/mem.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/signature.h"
#include "net/tls/digest.h"
#include "proto/attributes.h"
#include "proto/fields.h"

static struct slice key_of_step(const Raftfs__Step *s)
{
    return slice_of_field(s->success[0]->key);
}

static bool concerns(const Raftfs__Write *w, struct slice prefix, struct buf *owner)
{
    struct slice key = slice_of_field(w->key);

    return slice_has_prefix(attributes_owner_key(key, owner) ? buf_slice(owner) : key, prefix);
}

/* The hosts of a subdirectory may lack the permission to read the other files. */
void candidate_encode(const struct step_list *steps, struct slice prefix, struct buf *out)
{
    Raftfs__Chunk chunk = RAFTFS__CHUNK__INIT;
    CLEANUP(buf_fini) struct buf owner = {0};

    chunk.steps = mem_alloc((steps->count + 1) * sizeof(Raftfs__Step *));
    for (size_t i = 0; i < steps->count; i++)
        if (concerns(steps->list[i]->success[0], prefix, &owner))
            chunk.steps[chunk.n_steps++] = steps->list[i];
    buf_commit(out, raftfs__chunk__pack(&chunk, buf_reserve(out, raftfs__chunk__get_packed_size(&chunk) + 1)));
    free(chunk.steps);
}

/* The second part of a signature file can differ each time that the same files are signed. */
size_t candidate_identify(const struct step_list *steps, const struct key_set *base, struct buf *out)
{
    struct digest *d = digest_new_sha256();
    CLEANUP(buf_fini) struct buf bytes = {0};
    uint8_t sha256[DIGEST_SHA256_BYTES];
    size_t size = 0;

    for (size_t i = 0; i < steps->count; i++) {
        Raftfs__Step step = *steps->list[i], *one_step = &step;
        Raftfs__Write write = *step.success[0], *one_write = &write;
        Raftfs__Chunk chunk = RAFTFS__CHUNK__INIT;
        struct signature s;
        chunk.n_steps = 1;
        chunk.steps = &one_step;
        step.success = &one_write;
        size += raftfs__chunk__get_packed_size(&chunk);
        if (base && !write.value.len && editor_may_write(base, slice_of_field(write.key)))
            continue;
        if (signature_is_key(slice_of_field(write.key)) && signature_parse(slice_of_field(write.value), &s))
            write.value.len = s.statement.len;
        buf_clear(&bytes);
        buf_commit(&bytes, raftfs__chunk__pack(&chunk, buf_reserve(&bytes, raftfs__chunk__get_packed_size(&chunk))));
        digest_add(d, buf_slice(&bytes));
    }
    digest_end(d, sha256);
    digest_free(d);
    escape_hex(slice_of(sha256, sizeof sha256), out);
    return size;
}

static int compare_steps(const void *a, const void *b)
{
    return slice_compare(key_of_step(*(Raftfs__Step *const *)a), key_of_step(*(Raftfs__Step *const *)b));
}

/* Each step must write one key, and no other step may write the same. */
static bool sort_steps(Raftfs__Chunk *c, struct slice prefix)
{
    const struct slice attributes = slice_of(ATTRIBUTE_KEY_BEGIN, sizeof ATTRIBUTE_KEY_BEGIN - 1);

    for (size_t i = 0; i < c->n_steps; i++)
        if (c->steps[i]->n_success != 1 ||
            !(slice_has_prefix(key_of_step(c->steps[i]), prefix) || slice_has_prefix(key_of_step(c->steps[i]), attributes)))
            return false;
    if (c->n_steps)
        qsort(c->steps, c->n_steps, sizeof(Raftfs__Step *), compare_steps);
    for (size_t i = 1; i < c->n_steps; i++)
        if (!compare_steps(&c->steps[i - 1], &c->steps[i]))
            return false;
    return true;
}

static void append_put(struct key_set *k, const Raftfs__Write *w, const Mvccpb__KeyValue *old, const struct plan *p)
{
    Mvccpb__KeyValue *kv = arena_alloc(&k->arena, sizeof *kv);

    mvccpb__key_value__init(kv);
    kv->key = w->key;
    kv->value = w->value;
    kv->value_size = w->value.len;
    kv->create_revision = old ? old->create_revision : p->id;
    kv->mod_revision = p->id;
    kv->mod_time = p->time_ns;
    kv->version = CANDIDATE_VERSION;
    key_set_append(k, kv);
}

/* The steps are sorted. */
static void merge(struct listing *l, struct slice prefix, const struct plan *p, const Raftfs__Chunk *c)
{
    struct key_set *k = &l->keys;
    Mvccpb__KeyValue **old = k->list;
    size_t old_count = k->count;

    k->list = NULL;
    k->count = k->cap = 0;
    for (size_t i = 0, s = 0; i < old_count || s < c->n_steps;) {
        int order = i < old_count ? -1 : 1;

        if (i < old_count && s < c->n_steps)
            order = slice_compare(key_of(old[i]), key_of_step(c->steps[s]));
        if (order < 0)
            key_set_append(k, old[i]);
        else if (!c->steps[s]->success[0]->remove)
            append_put(k, c->steps[s]->success[0], order ? NULL : old[i], p);
        i += order <= 0;
        s += order >= 0;
    }
    free(old);
    l->first_file = key_set_lower_bound(k, prefix);
}

/* The promotion deletes these files too (driver_promote). */
static void drop_later_editor_files(struct key_set *k, const struct plan *p)
{
    Mvccpb__KeyValue **kept = mem_alloc((k->count + 1) * sizeof(Mvccpb__KeyValue *));
    size_t count = 0;

    for (size_t i = 0; i < k->count; i++)
        if (k->list[i]->create_revision <= p->changed_rev || !editor_file_is_key(k, key_of(k->list[i])))
            kept[count++] = k->list[i];
    free(k->list);
    k->list = kept;
    k->count = k->cap = count;
}

bool candidate_apply(struct listing *l, struct slice prefix, const struct plan *p, struct slice bytes)
{
    Raftfs__Chunk *c = raftfs__chunk__unpack(&l->keys.arena.allocator, bytes.len, bytes.data);

    if (!c || !sort_steps(c, prefix))
        return false;
    drop_later_editor_files(&l->keys, p);
    merge(l, prefix, p, c);
    return true;
}

void candidate_predict(struct listing *l, struct slice prefix, const struct step_list *steps)
{
    Raftfs__Chunk c = RAFTFS__CHUNK__INIT;
    CLEANUP(buf_fini) struct buf owner = {0};
    size_t cap = 0;

    for (size_t i = 0; i < steps->count; i++)
        for (size_t k = 0; k < steps->list[i]->n_success; k++) {
            Raftfs__Step *s;
            if (!concerns(steps->list[i]->success[k], prefix, &owner))
                continue;
            s = arena_alloc(&l->keys.arena, sizeof *s);
            *s = (Raftfs__Step){.n_success = 1, .success = &steps->list[i]->success[k]};
            c.steps = mem_grow(c.steps, &cap, c.n_steps + 1, sizeof(Raftfs__Step *));
            c.steps[c.n_steps++] = s;
        }
    INVARIANT(sort_steps(&c, prefix));
    merge(l, prefix, &(struct plan){.id = l->version.read_rev + 1}, &c);
    free(c.steps);
}
