/* SPDX-License-Identifier: Apache-2.0 */
/* Changing the B+ tree of keys. */
#include "mvcc/index/index.h"

#include <stdlib.h>

#include "common/codec.h"
#include "common/mem.h"
#include "mvcc/index/btree.h"

#define SHARED_ROOM_MIN 6 /* slots of a neighbour: fewer are not worth moving keys */
#define MERGED_SLOTS_MAX (SLOTS * 3 / 4) /* leaves room, so that the next keys do not split a merged leaf again */
#define HEAD_WASTE_MAX 2  /* bytes that all heads of a leaf begin with: with more, too few tell its keys apart */

/* ---- heads ---- */

static unsigned shared_bytes(const struct keyindex *a, const struct keyindex *b)
{
    uint32_t len = a->key_len < b->key_len ? a->key_len : b->key_len, same = 0;

    while (same < len && a->key[same] == b->key[same])
        same++;
    return same;
}

/* Of keys in order. Returns what they share. */
static unsigned make_heads(uint64_t *heads, const struct keyindex *const *keys, unsigned count)
{
    unsigned skip = count ? shared_bytes(keys[0], keys[count - 1]) : 0;

    for (unsigned i = 0; i < count; i++)
        heads[i] = head_of(keyindex_key(keys[i]), skip);
    return skip;
}

/* A key has come to the others, at that place. */
static void add_head(uint64_t *heads, const struct keyindex *const *keys, unsigned count, unsigned at, unsigned *skip)
{
    if (count > 1 && shared_bytes(keys[at], keys[at ? 0 : 1]) >= *skip)
        heads[at] = head_of(keyindex_key(keys[at]), *skip);
    else
        *skip = make_heads(heads, keys, count);
}

static void make_leaf_heads(struct leaf *l)
{
    l->skip = make_heads(l->heads, (const struct keyindex *const *)l->keys, l->count);
}

static void make_inner_heads(struct inner *n)
{
    n->skip = n->count > 1 ? make_heads(n->heads + 1, n->least + 1, n->count - 1) : 0;
}

struct index *index_new(unsigned cache_bits)
{
    struct index *x = mem_zero(sizeof *x);

    x->root = x->first = x->last = mem_zero(sizeof(struct leaf));
    x->recent = mem_zero(sizeof *x->recent << cache_bits);
    x->recent_bits = cache_bits;
    x->bytes = sizeof(struct leaf);
    return x;
}

static uint64_t bytes_if_deleted(const struct keyindex *k)
{
    return k->tombstone ? KEY_HEAD_BYTES + k->key_len + sizeof(struct leaf) / SLOTS : 0;
}

static void free_key(struct index *x, struct keyindex *k)
{
    x->deleted_key_bytes -= bytes_if_deleted(k);
    x->list_bytes -= version_list_bytes(k->older);
    version_list_free(k->older);
    key_pool_free(&x->keys, k, KEY_HEAD_BYTES + k->key_len);
}

static void free_node(struct index *x, void *node, unsigned depth)
{
    if (depth) {
        struct inner *n = node;
        for (unsigned i = 0; i < n->count; i++)
            free_node(x, n->child[i], depth - 1);
    } else {
        struct leaf *l = node;
        for (unsigned i = 0; i < l->count; i++)
            free_key(x, l->keys[i]);
    }
    free(node);
}

void index_free(struct index *x)
{
    if (!x)
        return;
    free_node(x, x->root, x->depth);
    free(x->recent);
    free(x);
}

/* ---- adding ---- */

static void *array_open(void *array, unsigned count, unsigned at, size_t size)
{
    char *a = array;

    memmove(a + (at + 1) * size, a + at * size, (count - at) * size);
    return a + at * size;
}

static void array_close(void *array, unsigned count, unsigned at, size_t size)
{
    char *a = array;

    memmove(a + at * size, a + (at + 1) * size, (count - at - 1) * size);
}

/* Makes room for `count` bits at a slot, and puts `added` there. */
static uint64_t bits_open(uint64_t bits, unsigned at, unsigned count, uint64_t added)
{
    return (bits & bits_below(at)) | (added | bits >> at << count) << at;
}

