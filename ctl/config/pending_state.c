/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/pending_state.h"

#include <stdlib.h>

#include "common/mem.h"
#include "proto/pending.h"
#include "proto/rpc.pb-c.h"
#include "proto/view.h"

#define ROLLBACK_NESTING_MAX 16u /* any user can write the value; raftctl's own has 5 levels of messages */
#define FILE_COMPARES 2u         /* the file and its attributes */

static struct slice compared_key(const Etcdserverpb__Compare *c)
{
    return slice_of(c->key.data, c->key.len);
}

/* Returns the nested transaction that restores one file, or NULL for another operation, such as a directory's timestamp. */
static const Etcdserverpb__TxnRequest *file_rollback(const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__TxnRequest *txn = op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN ? op->request_txn : NULL;

    if (!txn || txn->n_compare != FILE_COMPARES || !txn->n_success)
        return NULL;
    for (size_t i = 0; i < FILE_COMPARES; i++) {
        const Etcdserverpb__Compare *c = txn->compare[i];
        if (!c->key.len || c->range_end.len || c->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD ||
            c->result != ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL)
            return NULL;
    }
    return txn;
}

static enum status read_compared_keys(struct client *c, const Etcdserverpb__TxnRequest *rollback, struct key_set *now,
                                      struct error *ret_error)
{
    struct slice *list = mem_alloc((FILE_COMPARES * rollback->n_success + 1) * sizeof *list);
    size_t count = 0;
    enum status st;

    for (size_t i = 0; i < rollback->n_success; i++) {
        const Etcdserverpb__TxnRequest *file = file_rollback(rollback->success[i]);
        for (size_t k = 0; file && k < FILE_COMPARES; k++)
            list[count++] = compared_key(file->compare[k]);
    }
    st = key_set_read_each(now, c, list, count, ret_error);
    free(list);
    return st;
}

static bool is_unchanged(const Etcdserverpb__TxnRequest *file, int64_t published_rev, const struct key_set *now)
{
    for (size_t i = 0; i < FILE_COMPARES; i++) {
        const Etcdserverpb__Compare *c = file->compare[i];
        const Mvccpb__KeyValue *kv = key_set_find(now, compared_key(c));
        int64_t rev = c->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION ? c->mod_revision : 0;
        if ((kv ? kv->mod_revision : 0) != (rev == PENDING_REV ? published_rev : rev))
            return false;
    }
    return true;
}

static enum pending_state classify(const Etcdserverpb__TxnRequest *rollback, int64_t published_rev, const struct key_set *now)
{
    size_t files = 0, unchanged = 0;

    for (size_t i = 0; i < rollback->n_success; i++) {
        const Etcdserverpb__TxnRequest *file = file_rollback(rollback->success[i]);
        files += file != NULL;
        unchanged += file && is_unchanged(file, published_rev, now);
    }
    return unchanged == files ? PENDING_INTACT : unchanged ? PENDING_PARTIAL : PENDING_OBSOLETE;
}

enum status pending_state_read(struct client *c, const Mvccpb__KeyValue *pending, enum pending_state *ret_state, struct error *ret_error)
{
    struct key_set now;
    const Etcdserverpb__TxnRequest *rollback;
    enum status st = ST_OK;

    key_set_init(&now);
    rollback = (const Etcdserverpb__TxnRequest *)proto_view(&etcdserverpb__txn_request__descriptor, value_of(pending), ROLLBACK_NESTING_MAX,
                                                            &now.arena);
    if (rollback)
        st = read_compared_keys(c, rollback, &now, ret_error);
    if (st == ST_OK && rollback) {
        *ret_state = classify(rollback, pending->mod_revision, &now);
    } else if (st == ST_OK || st == ST_PERMISSION_DENIED) {
        *ret_state = PENDING_INTACT;
        st = ST_OK;
    }
    key_set_fini(&now);
    return st;
}
