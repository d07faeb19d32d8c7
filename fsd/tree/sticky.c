/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/sticky.h"

#include <errno.h>
#include <linux/capability.h>

#include "common/cleanup.h"
#include "fsd/access/caller.h"
#include "fsd/cache/attr_state.h"
#include "fsd/client/process.h"

#define RESULTS 2u /* for a file or a directory: its first key, and its attribute key */

static void add_reads(struct op *op, bool is_dir, struct slice key, bool serializable)
{
    struct range_args first = {.key = key, .serializable = serializable, .limit = 1};
    CLEANUP(buf_fini) struct buf other = {0};

    if (!key.len)
        return;
    if (is_dir)
        ns_prefix_end(key, &other);
    first.end = buf_slice(&other);
    first.keys_only = is_dir || !slice_ends_with_slash(key); /* an empty marker is no file */
    txn_range(&op->request, TXN_THEN, &first);
    attributes_key(is_dir, key, &other);
    txn_range(&op->request, TXN_THEN, &(struct range_args){.key = buf_slice(&other), .serializable = serializable});
    op->sticky.results += RESULTS;
}

void sticky_add_reads(struct op *op, const struct sticky_name *names, size_t count, bool serializable)
{
    op->sticky.results = op->sticky.names = 0;
    for (size_t n = 0; n < count; n++) {
        if (!caller_is_bound_by_sticky_bit(op, names[n].dir))
            continue;
        op->sticky.names |= 1u << n;
        op->sticky.uid = fuse_req_ctx(op->req)->uid;
        add_reads(op, false, names[n].key, serializable);
        add_reads(op, true, names[n].prefix, serializable);
    }
}

/* Reads the results at *at, and adds their conditions. Sets *uid if the file or directory exists. */
static void take_owner(struct op *op, bool is_dir, struct slice key, const Etcdserverpb__TxnResponse *r, size_t *at, uid_t *uid)
{
    const Mvccpb__KeyValue *first = txn_kv(r, *at), *own = first && first->key.len == key.len ? first : NULL;
    struct attributes a;
    CLEANUP(buf_fini) struct buf name = {0};

    if (!key.len)
        return;
    attributes_read(&a, txn_kv(r, *at + 1), 0, &op->fs->arena);
    *at += RESULTS;
    attributes_key(is_dir, key, &name);
    txn_if_create(&op->sticky.conditions, key, slice_of(NULL, 0), own ? own->create_revision : 0);
    txn_if_mod(&op->sticky.conditions, buf_slice(&name), a.rev);
    if (first && (is_dir || !kv_is_empty_marker(first)))
        *uid = attr_uid(op->fs, own ? attributes_of_key(&a, own) : NULL);
}

int sticky_check(struct op *op, const struct sticky_name *names, size_t count, Etcdserverpb__TxnResponse *r)
{
    size_t at;
    int error = 0;

    buf_clear(&op->sticky.conditions);
    if (r->n_responses < op->sticky.results)
        return EIO;
    at = r->n_responses - op->sticky.results;
    for (size_t n = 0; n < count; n++) {
        uid_t owner = op->sticky.uid;
        if (!(op->sticky.names & 1u << n))
            continue;
        take_owner(op, false, names[n].key, r, &at, &owner);
        take_owner(op, true, names[n].prefix, r, &at, &owner); /* a directory hides a file of its name */
        if (owner != op->sticky.uid && !process_has_capability(op_pid(op), CAP_FOWNER, owner))
            error = EPERM;
    }
    r->n_responses -= op->sticky.results;
    return error;
}