static uint64_t bits_close(uint64_t bits, unsigned at, unsigned count)
{
    return (bits & bits_below(at)) | bits >> (at + count) << at;
}

static mvcc_rev later(mvcc_rev a, mvcc_rev b)
{
    return a > b ? a : b;
}

/* What an inner node knows of one subtree. */
struct summary {
    int64_t alive;
    mvcc_rev deleted_rev;
};

static struct summary leaf_summary(const struct leaf *l)
{
    return (struct summary){__builtin_popcountll(l->alive), l->deleted_rev};
}

static struct summary inner_summary(const struct inner *n)
{
    struct summary sum = {0};

    for (unsigned i = 0; i < n->count; i++)
        sum = (struct summary){sum.alive + n->alive[i], later(sum.deleted_rev, n->deleted_rev[i])};
    return sum;
}

static void set_summary(struct inner *n, unsigned slot, struct summary sum)
{
    n->alive[slot] = sum.alive;
    n->deleted_rev[slot] = sum.deleted_rev;
}

/* The upper half moves to a new leaf behind. Keys that only grow (logs, sequences) leave full leaves: split at the end. */
static struct leaf *split_leaf(struct index *x, struct leaf *l, unsigned insert_at)
{
    struct leaf *up = mem_zero(sizeof *up);
    unsigned keep = insert_at == SLOTS && !l->next ? SLOTS - 1 : SLOTS / 2;

    up->count = SLOTS - keep;
    memcpy(up->keys, l->keys + keep, up->count * sizeof *l->keys);
    up->alive = l->alive >> keep;
    up->deleted_rev = l->deleted_rev;
    l->alive &= bits_below(keep);
    l->count = keep;
    make_leaf_heads(up);
    make_leaf_heads(l);
    up->next = l->next;
    up->back = l;
    if (l->next)
        l->next->back = up;
    else
        x->last = up;
    l->next = up;
    x->bytes += sizeof *up;
    return up;
}

static struct inner *split_inner(struct index *x, struct inner *n)
{
    struct inner *up = mem_zero(sizeof *up);
    unsigned keep = SLOTS / 2;

    up->count = SLOTS - keep;
    memcpy(up->least, n->least + keep, up->count * sizeof *n->least);
    memcpy(up->child, n->child + keep, up->count * sizeof *n->child);
    memcpy(up->alive, n->alive + keep, up->count * sizeof *n->alive);
    memcpy(up->deleted_rev, n->deleted_rev + keep, up->count * sizeof *n->deleted_rev);
    n->count = keep;
    make_inner_heads(up);
    make_inner_heads(n);
    x->bytes += sizeof *up;
    return up;
}

/* Never as the first. */
static void inner_insert(struct inner *n, unsigned at, void *child, const struct keyindex *least, struct summary sum)
{
    array_open(n->heads, n->count, at, sizeof *n->heads);
    *(const struct keyindex **)array_open(n->least, n->count, at, sizeof *n->least) = least;
    *(void **)array_open(n->child, n->count, at, sizeof *n->child) = child;
    array_open(n->alive, n->count, at, sizeof *n->alive);
    array_open(n->deleted_rev, n->count, at, sizeof *n->deleted_rev);
    set_summary(n, at, sum);
    n->count++;
    add_head(n->heads + 1, n->least + 1, n->count - 1, at - 1, &n->skip);
}

static void grow_root(struct index *x, void *up, const struct keyindex *least, struct summary sum, struct summary up_sum)
{
    struct inner *root = mem_zero(sizeof *root);

    INVARIANT(x->depth + 1 < DEPTH_MAX);
    root->count = 1;
    root->child[0] = x->root;
    set_summary(root, 0, sum);
    root->least[0] = least; /* not looked at */
    inner_insert(root, 1, up, least, up_sum);
    x->root = root;
    x->depth++;
    x->bytes += sizeof *root;
}

