/* SPDX-License-Identifier: Apache-2.0 */
/* Validates and applies tree moves. */
#include "raftd/state/kv/kv_move.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/planted.h"
#include "proto/attributes.h"
#include "raftd/state/kv/kv_txn.h"
#include "raftd/state/kv/kv_writes.h"
#include "raftd/state/lease/chunk_table.h"

#define BATCH_BYTES (1024u * 1024u) /* value bytes per batch */
#define PRECHECK_KEYS 65536         /* keys checked before proposing; the rest of a larger tree is not read twice */
#define DECODED_BYTES 512u          /* of a usual attribute message */
#define TXN_DELETE_PART 8u          /* of DELETE_BYTES_MAX for the transaction of a move, so that both fit into one segment */

static const Etcdserverpb__TxnRequest *txn_of(const Raftfs__MoveRequest *r)
{
    static const Etcdserverpb__TxnRequest none = ETCDSERVERPB__TXN_REQUEST__INIT;

    return r->txn ? r->txn : &none;
}

/* ---- the key spans of a tree ---- */

/*
 * The attribute keys below NAME start with one prefix (attributes_below). Two keys with that prefix are not below NAME: the prefix itself,
 * and the prefix followed by 0x01. If the last component of NAME is NUL x, they are the attribute key and the stamp of the directory x.
 * An exact tree leaves these two foreign keys out. Below cluster version 8, a move includes them.
 */
enum { OWN, BELOW, OWN_ATTRIBUTES, DIRECTORY_ATTRIBUTES, STAMP, CHILD_ATTRIBUTES, DEEPER_ATTRIBUTES, SPANS };

#define WHOLE_SPANS DEEPER_ATTRIBUTES /* whole_span_of joins the last two */

struct tree {
    struct buf from[SPANS], to[SPANS]; /* to is empty for a single key */
    struct buf attributes;             /* the prefix of the last two spans */
};

static void prefix_end(const struct buf *prefix, struct buf *ret_end)
{
    buf_append_slice(ret_end, buf_slice(prefix));
    ret_end->data[ret_end->end - 1]++; /* the last byte is '/' */
}

static void join(const struct buf *prefix, struct slice suffix, struct buf *ret_key)
{
    buf_append_slice(ret_key, buf_slice(prefix));
    buf_append_slice(ret_key, suffix);
}

static void tree_init(struct tree *t, struct slice name, bool is_exact)
{
    *t = (struct tree){0};
    buf_append_slice(&t->from[OWN], name);
    buf_append_slice(&t->from[BELOW], name);
    buf_append_byte(&t->from[BELOW], '/');
    prefix_end(&t->from[BELOW], &t->to[BELOW]);
    attributes_key(false, name, &t->from[OWN_ATTRIBUTES]);
    attributes_key(true, buf_slice(&t->from[BELOW]), &t->from[DIRECTORY_ATTRIBUTES]);
    attributes_stamp_key(buf_slice(&t->from[BELOW]), &t->from[STAMP]);
    attributes_below(buf_slice(&t->from[BELOW]), &t->attributes);
    join(&t->attributes, slice_of("\0", is_exact ? 1 : 0), &t->from[CHILD_ATTRIBUTES]);
    join(&t->attributes, slice_of("\1\0", is_exact ? 1 : 2), &t->to[CHILD_ATTRIBUTES]);
    join(&t->attributes, slice_of("\1\0", 2), &t->from[DEEPER_ATTRIBUTES]);
    prefix_end(&t->attributes, &t->to[DEEPER_ATTRIBUTES]);
}

static void tree_fini(struct tree *t)
{
    for (int i = 0; i < SPANS; i++) {
        buf_fini(&t->from[i]);
        buf_fini(&t->to[i]);
    }
    buf_fini(&t->attributes);
}

static struct mvcc_span span_of(const struct tree *t, unsigned which)
{
    return mvcc_span_of(buf_slice(&t->from[which]), buf_slice(&t->to[which]));
}

