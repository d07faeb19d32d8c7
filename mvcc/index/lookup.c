/* SPDX-License-Identifier: Apache-2.0 */
/* Finding keys in the B+ tree, and counting them. */
#include "mvcc/index/btree.h"

#include "common/mem.h"

#define HASH_FACTOR 0x9e3779b97f4a7c15u

/*
 * ASSUME_PREFIX skips comparing the shared prefix of each node, which saves one cache miss per level. The result is right for an
 * existing key, but may be the wrong leaf for a missing one.
 */
enum search_mode { ASSUME_PREFIX, CHECK_PREFIX };

/* Loads a key of expected length len into the CPU cache. Most keys span two cache lines. */
static void prefetch_key(const struct keyindex *k, size_t len)
{
    mem_expect_line(k);
    mem_expect_line((const void *)((uintptr_t)k + KEY_HEAD_BYTES + len - 1));
}

static int compare(uint64_t head, struct slice key, uint64_t other_head, const struct keyindex *other)
{
    if (head != other_head)
        return head < other_head ? -1 : 1;
    prefetch_key(other, key.len);
    return slice_compare(key, keyindex_key(other));
}

/* Compares a key with the first `skip` bytes of `one`. Returns 0 if it has that prefix. */
static int compare_prefix(struct slice key, const struct keyindex *one, size_t skip)
{
    struct slice begin = slice_of(one->key, skip);

    return slice_has_prefix(key, begin) ? 0 : slice_compare(key, begin);
}

bool keyindex_at(const struct keyindex *k, mvcc_rev rev, struct version *ret_version, struct generation *ret_generation)
{
    struct version newest = keyindex_newest(k), v = newest;
    struct generation g;
    bool is_old = rev && v.main > rev;

    if ((is_old && !version_list_at(k->older, &newest, rev, &v, &g)) || v.tombstone)
        return false;
    *ret_version = v;
    if (ret_generation)
        *ret_generation = is_old ? g : keyindex_generation(k);
    return true;
}

/* Returns how many heads are less than `head`. The search has no branches, because they would be unpredictable. */
static unsigned heads_below(const uint64_t *heads, unsigned count, uint64_t head)
{
    const uint64_t *begin = heads;

    for (unsigned half; count > 1; count -= half) {
        half = count / 2;
        begin += (begin[half - 1] < head) * half;
    }
    return (unsigned)(begin - heads) + (count && *begin < head);
}

/* Returns how many of the sorted keys are less than `key`. Sets *ret_equal if the next one equals it. */
static unsigned keys_below(const uint64_t *heads, const struct keyindex *const *keys, unsigned count, struct slice key, unsigned skip,
                           bool *ret_equal)
{
    uint64_t head = head_of(key, skip);
    unsigned low = heads_below(heads, count, head), high = count, mid = low;

    *ret_equal = false;
    for (; low < high; mid = (low + high) / 2) {
        int c = compare(head, key, heads[mid], keys[mid]);
        if (c == 0) {
            *ret_equal = true;
            return mid;
        }
        if (c < 0)
            high = mid;
        else
            low = mid + 1;
    }
    return low;
}

/* Returns the last child whose least key is <= key. */
static unsigned inner_slot(const struct inner *n, struct slice key, enum search_mode mode)
{
    int side = mode == CHECK_PREFIX && n->skip && n->count > 1 ? compare_prefix(key, n->least[1], n->skip) : 0;
    bool equal;

    if (side)
        return side < 0 ? 0 : n->count - 1;
    return keys_below(n->heads + 1, n->least + 1, n->count - 1, key, n->skip, &equal) + equal;
}

/* Returns the slot of the first key >= key. */
static unsigned leaf_slot(const struct leaf *l, struct slice key, enum search_mode mode, bool *ret_equal)
{
    int side = mode == CHECK_PREFIX && l->skip && l->count ? compare_prefix(key, l->keys[0], l->skip) : 0;

    *ret_equal = false;
    if (side)
        return side < 0 ? 0 : l->count;
    return keys_below(l->heads, (const struct keyindex *const *)l->keys, l->count, key, l->skip, ret_equal);
}

