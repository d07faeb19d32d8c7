/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/cached_value.h"

#define OMITTED_BYTES_MIN 16384u /* a smaller value is not worth a second request if the file has changed */

static const struct ino *find_with_value(struct fs *fs, const struct view *view, struct slice key)
{
    const struct ino *i = ino_find(&fs->table, view, INO_FILE, key);

    return i && i->value ? i : NULL;
}

const struct ino *cached_value_find(struct fs *fs, struct slice key)
{
    const struct ino *plain = find_with_value(fs, VIEW_PLAIN, key);
    const struct ino *linearizable = find_with_value(fs, VIEW_LINEARIZABLE, key);

    if (!plain)
        return linearizable;
    if (!linearizable)
        return plain;
    return plain->mod_rev >= linearizable->mod_rev ? plain : linearizable;
}

bool cached_value_can_omit(struct op *op, const struct view *view, struct slice key)
{
    bool may_use_cache = !view->rev && op->fs->store->reports_sizes && !op->needs_value;
    const struct ino *i = may_use_cache ? cached_value_find(op->fs, key) : NULL;

    op->omits_value = i && i->value->len >= OMITTED_BYTES_MIN;
    return op->omits_value;
}

bool cached_value_complete(struct op *op, Etcdserverpb__TxnResponse *r)
{
    const Etcdserverpb__RangeResponse *range = txn_answer(r, 0);
    Mvccpb__KeyValue *kv;
    const struct ino *i;
    struct slice value;

    if (!op->omits_value)
        return true;
    if (!range || !range->n_kvs)
        return true;
    kv = range->kvs[0];
    i = cached_value_find(op->fs, slice_of(kv->key.data, kv->key.len));
    if (!i || i->mod_rev != kv->mod_revision || i->value->len != kv->value_size) {
        op->needs_value = true;
        return false;
    }
    value = arena_copy(&op->fs->arena, blob_slice(i->value)); /* applying the response may release the inode's value */
    kv->value = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)value.data, .len = value.len};
    return true;
}