/* A node below was split: its new upper part goes into the layer above, which may split in turn. */
static void insert_above(struct index *x, struct path *p, void *up, const struct keyindex *least, struct summary sum, struct summary up_sum)
{
    for (unsigned d = x->depth; d > 0; d--) {
        struct inner *n = p->node[d - 1], *more;
        unsigned slot = p->slot[d - 1];
        set_summary(n, slot, sum);
        if (n->count < SLOTS) {
            inner_insert(n, slot + 1, up, least, up_sum);
            return;
        }
        more = split_inner(x, n);
        if (slot + 1 > n->count)
            inner_insert(more, slot + 1 - n->count, up, least, up_sum);
        else
            inner_insert(n, slot + 1, up, least, up_sum);
        up = more;
        least = more->least[0];
        sum = inner_summary(n);
        up_sum = inner_summary(more);
    }
    grow_root(x, up, least, sum, up_sum);
}

/* Moves keys to another leaf. The heads of those that stay are made anew only where what a leaf's keys have in common has changed too much. */
static void move_keys(struct leaf *from, unsigned from_at, unsigned count, struct leaf *to, unsigned to_at)
{
    memmove(to->heads + to_at + count, to->heads + to_at, (to->count - to_at) * sizeof *to->heads);
    memmove(to->keys + to_at + count, to->keys + to_at, (to->count - to_at) * sizeof *to->keys);
    memcpy(to->keys + to_at, from->keys + from_at, count * sizeof *to->keys);
    to->alive = bits_open(to->alive, to_at, count, from->alive >> from_at & bits_below(count));
    to->deleted_rev = later(to->deleted_rev, from->deleted_rev);
    from->alive = bits_close(from->alive, from_at, count);
    to->count += count;
    from->count -= count;
    memmove(from->heads + from_at, from->heads + from_at + count, (from->count - from_at) * sizeof *from->heads);
    memmove(from->keys + from_at, from->keys + from_at + count, (from->count - from_at) * sizeof *from->keys);
    if (shared_bytes(from->keys[0], from->keys[from->count - 1]) > from->skip + HEAD_WASTE_MAX)
        make_leaf_heads(from);
    if (shared_bytes(to->keys[0], to->keys[to->count - 1]) < to->skip) {
        make_leaf_heads(to);
        return;
    }
    for (unsigned i = to_at; i < to_at + count; i++)
        to->heads[i] = head_of(keyindex_key(to->keys[i]), to->skip);
}

/* The full leaf at that slot shares the room that the one beside it has. */
static void give_to_neighbour(struct inner *n, unsigned slot, unsigned other)
{
    struct leaf *l = n->child[slot], *to = n->child[other];
    unsigned count = (SLOTS - to->count) / 2, first = other < slot ? 0 : SLOTS - count, upper = other < slot ? slot : other;

    move_keys(l, first, count, to, other < slot ? to->count : 0);
    set_summary(n, slot, leaf_summary(l));
    set_summary(n, other, leaf_summary(to));
    n->least[upper] = ((struct leaf *)n->child[upper])->keys[0];
    add_head(n->heads + 1, n->least + 1, n->count - 1, upper - 1, &n->skip);
}

static unsigned room_at(const struct inner *n, unsigned slot)
{
    return slot < n->count ? SLOTS - ((const struct leaf *)n->child[slot])->count : 0;
}

/* For a key that belongs at that place of a full leaf. Splits alone would leave leaves half to two thirds full. */
static void make_room(struct index *x, struct path *p, unsigned at)
{
    struct leaf *l = p->leaf, *up;

    if (x->depth) {
        struct inner *n = p->node[x->depth - 1];
        unsigned slot = p->slot[x->depth - 1];
        unsigned other = slot && room_at(n, slot - 1) > room_at(n, slot + 1) ? slot - 1 : slot + 1;
        if (room_at(n, other) >= SHARED_ROOM_MIN) {
            give_to_neighbour(n, slot, other);
            return;
        }
    }
    up = split_leaf(x, l, at);
    insert_above(x, p, up, up->keys[0], leaf_summary(l), leaf_summary(up));
}