/* Loads all cache lines of a leaf in parallel. Leaves are rarely cached, and a search would miss on one line after another. */
static void prefetch_leaf(const struct leaf *l)
{
    mem_expect_line(l);
    for (unsigned at = 0; at < SLOTS; at += CACHE_LINE_BYTES / sizeof *l->heads) {
        mem_expect_line(&l->heads[at]);
        mem_expect_line(&l->keys[at]);
    }
}

static void descend(const struct index *x, struct slice key, enum search_mode mode, struct path *ret_path)
{
    void *node = x->root;

    for (unsigned d = 0; d < x->depth; d++) {
        ret_path->node[d] = node;
        ret_path->slot[d] = inner_slot(node, key, mode);
        node = ret_path->node[d]->child[ret_path->slot[d]];
    }
    prefetch_leaf(node);
    ret_path->leaf = node;
}

/* Verifies a slot that was found without comparing prefixes: the key must have the leaf's prefix and must not belong to another leaf. */
static bool is_right_slot(const struct leaf *l, unsigned at, struct slice key)
{
    bool is_inside_leaf = at && (at < l->count || !l->next);

    return is_inside_leaf && !compare_prefix(key, l->keys[at - 1], l->skip);
}

unsigned index_locate(const struct index *x, struct slice key, struct path *ret_path, bool *ret_equal)
{
    descend(x, key, ASSUME_PREFIX, ret_path);
    ret_path->at = leaf_slot(ret_path->leaf, key, ASSUME_PREFIX, ret_equal);
    if (*ret_equal || is_right_slot(ret_path->leaf, ret_path->at, key))
        return ret_path->at;
    descend(x, key, CHECK_PREFIX, ret_path);
    ret_path->at = leaf_slot(ret_path->leaf, key, CHECK_PREFIX, ret_equal);
    return ret_path->at;
}

/* Hashes all bytes, because many keys differ only in the middle. Deliberate collisions only cause a lookup in the tree. */
static uint64_t hash_of(struct slice key)
{
    uint64_t hash = key.len;

    for (size_t at = 0; at + 8 < key.len; at += 8)
        hash = (hash ^ hash >> 32 ^ get_le64(key.data + at)) * HASH_FACTOR;
    return (hash ^ hash >> 32 ^ head_of(key, key.len > 8 ? key.len - 8 : 0)) * HASH_FACTOR;
}

static struct recent *recent_slot(const struct index *x, uint64_t hash)
{
    return &x->recent[hash >> (64 - x->recent_bits)];
}

/* Returns the cached key with this hash. The caller must still compare the key. */
static struct keyindex *recent_of(const struct index *x, uint64_t hash)
{
    const struct recent *r = recent_slot(x, hash);

    return r->hash == hash ? r->key : NULL;
}

struct keyindex *index_find_recent(const struct index *x, struct slice key)
{
    struct keyindex *k = recent_of(x, hash_of(key));

    return k && slice_equal(keyindex_key(k), key) ? k : NULL;
}

static struct keyindex *remember(const struct index *x, struct keyindex *k, uint64_t hash)
{
    *recent_slot(x, hash) = (struct recent){hash, k};
    return k;
}

void index_forget_recent(const struct index *x, const struct keyindex *k)
{
    struct recent *r = recent_slot(x, hash_of(keyindex_key(k)));

    if (r->key == k)
        r->key = NULL;
}

const struct keyindex *index_find(const struct index *x, struct slice key)
{
    struct keyindex *k = index_find_recent(x, key);
    struct path p;
    bool equal;
    unsigned at;

    if (k)
        return k;
    at = index_locate(x, key, &p, &equal);
    return equal ? remember(x, p.leaf->keys[at], hash_of(key)) : NULL;
}

/* Also works for an inner node, which has its heads at the same offset. */
static void prefetch_heads(const struct leaf *l)
{
    for (const char *line = (const char *)l; line < (const char *)l->keys; line += CACHE_LINE_BYTES)
        mem_expect_line(line);
}

