/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A directory, or what is exchanged with one, as one transaction, for stores that can do no more: every key is put under its new name if
 * none has changed and none came, and the old ones are deleted. A transaction is bounded in operations and bytes; beyond: EXDEV.
 *
 * A key that is put over another keeps that one's creating revision: etcd has it so.
 */
#include <errno.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "fsd/cache/attr_state.h"
#include "fsd/offline/offline_reads.h"
#include "fsd/tree/rename.h"
#include "fsd/tree/resolve.h"
#include "proto/directory_ranges.h"

#define KEYS_MAX (TXN_OPS_MAX - 13) /* beside one compare a key: those of names, attributes and the directory it leaves */
#define BYTES_MAX (REQUEST_BYTES_MAX - 65536)

/* What stands at a name: the key, all below it, and their attributes. */
enum { OWN, BELOW, OWN_ATTRIBUTES, DIRECTORY_ATTRIBUTES, STAMP, ATTRIBUTES_BELOW, SPANS = DIRECTORY_RANGES_MAX + 2 };

struct tree {
    struct slice name, prefix;
    int span_count;
    struct buf from[SPANS], to[SPANS]; /* to: empty of a single key */
    const Etcdserverpb__RangeResponse *keys[SPANS];
};

static void tree_init(struct tree *t, struct slice name, struct slice prefix)
{
    static const int spans[] = {[DIRECTORY_FILES] = BELOW, [DIRECTORY_OWN_ATTRIBUTES] = DIRECTORY_ATTRIBUTES, [DIRECTORY_OWN_STAMP] = STAMP};
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_of(prefix);

    *t = (struct tree){.name = name, .prefix = prefix, .span_count = ATTRIBUTES_BELOW};
    buf_append_slice(&t->from[OWN], name);
    attributes_key(false, name, &t->from[OWN_ATTRIBUTES]);
    for (unsigned i = 0; i < ranges.count; i++) {
        struct directory_range *range = &ranges.list[i];
        int span = range->part == DIRECTORY_ATTRIBUTES_BELOW ? t->span_count++ : spans[range->part];

        t->from[span] = TAKE(range->from);
        t->to[span] = TAKE(range->end);
    }
}

static void tree_fini(struct tree *t)
{
    for (int i = 0; i < SPANS; i++) {
        buf_fini(&t->from[i]);
        buf_fini(&t->to[i]);
    }
}

static struct slice key_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->key.data, kv->key.len);
}

static const Mvccpb__KeyValue *find(const struct tree *t, int first, int last, struct slice key)
{
    for (int span = first; span <= last; span++)
        for (size_t i = 0; i < t->keys[span]->n_kvs; i++)
            if (slice_equal(key_of(t->keys[span]->kvs[i]), key))
                return t->keys[span]->kvs[i];
    return NULL;
}

static const Mvccpb__KeyValue *find_key(const struct tree *t, struct slice key)
{
    return find(t, OWN, BELOW, key);
}

static const Mvccpb__KeyValue *find_attributes(const struct tree *t, enum ino_kind kind, struct slice key)
{
    const Mvccpb__KeyValue *kv;
    struct buf name = {0};

    attributes_key(kind == INO_DIR, key, &name);
    kv = find(t, OWN_ATTRIBUTES, t->span_count - 1, buf_slice(&name));
    buf_fini(&name);
    return kv;
}

static const Mvccpb__KeyValue *find_stamp(const struct tree *t, struct slice prefix)
{
    const Mvccpb__KeyValue *kv;
    struct buf name = {0};

    attributes_stamp_key(prefix, &name);
    kv = find(t, STAMP, t->span_count - 1, buf_slice(&name));
    buf_fini(&name);
    return kv;
}

static void renamed(struct slice key, const struct tree *from, const struct tree *to, struct buf *ret_key)
{
    buf_clear(ret_key);
    buf_append_slice(ret_key, to->name);
    buf_append(ret_key, key.data + from->name.len, key.len - from->name.len);
}

/* ---- the transaction ---- */

/* Nobody has changed, removed or added anything since it was read. */
static void compare_tree(struct op *op, const struct tree *t)
{
    for (int span = 0; span < t->span_count; span++) {
        const Etcdserverpb__RangeResponse *r = t->keys[span];
        bool is_single = !buf_len(&t->to[span]);
        for (size_t i = 0; i < r->n_kvs && span < ATTRIBUTES_BELOW; i++)
            txn_if_mod(&op->request, key_of(r->kvs[i]), r->kvs[i]->mod_revision);
        if (is_single && !r->n_kvs)
            txn_if_mod(&op->request, buf_slice(&t->from[span]), 0);
        if (!is_single)
            txn_if_all_older(&op->request, buf_slice(&t->from[span]), buf_slice(&t->to[span]), op->rev + 1);
    }
}