static struct keyindex *insert_key(struct index *x, struct path *p, unsigned at, struct slice key)
{
    struct keyindex *k = key_pool_alloc(&x->keys, KEY_HEAD_BYTES + key.len);
    struct leaf *l = p->leaf;

    *k = (struct keyindex){.key_len = (uint32_t)key.len};
    put_bytes(k->key, key.data, key.len); /* one without a name may have no data: mvcc_import_leap */
    if (l->count == SLOTS) {
        bool is_known;
        make_room(x, p, at);
        at = index_locate(x, key, p, &is_known); /* the way down has changed */
        l = p->leaf;
        INVARIANT(l->count < SLOTS);
    }
    array_open(l->heads, l->count, at, sizeof *l->heads);
    *(struct keyindex **)array_open(l->keys, l->count, at, sizeof *l->keys) = k;
    l->alive = bits_open(l->alive, at, 1, 0);
    l->count++;
    add_head(l->heads, (const struct keyindex *const *)l->keys, l->count, at, &l->skip);
    return k;
}

static void add_alive(struct index *x, struct path *p, int64_t change)
{
    for (unsigned d = 0; d < x->depth; d++)
        p->node[d]->alive[p->slot[d]] += change;
    p->leaf->alive ^= (uint64_t)1 << p->at;
    x->alive += change;
}

static void note_deletion(const struct index *x, struct path *p, mvcc_rev rev)
{
    for (unsigned d = 0; d < x->depth; d++)
        p->node[d]->deleted_rev[p->slot[d]] = later(p->node[d]->deleted_rev[p->slot[d]], rev);
    p->leaf->deleted_rev = later(p->leaf->deleted_rev, rev);
}

static void set_newest(struct index *x, struct keyindex *k, struct path *p, const struct version *v)
{
    int64_t change = !v->tombstone - (k->main && !k->tombstone);

    x->deleted_key_bytes -= bytes_if_deleted(k);
    k->main = v->main;
    k->sub = v->sub;
    k->tombstone = v->tombstone;
    x->deleted_key_bytes += bytes_if_deleted(k);
    x->versions++;
    if (change)
        add_alive(x, p, change);
    if (v->tombstone)
        note_deletion(x, p, v->main);
}

/* A version of a key that has some. */
static void push(struct index *x, struct keyindex *k, struct path *p, const struct version *v)
{
    struct generation g = {.create_rev = v->main, .number = 1};
    struct version was = keyindex_newest(k);
    struct version_list *older = k->older;

    INVARIANT(!was.tombstone || !v->tombstone);
    if (!was.tombstone) {
        g = keyindex_generation(k);
        g.number += !v->tombstone;
    }
    x->list_bytes -= version_list_bytes(k->older);
    version_list_push(&older, &was, v->main, &g);
    k->older = older;
    x->list_bytes += version_list_bytes(k->older);
    set_newest(x, k, p, v);
}

struct keyindex *index_add(struct index *x, struct slice key, int64_t main, uint32_t sub, bool tombstone)
{
    struct version v = {.main = main, .sub = sub & INT32_MAX, .tombstone = tombstone};
    struct keyindex *k = index_find_recent(x, key);
    struct path p;
    bool is_known;
    unsigned at;

    if (k && keyindex_is_alive(k) && !tombstone) {
        push(x, k, NULL, &v); /* as many are alive as before */
        return k;
    }
    at = index_locate(x, key, &p, &is_known);
    INVARIANT(is_known || !tombstone);
    k = is_known ? p.leaf->keys[at] : insert_key(x, &p, at, key);
    if (is_known)
        push(x, k, &p, &v);
    else
        set_newest(x, k, &p, &v);
    return k;
}

/* ---- forgetting ---- */

static void inner_close(struct inner *n, unsigned at)
{
    array_close(n->heads, n->count, at, sizeof *n->heads);
    array_close(n->least, n->count, at, sizeof *n->least);
    array_close(n->child, n->count, at, sizeof *n->child);
    array_close(n->alive, n->count, at, sizeof *n->alive);
    array_close(n->deleted_rev, n->count, at, sizeof *n->deleted_rev);
    n->count--;
}

