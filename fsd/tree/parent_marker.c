/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A directory outlives the last name that is taken out of it here, as on a disk: the transaction that takes it writes the
 * directory's marker. Whether it is the last, another key says, the witness: the transaction holds only while that is there, or
 * while there is none. (A compare over the whole directory would cost all its keys, each time.)
 */
#include "fsd/tree/resolve.h"

/* What op->key and all below op->end are taken out of; empty: the root, and what %value is in, which stay anyway. */
static struct slice directory_of(const struct op *op)
{
    struct slice root = buf_slice(&op->fs->root), dir = ns_parent(buf_slice(&op->end), root);

    return buf_len(&op->end) && dir.len > root.len ? dir : slice_of(NULL, 0);
}

/*
 * The keys of the directory that stay: before the key, between it and what is below it, and behind that. The key of %empty is the
 * directory's marker, and stays, too.
 */
#define STRETCHES 3

struct stretches {
    struct buf from[STRETCHES], to[STRETCHES];
};

static void stretches_init(struct stretches *s, const struct op *op)
{
    *s = (struct stretches){0};
    buf_append_slice(&s->from[0], directory_of(op));
    buf_append_slice(&s->to[0], buf_slice(op_is_marker(op) ? &op->end : &op->key));
    buf_append_slice(&s->from[1], buf_slice(&op->key));
    buf_append_byte(&s->from[1], 0);
    buf_append_slice(&s->to[1], buf_slice(&op->end));
    ns_prefix_end(buf_slice(&op->end), &s->from[2]);
    ns_prefix_end(directory_of(op), &s->to[2]);
}

static void stretches_fini(struct stretches *s)
{
    for (int i = 0; i < STRETCHES; i++) {
        buf_fini(&s->from[i]);
        buf_fini(&s->to[i]);
    }
}

bool parent_marker_use_cache(struct op *op)
{
    struct slice dir = directory_of(op);
    const struct ino *i = dir.len ? ino_find(&op->fs->table, VIEW_PLAIN, INO_DIR, dir) : NULL;

    buf_clear(&op->witness);
    if (i && i->marked)
        buf_append_slice(&op->witness, dir);
    return !dir.len || buf_len(&op->witness);
}

void parent_marker_add_reads(struct op *op, bool serializable)
{
    struct stretches s;

    if (!directory_of(op).len)
        return;
    stretches_init(&s, op);
    for (int i = 0; i < STRETCHES; i++) {
        struct range_args a = {
            .key = buf_slice(&s.from[i]), .end = buf_slice(&s.to[i]), .limit = 1, .keys_only = true, .serializable = serializable};
        txn_range(&op->request, TXN_THEN, &a);
    }
    stretches_fini(&s);
}

void parent_marker_parse_reads(struct op *op, const Etcdserverpb__TxnResponse *r, size_t first)
{
    buf_clear(&op->witness);
    for (size_t i = 0; i < STRETCHES && !buf_len(&op->witness); i++) {
        const Mvccpb__KeyValue *kv = txn_kv(r, first + i);
        if (kv)
            buf_append(&op->witness, kv->key.data, kv->key.len);
    }
}

void parent_marker_add_write(struct op *op)
{
    struct slice dir = directory_of(op);
    struct stretches s;

    if (!dir.len)
        return;
    if (buf_len(&op->witness)) {
        txn_if_there(&op->request, buf_slice(&op->witness));
        return;
    }
    stretches_init(&s, op);
    for (int i = 0; i < STRETCHES; i++)
        txn_if_create(&op->request, buf_slice(&s.from[i]), buf_slice(&s.to[i]), 0);
    stretches_fini(&s);
    txn_put(&op->request, TXN_THEN, dir, slice_of(NULL, 0), 0);
}
