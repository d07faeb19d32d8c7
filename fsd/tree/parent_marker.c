/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a directory in existence when this mount removes its last entry: the removing transaction writes the directory's marker. A
 * witness is any other key in the directory. The transaction requires that the witness still exists or, if there was none, that there
 * still is none. Comparing the whole directory each time would cost a visit to all of its keys.
 */
#include "fsd/cache/listed_inodes.h"
#include "fsd/tree/resolve.h"

#include "common/cleanup.h"

/* Returns the parent directory, or an empty slice if it needs no marker: the root, or the directory of a %value. */
static struct slice directory_of(const struct op *op)
{
    struct slice root = buf_slice(&op->fs->root), dir = ns_parent(buf_slice(&op->end), root);

    return buf_len(&op->end) && dir.len > root.len ? dir : slice_of(NULL, 0);
}

/*
 * The ranges of the directory that remain: before the key, between the key and its subtree, and after the subtree. The key of %empty
 * is the directory's marker and also remains.
 */
#define RANGES 3

struct ranges {
    struct buf from[RANGES], to[RANGES];
};

static void ranges_init(struct ranges *s, const struct op *op)
{
    *s = (struct ranges){0};
    buf_append_slice(&s->from[0], directory_of(op));
    buf_append_slice(&s->to[0], buf_slice(op_is_marker(op) ? &op->end : &op->key));
    buf_append_slice(&s->from[1], buf_slice(&op->key));
    buf_append_byte(&s->from[1], 0);
    buf_append_slice(&s->to[1], buf_slice(&op->end));
    ns_prefix_end(buf_slice(&op->end), &s->from[2]);
    ns_prefix_end(directory_of(op), &s->to[2]);
}

static void ranges_fini(struct ranges *s)
{
    for (int i = 0; i < RANGES; i++) {
        buf_fini(&s->from[i]);
        buf_fini(&s->to[i]);
    }
}

/* Without a marker, the best witness is the last file, because rm -r removes it last. */
void parent_marker_note_listing(struct ino *dir, const struct listing *l)
{
    CLEANUP(buf_fini) struct buf key = {0};

    if (l->has_marker)
        buf_append_slice(&key, ino_key(dir));
    for (size_t n = l->count; n > 0 && !buf_len(&key); n--) {
        const struct child *c = &l->children[n - 1];
        if (!c->dir && !c->value && !c->pending)
            listed_key(dir, l, c, &key);
    }
    blob_unref(dir->witness);
    dir->witness = blob_new(buf_slice(&key));
}

/* Returns the witness from the last listing, unless it is the key to remove or may belong to another directory, as after a rename. */
static struct slice listed_witness(const struct op *op)
{
    struct slice key = blob_slice(op->parent ? op->parent->witness : NULL);
    bool remains = !slice_equal(key, buf_slice(&op->key)) && !slice_has_prefix(key, buf_slice(&op->end));

    return remains && slice_has_prefix(key, directory_of(op)) ? key : slice_of(NULL, 0);
}

bool parent_marker_use_cache(struct op *op)
{
    struct slice dir = directory_of(op);
    const struct ino *i = dir.len ? ino_find(&op->fs->table, VIEW_PLAIN, INO_DIR, dir) : NULL;

    buf_clear(&op->witness);
    if (dir.len)
        buf_append_slice(&op->witness, i && i->marked ? dir : listed_witness(op));
    return !dir.len || buf_len(&op->witness);
}

void parent_marker_add_reads(struct op *op, bool serializable)
{
    struct ranges s;

    if (!directory_of(op).len)
        return;
    ranges_init(&s, op);
    for (int i = 0; i < RANGES; i++) {
        struct range_args a = {
            .key = buf_slice(&s.from[i]), .end = buf_slice(&s.to[i]), .limit = 1, .keys_only = true, .serializable = serializable};
        txn_range(&op->request, TXN_THEN, &a);
    }
    ranges_fini(&s);
}

void parent_marker_parse_reads(struct op *op, const Etcdserverpb__TxnResponse *r, size_t first)
{
    if (op->parent) { /* the listed witness is gone, or is about to go */
        blob_unref(op->parent->witness);
        op->parent->witness = NULL;
    }
    buf_clear(&op->witness);
    for (size_t i = 0; i < RANGES && !buf_len(&op->witness); i++) {
        const Mvccpb__KeyValue *kv = txn_kv(r, first + i);
        if (kv)
            buf_append(&op->witness, kv->key.data, kv->key.len);
    }
}

void parent_marker_add_write(struct op *op)
{
    struct slice dir = directory_of(op);
    struct ranges s;

    if (!dir.len)
        return;
    if (buf_len(&op->witness)) {
        txn_if_there(&op->request, buf_slice(&op->witness));
        return;
    }
    ranges_init(&s, op);
    for (int i = 0; i < RANGES; i++)
        txn_if_create(&op->request, buf_slice(&s.from[i]), buf_slice(&s.to[i]), 0);
    ranges_fini(&s);
    txn_put(&op->request, TXN_THEN, dir, slice_of(NULL, 0), 0);
}