/* Descends to the probable leaf of each key, one level at a time. Skips keys whose node is NULL. */
static void prefetch_leaves(const struct index *x, const struct slice *keys, unsigned count, void **nodes)
{
    for (unsigned d = 0; d < x->depth; d++)
        for (unsigned i = 0; i < count; i++) {
            const struct inner *n = nodes[i];
            if (!n)
                continue;
            nodes[i] = n->child[inner_slot(n, keys[i], ASSUME_PREFIX)];
            prefetch_heads(nodes[i]);
        }
}

/* Each pass prefetches, for all keys, what the next pass reads, so that the cache misses overlap. */
void index_expect(const struct index *x, const struct slice *keys, unsigned count, const struct keyindex **ret_found)
{
    void *nodes[INDEX_EXPECT_MAX];
    uint64_t hashes[INDEX_EXPECT_MAX];
    struct keyindex **slots[INDEX_EXPECT_MAX];

    INVARIANT(count <= INDEX_EXPECT_MAX);
    for (unsigned i = 0; i < count; i++) {
        hashes[i] = hash_of(keys[i]);
        mem_expect_line(recent_slot(x, hashes[i]));
    }
    for (unsigned i = 0; i < count; i++) {
        ret_found[i] = recent_of(x, hashes[i]);
        nodes[i] = ret_found[i] ? NULL : x->root;
        if (ret_found[i])
            prefetch_key(ret_found[i], keys[i].len);
    }
    prefetch_leaves(x, keys, count, nodes);
    for (unsigned i = 0; i < count; i++) {
        struct leaf *l = nodes[i];
        unsigned at = l ? heads_below(l->heads, l->count, head_of(keys[i], l->skip)) : 0;
        slots[i] = l && at < l->count ? &l->keys[at] : NULL;
        mem_expect_line(slots[i]);
    }
    for (unsigned i = 0; i < count; i++)
        if (slots[i])
            prefetch_key(*slots[i], keys[i].len);
    for (unsigned i = 0; i < count; i++)
        if (slots[i] && slice_equal(keyindex_key(*slots[i]), keys[i]))
            ret_found[i] = remember(x, *slots[i], hashes[i]);
}

struct cursor index_seek(const struct index *x, struct slice key)
{
    struct cursor c;
    struct path p;
    bool equal;

    descend(x, key, CHECK_PREFIX, &p);
    c = (struct cursor){p.leaf, leaf_slot(p.leaf, key, CHECK_PREFIX, &equal)};
    if (c.at == c.leaf->count)
        c = (struct cursor){c.leaf->next, 0};
    return c;
}

const struct keyindex *cursor_key(const struct cursor *c)
{
    return c->leaf && c->at < c->leaf->count ? c->leaf->keys[c->at] : NULL;
}

void cursor_next(struct cursor *c)
{
    if (++c->at >= c->leaf->count)
        *c = (struct cursor){c->leaf->next, 0};
}

/* ---- counting ---- */

int64_t index_rank(const struct index *x, struct slice key)
{
    int64_t rank = 0;
    struct path p;
    unsigned at;
    bool equal;

    descend(x, key, CHECK_PREFIX, &p);
    for (unsigned d = 0; d < x->depth; d++)
        for (unsigned i = 0; i < p.slot[d]; i++)
            rank += p.node[d]->alive[i];
    at = leaf_slot(p.leaf, key, CHECK_PREFIX, &equal);
    return rank + __builtin_popcountll(p.leaf->alive & bits_below(at));
}

int64_t index_alive(const struct index *x)
{
    return x->alive;
}

int64_t index_versions(const struct index *x)
{
    return x->versions;
}

uint64_t index_bytes(const struct index *x)
{
    return x->bytes + x->list_bytes + x->keys.bytes;
}

uint64_t index_history_bytes(const struct index *x)
{
    return x->list_bytes + x->deleted_key_bytes;
}