/* What is below layer d of the path begins with another key: tell it to the layer that tells it from what is before. */
static void renew_least(struct path *p, unsigned d, const struct keyindex *least)
{
    while (d-- > 0)
        if (p->slot[d]) {
            p->node[d]->least[p->slot[d]] = least;
            make_inner_heads(p->node[d]);
            return;
        }
}

static void free_leaf(struct index *x, struct leaf *l)
{
    if (l->next)
        l->next->back = l->back;
    else
        x->last = l->back;
    if (l->back)
        l->back->next = l->next;
    else
        x->first = l->next;
    x->bytes -= sizeof *l;
    free(l);
}

/* An empty one, and each above it that it was alone in. */
static void drop_leaf(struct index *x, struct path *p)
{
    unsigned d = x->depth;

    free_leaf(x, p->leaf);
    while (p->node[d - 1]->count == 1) {
        free(p->node[--d]);
        x->bytes -= sizeof(struct inner);
    }
    inner_close(p->node[d - 1], p->slot[d - 1]);
    if (!p->slot[d - 1])
        renew_least(p, d - 1, p->node[d - 1]->least[0]);
}

/* Merges the leaf in that slot with the next one, if both are small and have the same parent. */
static void merge_with_next(struct index *x, struct inner *n, unsigned slot)
{
    struct leaf *l = n->child[slot], *next = l->next;

    if (slot + 1 == n->count || l->count + next->count > MERGED_SLOTS_MAX)
        return;
    memcpy(l->keys + l->count, next->keys, next->count * sizeof *l->keys);
    l->alive |= next->alive << l->count;
    l->deleted_rev = later(l->deleted_rev, next->deleted_rev);
    l->count += next->count;
    make_leaf_heads(l);
    set_summary(n, slot, leaf_summary(l));
    inner_close(n, slot + 1);
    free_leaf(x, next);
}

/* A trim removes keys in order, so the leaf that is already small is usually the previous one. */
static void merge_leaf(struct index *x, struct path *p)
{
    struct inner *n = p->node[x->depth - 1];
    unsigned slot = p->slot[x->depth - 1];

    merge_with_next(x, n, slot);
    if (slot)
        merge_with_next(x, n, slot - 1);
}

static void shrink_root(struct index *x)
{
    while (x->depth && ((struct inner *)x->root)->count == 1) {
        struct inner *root = x->root;
        x->root = root->child[0];
        x->depth--;
        x->bytes -= sizeof *root;
        free(root);
    }
}

void index_on_forget(struct index *x, version_list_forget_fn fn, void *arg)
{
    x->forget_fn = fn;
    x->forget_arg = arg;
}

static void trim_history(struct index *x, struct keyindex *k, mvcc_rev base, mvcc_rev seen_from)
{
    struct version_list *older = k->older;

    if (!older)
        return;
    x->list_bytes -= version_list_bytes(k->older);
    x->versions -= (int64_t)version_list_trim(&older, k->main, base, seen_from, x->forget_fn, x->forget_arg);
    k->older = older;
    x->list_bytes += version_list_bytes(k->older);
}

void index_remove(struct index *x, struct slice key)
{
    struct keyindex *k;
    struct path p;
    bool equal;
    unsigned at = index_locate(x, key, &p, &equal);

    if (!equal)
        return;
    k = p.leaf->keys[at];
    trim_history(x, k, k->main, k->main);
    if (x->forget_fn)
        x->forget_fn(x->forget_arg, k->main, k->sub);
    if (keyindex_is_alive(k))
        add_alive(x, &p, -1);
    array_close(p.leaf->heads, p.leaf->count, at, sizeof *p.leaf->heads);
    array_close(p.leaf->keys, p.leaf->count, at, sizeof *p.leaf->keys);
    p.leaf->alive = bits_close(p.leaf->alive, at, 1);
    p.leaf->count--;
    if (p.leaf->count && !at)
        renew_least(&p, x->depth, p.leaf->keys[0]);
    if (x->depth && p.leaf->count)
        merge_leaf(x, &p);
    else if (x->first != x->last)
        drop_leaf(x, &p);
    shrink_root(x);
    x->versions--;
    index_forget_recent(x, k);
    free_key(x, k); /* it may be the key that was handed in */
}