/* Returns one of WHOLE_SPANS spans that cover the tree at every cluster version. Permissions are checked for these. */
static struct mvcc_span whole_span_of(const struct tree *t, unsigned which)
{
    return which == CHILD_ATTRIBUTES ? mvcc_span_of(buf_slice(&t->attributes), buf_slice(&t->to[DEEPER_ATTRIBUTES])) : span_of(t, which);
}

/* Returns the part of a span's keys that depends on the tree's name. */
static struct slice prefix_of(const struct tree *t, unsigned which)
{
    return buf_slice(which >= CHILD_ATTRIBUTES ? &t->attributes : &t->from[which]);
}

/* Returns whether the attribute key or the stamp of one tree exists and is a foreign key of the other. Releases up to 0.5.0 abort then. */
static bool overlaps(const struct mvcc *store, const struct tree *t, const struct tree *other)
{
    struct mvcc_span attributes = span_of(t, DIRECTORY_ATTRIBUTES), stamp = span_of(t, STAMP);

    return slice_equal(attributes.from, buf_slice(&other->attributes)) && (mvcc_count(store, &attributes) || mvcc_count(store, &stamp));
}

/* ---- before the apply ---- */

static bool is_valid_name(struct slice name)
{
    return name.len && name.data[0] && !slice_ends_with_slash(name);
}

static bool is_within(struct slice name, struct slice other)
{
    return slice_has_prefix(name, other) && (name.len == other.len || name.data[other.len] == '/');
}

enum status kv_check_move(const Raftfs__MoveRequest *r, const struct kv_limits *limits)
{
    struct slice from = bytes_of(&r->from), to = bytes_of(&r->to);

    if (!is_valid_name(from) || !is_valid_name(to))
        return ST_BAD_ARGUMENT;
    if (is_within(from, to) || is_within(to, from))
        return ST_BAD_ARGUMENT;
    return kv_check_txn(txn_of(r), limits);
}

void kv_move_spans(const Raftfs__MoveRequest *r, kv_span_fn fn, void *arg)
{
    const struct slice names[] = {bytes_of(&r->from), bytes_of(&r->to)};

    for (int i = 0; i < 2; i++) {
        struct tree t;
        tree_init(&t, names[i], true);
        for (unsigned k = 0; k < WHOLE_SPANS; k++) {
            struct mvcc_span span = whole_span_of(&t, k);
            fn(arg, KEYS_READ, &span, 0);
            fn(arg, KEYS_DELETED, &span, 0);
            if (i || r->exchange)
                fn(arg, KEYS_PUT, &span, 0);
        }
        tree_fini(&t);
    }
    kv_txn_spans(txn_of(r), fn, arg);
}

static bool ignore_kv(const struct mvcc_kv *kv, void *arg)
{
    (void)kv;
    (void)arg;
    return true;
}

enum status kv_foresee_move(struct mvcc *store, const Raftfs__MoveRequest *r)
{
    const struct slice names[] = {bytes_of(&r->from), bytes_of(&r->to)};

    RETURN_IF_ERROR(kv_foresee_txn(store, txn_of(r)));
    for (int i = 0; i < 1 + r->exchange; i++) {
        CLEANUP(tree_fini) struct tree t = {0};
        tree_init(&t, names[i], true);
        for (unsigned k = 0; k < WHOLE_SPANS; k++) {
            struct mvcc_query q = {.span = whole_span_of(&t, k), .values = true, .limit = PRECHECK_KEYS, .no_count = true};
            struct mvcc_range_result result;
            RETURN_IF_ERROR(mvcc_range(store, &q, ignore_kv, NULL, &result));
        }
    }
    return ST_OK;
}

void kv_prefetch_move(struct kv_prefetch *f, const Raftfs__MoveRequest *r)
{
    const struct slice names[] = {bytes_of(&r->from), bytes_of(&r->to)};

    kv_prefetch_txn(f, txn_of(r));
    for (int i = 0; f->for_change && i < (r->exchange ? 2 : 1); i++) {
        struct tree t;
        tree_init(&t, names[i], true);
        for (unsigned k = 0; k < WHOLE_SPANS; k++)
            kv_prefetch_query(f, (struct mvcc_query){.span = whole_span_of(&t, k), .values = true});
        tree_fini(&t);
    }
}

