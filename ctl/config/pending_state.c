/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/pending_state.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/client/step_list.h"
#include "proto/pending.h"
#include "proto/rpc.pb-c.h"
#include "proto/staging.h"
#include "proto/view.h"

#define ROLLBACK_NESTING_MAX 16u /* any user can write the value; raftctl's own has 5 levels of messages */
#define FILE_COMPARES 2u         /* the file and its attributes */

struct tally {
    size_t files, unchanged;
};

static struct slice condition_key(const Raftfs__Step *s, size_t i)
{
    return slice_of(s->conditions[i]->key.data, s->conditions[i]->key.len);
}

static bool restores_file(const Raftfs__Step *s)
{
    return s->n_conditions == FILE_COMPARES && s->n_success && condition_key(s, 0).len && condition_key(s, 1).len;
}

static bool conditions_hold(const Raftfs__Step *s, int64_t published_rev, const struct key_set *now)
{
    for (size_t i = 0; i < FILE_COMPARES; i++) {
        const Mvccpb__KeyValue *kv = key_set_find(now, condition_key(s, i));
        int64_t rev = s->conditions[i]->max_rev;
        if ((kv ? kv->mod_revision : 0) != (rev == PENDING_REV ? published_rev : rev))
            return false;
    }
    return true;
}

static enum status tally_steps(struct client *c, Raftfs__Step *const *steps, size_t step_count, int64_t published_rev, struct tally *t,
                               struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *list = mem_alloc((FILE_COMPARES * step_count + 1) * sizeof *list);
    size_t count = 0;
    CLEANUP(key_set_fini) struct key_set now = {0};

    key_set_init(&now);
    now.is_keys_only = true;
    for (size_t i = 0; i < step_count; i++)
        for (size_t k = 0; restores_file(steps[i]) && k < FILE_COMPARES; k++)
            list[count++] = condition_key(steps[i], k);
    RETURN_IF_ERROR(key_set_read_each(&now, c, list, count, ret_error));
    for (size_t i = 0; i < step_count; i++)
        if (restores_file(steps[i])) {
            t->files++;
            t->unchanged += conditions_hold(steps[i], published_rev, &now);
        }
    return ST_OK;
}

/* Converts the nested transactions to steps, with only what tally_steps needs: comparisons of one mod revision, and whether they write. */
static enum status tally_txn(struct client *c, const Etcdserverpb__TxnRequest *rollback, int64_t published_rev, struct tally *t,
                             struct error *ret_error)
{
    CLEANUP(step_list_fini) struct step_list steps = {0};

    step_list_init(&steps);
    for (size_t i = 0; i < rollback->n_success; i++) {
        const Etcdserverpb__RequestOp *op = rollback->success[i];
        if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN || !op->request_txn->n_success)
            continue;
        step_list_begin(&steps, false);
        step_list_delete(&steps, slice_of(NULL, 0));
        for (size_t k = 0; k < op->request_txn->n_compare; k++) {
            const Etcdserverpb__Compare *x = op->request_txn->compare[k];
            bool has_rev = x->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
            if (!x->range_end.len && x->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD &&
                x->result == ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL)
                step_list_if_rev(&steps, slice_of_field(x->key), slice_of(NULL, 0), has_rev ? x->mod_revision : 0);
        }
    }
    return tally_steps(c, steps.list, steps.count, published_rev, t, ret_error);
}

/* Fails with ST_NOT_FOUND if the chunk is missing or malformed. Only a transaction may read it with the directory's permission. */
static enum status read_chunk(struct client *c, struct slice key, int64_t published_rev, struct tally *t, struct error *ret_error)
{
    const Raftfs__Chunk *chunk;
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    RETURN_IF_ERROR(key_set_read_each(&k, c, &key, 1, ret_error));
    if (!k.count)
        return ST_NOT_FOUND;
    chunk = (const Raftfs__Chunk *)proto_view(&raftfs__chunk__descriptor, value_of(k.list[0]), 0, &k.arena);
    return chunk ? tally_steps(c, chunk->steps, chunk->n_steps, published_rev, t, ret_error) : ST_NOT_FOUND;
}

/* Stops after the first chunk that has an unchanged file, so a publication that was changed further on may count as intact. */
static enum status read_staged(struct client *c, const Mvccpb__KeyValue *pending, const Raftfs__Chunks *chunks, struct tally *t,
                               struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};
    struct slice prefix;
    int64_t seconds;

    if (!pending_parse(key_of(pending), &prefix, &seconds))
        return ST_NOT_FOUND;
    for (uint32_t i = 0; i < chunks->count && !t->unchanged; i++) {
        staging_key(prefix, chunks->lease, chunks->first + i, &key);
        RETURN_IF_ERROR(read_chunk(c, buf_slice(&key), pending->mod_revision, t, ret_error));
    }
    return ST_OK;
}

static enum status tally_rollback(struct client *c, const Mvccpb__KeyValue *pending, struct tally *t, struct error *ret_error)
{
    CLEANUP(arena_fini) struct arena arena = {0};
    const Etcdserverpb__TxnRequest *rollback;
    const Raftfs__Chunks *chunks;

    arena_init(&arena);
    chunks = staging_parse_rollback(value_of(pending), &arena);
    if (chunks)
        return read_staged(c, pending, chunks, t, ret_error);
    rollback = (const Etcdserverpb__TxnRequest *)proto_view(&etcdserverpb__txn_request__descriptor, value_of(pending), ROLLBACK_NESTING_MAX,
                                                            &arena);
    return rollback ? tally_txn(c, rollback, pending->mod_revision, t, ret_error) : ST_OK;
}

enum status pending_state_read(struct client *c, const Mvccpb__KeyValue *pending, enum pending_state *ret_state, struct error *ret_error)
{
    struct tally t = {0};
    enum status st = tally_rollback(c, pending, &t, ret_error);
    bool is_unknown = st == ST_PERMISSION_DENIED || st == ST_NOT_FOUND;

    if (st != ST_OK && !is_unknown)
        return st;
    if (is_unknown || t.unchanged == t.files)
        *ret_state = PENDING_INTACT;
    else
        *ret_state = t.unchanged ? PENDING_PARTIAL : PENDING_OBSOLETE;
    return ST_OK;
}