/* Is that the next version of its generation? */
static bool follows(const struct keyindex *k, int64_t create_rev, int64_t number)
{
    struct generation g = keyindex_generation(k);

    return keyindex_is_alive(k) && g.create_rev == create_rev && g.number + 1 == number;
}

struct keyindex *index_restore(struct index *x, struct slice key, int64_t main, uint32_t sub, int64_t create_rev, int64_t number)
{
    struct version v = {.main = main, .sub = sub & INT32_MAX};
    struct version_list *older = NULL;
    struct keyindex *k;
    struct path p;
    bool is_known;
    unsigned at = index_locate(x, key, &p, &is_known);

    if (is_known && follows(p.leaf->keys[at], create_rev, number)) {
        push(x, p.leaf->keys[at], &p, &v);
        return p.leaf->keys[at];
    }
    if (is_known) {
        index_remove(x, key);
        at = index_locate(x, key, &p, &is_known);
    }
    k = insert_key(x, &p, at, key);
    set_newest(x, k, &p, &v);
    version_list_set(&older, main, &(struct generation){create_rev, number});
    k->older = older;
    x->list_bytes += version_list_bytes(k->older);
    return k;
}

struct keyindex *index_restore_deletion(struct index *x, struct slice key, int64_t main, uint32_t sub)
{
    struct version v = {.main = main, .sub = sub & INT32_MAX, .tombstone = true};
    struct path p;
    bool is_known;
    unsigned at;

    index_remove(x, key); /* an earlier deletion */
    at = index_locate(x, key, &p, &is_known);
    set_newest(x, insert_key(x, &p, at, key), &p, &v);
    return p.leaf->keys[p.at];
}

bool index_trim(struct index *x, struct slice from, mvcc_rev base, mvcc_rev seen_from, unsigned keys_max, struct buf *ret_next)
{
    struct cursor c = index_seek(x, from);

    for (; c.leaf && c.at < c.leaf->count; keys_max--) {
        struct keyindex *k = c.leaf->keys[c.at];
        bool is_gone = k->tombstone && k->main <= base;
        if (!keys_max || is_gone) {
            buf_clear(ret_next);
            buf_append_slice(ret_next, keyindex_key(k));
        }
        if (!keys_max)
            return false;
        if (is_gone) {
            index_remove(x, buf_slice(ret_next));
            c = index_seek(x, buf_slice(ret_next));
            continue;
        }
        trim_history(x, k, base, seen_from);
        cursor_next(&c);
    }
    return true;
}

/* ---- packing ---- */

static void move_key(struct index *x, struct keyindex *k)
{
    size_t size = KEY_HEAD_BYTES + k->key_len;
    struct keyindex *copy = memcpy(key_pool_alloc(&x->keys, size), k, size);
    struct path p;
    bool equal;
    unsigned at = index_locate(x, keyindex_key(k), &p, &equal);

    p.leaf->keys[at] = copy;
    if (!at)
        renew_least(&p, x->depth, copy);
    index_forget_recent(x, k);
    key_pool_free(&x->keys, k, size);
}

uint64_t index_gap_bytes(const struct index *x)
{
    return key_pool_gap_bytes(&x->keys);
}

bool index_pack(struct index *x, struct buf *next, unsigned keys_max)
{
    struct cursor c = index_seek(x, buf_slice(next));

    for (; cursor_key(&c) && keys_max; keys_max--, cursor_next(&c)) {
        struct keyindex *k = c.leaf->keys[c.at];
        if (key_pool_should_move(&x->keys, k, KEY_HEAD_BYTES + k->key_len))
            move_key(x, k);
    }
    if (!cursor_key(&c))
        return true;
    buf_clear(next);
    buf_append_slice(next, keyindex_key(cursor_key(&c)));
    return false;
}