/* ---- the apply ---- */

/* The steps: delete each span of both trees, put each span under the other name, then apply the staged changes. */
enum { DELETES = 0, PUTS = 2 * SPANS, EXCHANGE_PUTS = 3 * SPANS, APPLY_STAGED = 4 * SPANS, DONE };

struct kv_move {
    struct kv_path path; /* of its transaction */
    unsigned step;
    struct buf next; /* the key at which to resume; empty at the start of a step */
    struct tree from, to;
    struct chunk_table txn_puts; /* the set of keys that its transaction may put or patch */
};

void kv_move_free(struct kv_move *m)
{
    if (!m)
        return;
    tree_fini(&m->from);
    tree_fini(&m->to);
    chunk_table_fini(&m->txn_puts);
    buf_fini(&m->next);
    free(m);
}

/* Returns the part of the span that the current step has not processed yet. */
static struct mvcc_span remaining_span(const struct kv_move *m, const struct tree *t, unsigned which)
{
    struct mvcc_span span = span_of(t, which);

    if (buf_len(&m->next))
        span.from = buf_slice(&m->next);
    return span;
}

/* The state of one batch of puts. */
struct put_batch {
    struct mvcc *store;
    const struct kv_header *header;
    const struct tree *from, *to;
    unsigned which;
    struct buf key, value;
    const struct chunk_table *txn_puts;
    struct kv_budget *budget;
    enum status status; /* why no further key may be staged */
};

/* Returns the mod revision of a directory's stamp key, or 0 if it has none. */
static int64_t stamp_revision(const struct mvcc *store, struct slice prefix)
{
    CLEANUP(buf_fini) struct buf key = {0};
    mvcc_rev created, rev = 0;

    attributes_stamp_key(prefix, &key);
    if (!mvcc_revisions(store, buf_slice(&key), &created, &rev))
        rev = 0;
    return rev;
}

/*
 * Writes the moved value of an attribute key to p->value. Attributes refer to the revisions of their file, so they need an update.
 * Returns false for stale attributes of a deleted file, which are not moved, and after setting p->status.
 */
static bool move_attributes(struct put_batch *p, const struct mvcc_kv *kv)
{
    struct attributes_stored kept = {.rev = kv->mod_rev, .time_ns = kv->mod_time_ns};
    struct attributes_file from, to = {0};
    struct slice directory, component;
    CLEANUP(buf_fini) struct buf owner = {0}, message = {0};
    struct arena arena; /* for this key alone, because a decoded message can be 60 times as large */
    bool is_kept;

    if (!attributes_owner(kv->key, &directory, &component)) {
        buf_append_slice(&p->value, kv->value);
        return true;
    }
    if (p->header->level >= LEVEL_0_6 && !attributes_have_few_parts(kv->value)) {
        p->status = ST_MOVE_TOO_LARGE;
        return false;
    }
    arena_init_small(&arena, DECODED_BYTES);
    buf_append_slice(&owner, directory);
    buf_append_slice(&owner, component);
    buf_append_slice(&message, kv->value);
    kept.message = buf_slice(&message);
    is_kept = mvcc_revisions(p->store, buf_slice(&owner), &from.create_rev, &from.mod_rev);
    if (slice_ends_with_slash(component))
        from.mod_rev = stamp_revision(p->store, buf_slice(&owner));
    is_kept = is_kept && attributes_moved(&kept, &from, &to, &arena, &p->value);
    arena_fini(&arena);
    return is_kept;
}