static bool is_marker(const Mvccpb__KeyValue *kv)
{
    return slice_ends_with_slash(slice_of(kv->key.data, kv->key.len));
}

/* key: the new one of kv. old: what stands there, or NULL. */
static void put_attributes(struct op *op, const struct tree *from, const struct tree *to, enum ino_kind kind, const Mvccpb__KeyValue *kv,
                           struct slice key, const Mvccpb__KeyValue *old)
{
    const Mvccpb__KeyValue *kept = find_attributes(from, kind, key_of(kv)), *last = kind == INO_DIR ? find_stamp(from, key_of(kv)) : kv;
    struct attributes_file then = {kv->create_revision, last ? last->mod_revision : 0}, now = {old ? old->create_revision : 0, 0};
    struct arena *arena = &op->fs->arena;
    struct attributes a = {0};
    struct buf message = {0};

    if (kept)
        attributes_read_retained(&a, kept, attr_commit_ns(op->fs, kept), arena);
    if (kind == INO_FILE && old && (!is_marker(kv) || kv_size(kv)))
        attributes_rename(&a, &then, &now, rename_of(op)->file_id, arena, &message);
    else if (kept)
        (void)attributes_move(&a, &then, &now, arena, &message);
    if (buf_len(&message))
        attr_put(&op->request, kind, key, buf_slice(&message));
    else if (find_attributes(to, kind, key))
        attr_delete(&op->request, kind, key);
    attributes_fini(&a);
    buf_fini(&message);
}

static void put_tree(struct op *op, const struct tree *from, const struct tree *to)
{
    struct buf key = {0};

    for (int span = OWN; span <= BELOW; span++)
        for (size_t i = 0; i < from->keys[span]->n_kvs; i++) {
            const Mvccpb__KeyValue *kv = from->keys[span]->kvs[i], *old;
            renamed(key_of(kv), from, to, &key);
            old = find_key(to, buf_slice(&key));
            if (old)
                rename_note_created(op, buf_slice(&key), old->create_revision);
            txn_put(&op->request, TXN_THEN, buf_slice(&key), slice_of(kv->value.data, kv->value.len), kv->lease);
            put_attributes(op, from, to, INO_FILE, kv, buf_slice(&key), old);
            if (is_marker(kv)) {
                put_attributes(op, from, to, INO_DIR, kv, buf_slice(&key), old);
                if (find_stamp(to, buf_slice(&key))) /* that of another directory; without one it is as new as its marker */
                    attr_put_stamp(&op->request, buf_slice(&key), true);
            }
        }
    buf_fini(&key);
}

/* What nothing of the other tree is put over. One by one: a transaction may not delete what it puts. */
static void delete_rest(struct op *op, const struct tree *t, const struct tree *other)
{
    struct buf key = {0};

    for (int span = OWN; span <= BELOW; span++)
        for (size_t i = 0; i < t->keys[span]->n_kvs; i++) {
            struct slice old = key_of(t->keys[span]->kvs[i]);
            renamed(old, t, other, &key);
            if (find_key(other, buf_slice(&key)))
                continue;
            txn_delete(&op->request, TXN_THEN, old, slice_of(NULL, 0));
            for (enum ino_kind kind = INO_FILE; kind <= INO_DIR; kind++)
                if (find_attributes(t, kind, old))
                    attr_delete(&op->request, kind, old);
            if (find_stamp(t, old))
                attr_delete_stamp(&op->request, old);
        }
    buf_fini(&key);
}

static void delete_all(struct op *op, const struct tree *t)
{
    for (int span = 0; span < t->span_count; span++)
        if (t->keys[span]->n_kvs)
            txn_delete(&op->request, TXN_THEN, buf_slice(&t->from[span]), buf_slice(&t->to[span]));
}

static void on_moved(struct op *op, enum status st, struct slice answer)
{
    if (st == ST_REQUEST_TOO_LARGE || st == ST_TOO_MANY_OPS)
        op_fail(op, EXDEV); /* more than this store takes in one transaction: copying will do */
    else
        rename_on_tree_moved(op, st, answer);
}

