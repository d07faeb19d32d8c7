/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/offline/offline_writes.h"

#include "common/cleanup.h"
#include "common/planted.h"
#include "fskeys/call.h"
#include "fskeys/request.h"
#include "proto/attributes.h"
#include "proto/attributes.pb-c.h"
#include "proto/patches.h"

/* Returns whether a write has required other attributes than the tree has. */
static bool lacks_compared_attributes(const struct offline_tree *t, const Etcdserverpb__TxnRequest *r)
{
    for (size_t n = 0; n < r->n_compare; n++) {
        const Etcdserverpb__Compare *c = r->compare[n];
        struct slice key = slice_of(c->key.data, c->key.len), directory, component;
        if (c->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD || c->range_end.len) /* revision 0 has no field of its own */
            continue;
        if (attributes_owner(key, &directory, &component) && offline_tree_mod_rev(t, key) != c->mod_revision)
            return true;
    }
    return false;
}

/* Returns whether a write has found newer content than the tree has. A change of a file's mode or owner starts by reading its key. */
static bool lacks_found_content(const struct offline_tree *t, const Etcdserverpb__TxnResponse *r)
{
    const Mvccpb__KeyValue *kv = txn_kv(r, 0);

    if (!kv || kv->mod_revision >= r->header->revision)
        return false;
    return offline_tree_mod_rev(t, slice_of(kv->key.data, kv->key.len)) < kv->mod_revision;
}

/* A stamp shows that a directory has outlived the removal of a name, although the tree may have no other key in it. */
static void note_put(struct shown_names *names, struct slice key, int64_t rev)
{
    CLEANUP(buf_fini) struct buf owner = {0};
    struct slice directory, component;

    if (attributes_stamp_owner(key, &directory, &component)) {
        buf_append_slice(&owner, directory);
        buf_append_slice(&owner, component);
        key = buf_slice(&owner);
    } else if (attributes_owner_key(key, &owner) && !slice_ends_with_slash(buf_slice(&owner))) {
        key = buf_slice(&owner);
    }
    if (key.len && key.data[0])
        shown_names_note(names, key, (struct shown){.existed_rev = rev, .changed_rev = slice_ends_with_slash(key) ? 0 : rev});
}

/* The mount deletes a marker only with its directory, and a range only if that is a directory's. */
static void note_step(struct shown_names *names, const Etcdserverpb__RequestOp *op, int64_t rev)
{
    const Etcdserverpb__PutRequest *put = patch_request_of(op) ? patch_request_of(op)->put : NULL;

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        put = op->request_put;
    if (put) {
        note_put(names, slice_of(put->key.data, put->key.len), rev);
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
        struct slice key = slice_of(op->request_delete_range->key.data, op->request_delete_range->key.len);

        if (key.len && key.data[0])
            shown_names_note(names, key, (struct shown){.absent_rev = rev});
    }
}

/* kv: what the step has found, or NULL. */
static void note_read_modes(struct shown_names *names, const Etcdserverpb__RequestOp *op, const Mvccpb__KeyValue *kv, int64_t rev)
{
    const Etcdserverpb__RangeRequest *range = op->request_range;
    CLEANUP(buf_fini) struct buf owner = {0};
    struct arena arena;
    struct attributes a;

    if (op->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE || range->keys_only)
        return;
    if (range->limit) /* of a tree that is about to move */
        return;
    if (!attributes_owner_key(slice_of(range->key.data, range->key.len), &owner) || !slice_ends_with_slash(buf_slice(&owner)))
        return;
    arena_init(&arena);
    attributes_read(&a, kv, 0, &arena);
    shown_names_note_attributes(names, buf_slice(&owner), &a, rev);
    arena_fini(&arena);
}

/* An exchange of directories on etcd reads no key back, but the attributes that it writes name the create revision of their file. */
static void correct_owner(struct offline_tree *t, const Etcdserverpb__RequestOp *op, int64_t rev)
{
    const Etcdserverpb__PutRequest *put = op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT ? op->request_put : NULL;
    CLEANUP(buf_fini) struct buf owner = {0};
    CLEANUP(response_cleanup) Raftfs__Attributes *a = NULL;

    if (!put || !attributes_owner_key(slice_of(put->key.data, put->key.len), &owner))
        return;
    a = call_decode(ST_OK, slice_of(put->value.data, put->value.len), &raftfs__attributes__descriptor);
    if (a)
        offline_tree_correct(t, buf_slice(&owner), rev, a->create_rev ? a->create_rev : rev);
}

/* The tree may have had another file under a written key. The new attributes would not belong to it, so a private file would be public. */
static void correct_create_revisions(struct offline_tree *t, const Etcdserverpb__TxnRequest *r, const Etcdserverpb__TxnResponse *done)
{
    for (size_t n = 0; n < r->n_success; n++)
        correct_owner(t, r->success[n], done->header->revision);
    for (size_t n = 0; n < done->n_responses; n++) {
        const Mvccpb__KeyValue *kv = txn_kv(done, n);
        if (kv)
            offline_tree_correct(t, slice_of(kv->key.data, kv->key.len), kv->mod_revision, kv->create_revision);
    }
}

void offline_writes_take(struct offline_tree *t, struct shown_names *names, const struct directory_ranges *watched, struct slice request,
                         struct slice response)
{
    CLEANUP(response_cleanup) Etcdserverpb__TxnRequest *r = call_decode(ST_OK, request, &etcdserverpb__txn_request__descriptor);
    CLEANUP(response_cleanup) Etcdserverpb__TxnResponse *done = call_decode(ST_OK, response, &etcdserverpb__txn_response__descriptor);

    if (!r || !done || !done->succeeded || !done->header)
        return;
    for (size_t n = 0; n < r->n_success; n++) {
        note_step(names, r->success[n], done->header->revision);
        note_read_modes(names, r->success[n], txn_kv(done, n), done->header->revision);
    }
    if (!t || lacks_compared_attributes(t, r) || lacks_found_content(t, done))
        return;
    offline_tree_apply_txn(t, watched, r, done->header->revision);
    if (!PLANTED(own_write_keeps_old_identity))
        correct_create_revisions(t, r, done);
}