static bool stage_moved_key(const struct mvcc_kv *kv, void *arg)
{
    struct put_batch *p = arg;
    size_t begin = prefix_of(p->from, p->which).len;
    struct kv_write w = {.lease = kv->lease, .moved_key_len = kv->key.len};

    buf_clear(&p->key);
    buf_append_slice(&p->key, prefix_of(p->to, p->which));
    buf_append(&p->key, kv->key.data + begin, kv->key.len - begin);
    /* The write gate may read other records, which invalidates the slices of `kv`. */
    buf_clear(&p->value);
    if (p->which < OWN_ATTRIBUTES)
        buf_append_slice(&p->value, kv->value);
    else if (!move_attributes(p, kv))
        return p->status == ST_OK;
    w.value = buf_slice(&p->value);
    w.span = (struct mvcc_span){.from = buf_slice(&p->key), .point = true};
    p->status = kv_check_write(p->header, &w);
    if (p->status != ST_OK)
        return false;
    mvcc_stage_put(p->store, buf_slice(&p->key), w.value, kv->lease);
    /* The transaction was charged for the values before the move, but it finds the moved ones. */
    if (chunk_table_get(p->txn_puts, buf_slice(&p->key)))
        p->status = kv_budget_copy(p->budget, w.value.len);
    if (p->status == ST_OK)
        p->status = kv_budget_stage(p->budget, p->store, buf_len(&p->key));
    if (mvcc_staged_bytes(p->store) > MOVE_BYTES_MAX) /* a long new name makes even one batch large */
        p->status = ST_MOVE_TOO_LARGE;
    return p->status == ST_OK;
}

static enum status stage_puts(struct mvcc *store, const struct kv_header *h, struct kv_move *m, unsigned *keys_left, bool *ret_done)
{
    bool is_reverse = m->step >= EXCHANGE_PUTS;
    struct put_batch p = {.store = store,
                          .header = h,
                          .from = is_reverse ? &m->to : &m->from,
                          .to = is_reverse ? &m->from : &m->to,
                          .which = m->step % SPANS,
                          .txn_puts = &m->txn_puts,
                          .budget = &m->path.budget};
    struct mvcc_query q = {.span = remaining_span(m, p.from, p.which),
                           .values = true,
                           .no_count = true,
                           .visit_max = *keys_left,
                           .visit_bytes_max = BATCH_BYTES};
    struct mvcc_range_result result;
    enum status st = mvcc_range(store, &q, stage_moved_key, &p, &result);

    buf_fini(&p.key);
    buf_fini(&p.value);
    /* Mounts know ST_MOVE_TOO_LARGE, and let mv(1) copy the files instead. */
    if (p.status == ST_OVER_MEMORY || p.status == ST_RECORD_TOO_LARGE)
        p.status = ST_MOVE_TOO_LARGE;
    RETURN_IF_ERROR(st);
    RETURN_IF_ERROR(p.status);
    *ret_done = !result.unfinished;
    *keys_left = result.unfinished || result.count >= *keys_left ? 0 : *keys_left - (unsigned)result.count;
    buf_clear(&m->next);
    if (result.unfinished)
        buf_append_slice(&m->next, result.next);
    return mvcc_staged_bytes(store) > MOVE_BYTES_MAX ? ST_MOVE_TOO_LARGE : ST_OK;
}

static bool stage_deletes(struct mvcc *store, struct kv_move *m, unsigned *keys_left)
{
    const struct tree *t = m->step < SPANS ? &m->from : &m->to;
    struct mvcc_span span = remaining_span(m, t, m->step % SPANS);
    struct buf next = {0};
    bool is_done = mvcc_stage_deletes(store, &span, keys_left, &next);

    buf_fini(&m->next);
    m->next = next;
    return is_done;
}

static enum status run_batch(struct mvcc *store, const struct kv_header *h, const Raftfs__MoveRequest *r, struct kv_move *m)
{
    unsigned keys_left = h->slice_keys;
    enum status st = ST_OK;

    while (st == ST_OK && keys_left && m->step < DONE) {
        bool is_done = true;
        if (m->step < PUTS)
            is_done = stage_deletes(store, m, &keys_left);
        else if (m->step == APPLY_STAGED)
            is_done = mvcc_make(store, &keys_left);
        else if (m->step < EXCHANGE_PUTS || r->exchange)
            st = stage_puts(store, h, m, &keys_left, &is_done);
        m->step += is_done;
        if (m->step < PUTS && mvcc_staged_bytes(store) > MOVE_BYTES_MAX)
            st = ST_MOVE_TOO_LARGE;
    }
    return st;
}

