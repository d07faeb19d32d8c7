/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/cached_value.h"

#define OMITTED_BYTES_MIN 16384u /* a smaller value is not worth a second request if the file has changed */

const struct ino *cached_value_find(struct fs *fs, struct slice key)
{
    const struct ino *plain = ino_find(&fs->table, VIEW_PLAIN, INO_FILE, key);
    const struct ino *linearizable = ino_find(&fs->table, VIEW_LINEARIZABLE, INO_FILE, key);

    if (plain && plain->value && (!linearizable || !linearizable->value || plain->mod_rev >= linearizable->mod_rev))
        return plain;
    return linearizable && linearizable->value ? linearizable : NULL;
}

bool cached_value_can_omit(struct op *op, const struct view *view, struct slice key)
{
    const struct ino *i = !view->rev && op->fs->store->reports_sizes && !op->needs_value ? cached_value_find(op->fs, key) : NULL;

    op->omits_value = i && i->value->len >= OMITTED_BYTES_MIN;
    return op->omits_value;
}

bool cached_value_complete(struct op *op, Etcdserverpb__TxnResponse *r)
{
    const Etcdserverpb__RangeResponse *range = txn_answer(r, 0);
    Mvccpb__KeyValue *kv = op->omits_value && range && range->n_kvs ? range->kvs[0] : NULL;
    const struct ino *i = kv ? cached_value_find(op->fs, slice_of(kv->key.data, kv->key.len)) : NULL;
    struct slice value;

    if (!kv)
        return true;
    if (!i || i->mod_rev != kv->mod_revision || i->value->len != kv->value_size) {
        op->needs_value = true;
        return false;
    }
    value = arena_copy(&op->fs->arena, blob_slice(i->value)); /* applying the response may release the inode's value */
    kv->value = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)value.data, .len = value.len};
    return true;
}