/* Without a marker, only a stamp tells the moved directory from an earlier one of its new name (dir_identity.h). */
static void stamp_unmarked(struct op *op, const struct tree *from, const struct tree *to)
{
    if (from->keys[BELOW]->n_kvs && !to->keys[BELOW]->n_kvs && !find_key(from, buf_slice(&op->end)))
        attr_put_stamp(&op->request, buf_slice(&rename_of(op)->to_end), true);
}

static void send_transaction(struct op *op, const struct tree *from, const struct tree *to)
{
    buf_clear(&rename_of(op)->created);
    buf_clear(&op->request);
    compare_tree(op, from);
    compare_tree(op, to);
    put_tree(op, from, to);
    if (rename_exchanges(op)) {
        put_tree(op, to, from);
        delete_rest(op, from, to);
    } else {
        delete_all(op, from);
        stamp_unmarked(op, from, to);
    }
    delete_rest(op, to, from);
    if (rename_leaves(op))
        parent_marker_add_write(op);
    rename_add_parents(op);
    if (buf_len(&op->request) > BYTES_MAX)
        op_fail(op, EXDEV);
    else
        rename_send(op, PATH_TXN, on_moved);
}

/* ---- what is there ---- */

static bool is_in_span(const struct tree *t, int span, struct slice key)
{
    int order = slice_compare(key, buf_slice(&t->from[span]));

    return buf_len(&t->to[span]) ? order >= 0 && slice_compare(key, buf_slice(&t->to[span])) < 0 : !order;
}

/* A server that answers with other keys than it was asked for is not followed. False: it does. */
static bool take_tree(struct tree *t, const Etcdserverpb__TxnResponse *r, size_t first)
{
    for (int span = 0; span < t->span_count; span++) {
        t->keys[span] = txn_answer(r, first + (size_t)span);
        for (size_t i = 0; t->keys[span] && i < t->keys[span]->n_kvs; i++)
            if (!is_in_span(t, span, key_of(t->keys[span]->kvs[i])))
                return false;
        if (!t->keys[span])
            return false;
    }
    return true;
}

static bool is_there(const struct tree *t)
{
    return t->keys[OWN]->n_kvs || t->keys[BELOW]->n_kvs;
}

static bool is_too_large(const struct tree *t)
{
    return t->keys[BELOW]->more || t->keys[ATTRIBUTES_BELOW]->more || t->keys[t->span_count - 1]->more;
}

static void decide(struct op *op, const struct tree *from, const struct tree *to)
{
    if (!rename_exchanges(op) && (to->keys[OWN]->n_kvs || !rename_finds_room(op, to->keys[BELOW])))
        op_fail(op, ENOTEMPTY);
    else if (is_too_large(from) || is_too_large(to))
        op_fail(op, EXDEV);
    else if (!is_there(from) || (rename_exchanges(op) && !is_there(to)))
        rename_again(op);
    else
        send_transaction(op, from, to);
}

static void on_read(struct op *op, enum status st, struct slice answer)
{
    struct rename *m = rename_of(op);
    struct tree from, to;
    Etcdserverpb__TxnResponse *r = op_linearizable_txn_or_fail(op, st, answer);

    if (!r)
        return;
    offline_reads_take_modes(op, answer);
    tree_init(&from, buf_slice(&op->key), buf_slice(&op->end));
    tree_init(&to, buf_slice(&m->to), buf_slice(&m->to_end));
    if (take_tree(&from, r, 0) && take_tree(&to, r, (size_t)from.span_count))
        decide(op, &from, &to);
    else
        op_fail(op, EIO);
    tree_fini(&from);
    tree_fini(&to);
}

static void ask(struct op *op, struct slice name, struct slice prefix)
{
    struct tree t;

    tree_init(&t, name, prefix);
    for (int span = 0; span < t.span_count; span++) {
        struct range_args a = {.key = buf_slice(&t.from[span]), .end = buf_slice(&t.to[span]), .limit = KEYS_MAX};
        txn_range(&op->request, TXN_THEN, &a);
    }
    tree_fini(&t);
}

void rename_in_transaction(struct op *op)
{
    buf_clear(&op->request);
    ask(op, buf_slice(&op->key), buf_slice(&op->end));
    ask(op, buf_slice(&rename_of(op)->to), buf_slice(&rename_of(op)->to_end));
    /* The write may have no operations to spare for these. */
    offline_reads_request_modes(op, buf_slice(&rename_of(op)->to));
    if (rename_exchanges(op))
        offline_reads_request_modes(op, buf_slice(&op->key));
    op_call(op, PATH_TXN, true, on_read);
}