static int64_t count_keys(const struct mvcc *store, const struct tree *t)
{
    int64_t count = 0;

    for (unsigned i = 0; i < SPANS; i++) {
        struct mvcc_span span = span_of(t, i);
        count += mvcc_count(store, &span);
    }
    return count;
}

static void note_put(void *keys, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    bool is_new;

    (void)lease;
    if (use == KEYS_PUT)
        chunk_table_put(keys, span->from, &is_new);
}

/* Checks that the tree may be deleted, and that the transaction does not patch it. */
static enum status check_replaced(const struct kv_header *h, const Raftfs__MoveRequest *r, const struct kv_move *m, const struct tree *t)
{
    struct mvcc_span spans[SPANS];

    for (unsigned k = 0; k < SPANS; k++)
        spans[k] = span_of(t, k);
    if (h->level >= LEVEL_0_6 && !PLANTED(patch_meets_moved_value))
        RETURN_IF_ERROR(kv_check_patches(txn_of(r), &m->path, spans, SPANS));
    for (unsigned k = 0; k < WHOLE_SPANS; k++)
        RETURN_IF_ERROR(kv_check_write(h, &(struct kv_write){.span = whole_span_of(t, k), .is_delete = true}));
    return ST_OK;
}

/* Checks what does not depend on the moved keys themselves. */
static enum status check_trees(struct mvcc *store, const struct kv_header *h, const Raftfs__MoveRequest *r, const struct kv_move *m)
{
    if (h->level < LEVEL_0_6 && (overlaps(store, &m->from, &m->to) || overlaps(store, &m->to, &m->from)))
        return ST_MOVE_OVERLAPS;
    if (count_keys(store, &m->from) + count_keys(store, &m->to) > MOVE_KEYS_MAX)
        return ST_MOVE_TOO_LARGE;
    RETURN_IF_ERROR(check_replaced(h, r, m, &m->from));
    return check_replaced(h, r, m, &m->to);
}

static enum status begin(struct mvcc *store, const struct kv_header *h, const Raftfs__MoveRequest *r, struct kv_move *m)
{
    struct kv_limits limits = {.txn_ops_max = TXN_OPS_CEILING, .request_bytes_max = REQUEST_BYTES_CEILING, .level = h->level};
    struct kv_header of_txn = *h;
    bool is_exact = h->level >= LEVEL_0_6 && !PLANTED(move_ranges_overlap);

    of_txn.budget.delete_bytes /= TXN_DELETE_PART;
    RETURN_IF_ERROR(kv_check_move(r, &limits));
    RETURN_IF_ERROR(kv_txn_evaluate(store, &of_txn, txn_of(r), &m->path));
    kv_txn_spans(txn_of(r), note_put, &m->txn_puts);
    tree_init(&m->from, bytes_of(&r->from), is_exact);
    tree_init(&m->to, bytes_of(&r->to), is_exact);
    if (kv_path_succeeds(&m->path))
        return check_trees(store, h, r, m);
    m->step = DONE;
    return ST_OK;
}

enum status kv_apply_move(struct mvcc *store, const struct kv_header *h, const Raftfs__MoveRequest *r, struct kv_move **move,
                          struct buf *out)
{
    struct kv_move *m = *move;
    enum status st = ST_OK;

    if (!m) {
        m = *move = mem_zero(sizeof *m);
        st = begin(store, h, r, m);
    }
    if (st == ST_OK)
        st = run_batch(store, h, r, m);
    if (st == ST_OK && m->step < DONE)
        return ST_OK;
    if (st == ST_OK)
        st = kv_txn_execute(store, h, txn_of(r), &m->path, out);
    else
        mvcc_unstage(store);
    kv_move_free(m);
    *move = NULL;
    return st;
}
