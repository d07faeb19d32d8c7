/* SPDX-License-Identifier: Apache-2.0 */
/* A search tree finds a key; a binary search finds the chain of a position within it. */
#include "mvcc/index/delta_chains.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/mem.h"
#include "common/order.h"
#include "mvcc/record/record.h"

#define STEP_BYTES_MAX 20u /* two varints */

struct chained_key {
    struct slice key; /* comes first: the tree compares pointers to it */
    LIST_ENTRY(chained_key) link;
    struct chain *list; /* in ascending order; never empty */
    size_t count, cap;
    uint8_t bytes[];
};

static struct chained_key *find_key(const struct delta_chains *c, struct slice key)
{
    struct chained_key *const *found = tfind(&key, &c->tree, order_slices);

    return found ? *found : NULL;
}

static struct chained_key *add_key(struct delta_chains *c, struct slice key)
{
    struct chained_key *k = mem_zero(sizeof *k + key.len);
    const void *node;

    put_bytes(k->bytes, key.data, key.len);
    k->key = slice_of(k->bytes, key.len);
    k->list = mem_alloc(sizeof *k->list); /* most keys have only one chain */
    k->cap = 1;
    node = tsearch(k, &c->tree, order_slices);
    INVARIANT(node); /* out of memory */
    LIST_INSERT_HEAD(&c->keys, k, link);
    return k;
}

static void remove_key(struct delta_chains *c, struct chained_key *k)
{
    if (c->next == k)
        c->next = LIST_NEXT(k, link);
    tdelete(k, &c->tree, order_slices);
    LIST_REMOVE(k, link);
    for (size_t i = 0; i < k->count; i++)
        buf_fini(&k->list[i].steps);
    free(k->list);
    free(k);
}

void delta_chains_fini(struct delta_chains *c)
{
    struct chained_key *next;

    for (struct chained_key *k = LIST_FIRST(&c->keys); k; k = next) {
        next = LIST_NEXT(k, link);
        remove_key(c, k);
    }
}

void delta_chains_add(struct delta_chains *c, struct slice key, struct mvcc_position before, struct mvcc_position at, uint64_t bytes)
{
    struct chained_key *k = find_key(c, key);
    struct chain *chain;
    uint8_t *step;

    if (!k)
        k = add_key(c, key);
    if (!k->count || position_is_before(k->list[k->count - 1].last, before)) {
        k->list = mem_grow(k->list, &k->cap, k->count + 1, sizeof *k->list);
        k->list[k->count++] = (struct chain){.first = before, .last = before};
    }
    chain = &k->list[k->count - 1];
    step = buf_reserve(&chain->steps, STEP_BYTES_MAX);
    buf_commit(&chain->steps, (size_t)(put_varint(put_varint(step, (uint64_t)(at.main - chain->last.main)), (uint64_t)at.sub) - step));
    chain->last = at;
    chain->bytes += bytes;
}

static struct chain *find_chain(const struct chained_key *k, struct mvcc_position at)
{
    size_t low = 0, high;

    if (!k)
        return NULL;
    for (high = k->count; low < high;) {
        size_t mid = low + (high - low) / 2;
        if (position_is_before(k->list[mid].last, at))
            low = mid + 1;
        else
            high = mid;
    }
    return low < k->count && !position_is_before(at, k->list[low].first) ? &k->list[low] : NULL;
}

const struct chain *delta_chains_find(const struct delta_chains *c, struct slice key, struct mvcc_position at)
{
    return find_chain(find_key(c, key), at);
}

uint64_t delta_chains_newest_bytes(const struct delta_chains *c, struct slice key)
{
    const struct chained_key *k = find_key(c, key);

    return k ? k->list[k->count - 1].bytes : 0;
}

void delta_chain_each(const struct chain *chain, delta_chain_record_fn fn, void *arg)
{
    struct reader r = reader_of(buf_slice(&chain->steps));
    mvcc_rev main = chain->first.main;

    fn(arg, main, chain->first.sub);
    while (reader_left(&r)) {
        main += (mvcc_rev)read_varint(&r);
        fn(arg, main, (int64_t)read_varint(&r));
    }
}

bool delta_chains_forget(struct delta_chains *c, struct slice key, struct mvcc_position at)
{
    struct chained_key *k = find_key(c, key);
    struct chain *chain = find_chain(k, at);

    if (chain && !position_is_before(at, chain->last)) {
        chain->is_dead = true;
        c->to_reap = k;
    }
    return chain;
}

void delta_chains_reap(struct delta_chains *c, delta_chain_record_fn fn, void *arg)
{
    struct chained_key *k = c->to_reap;
    size_t dead = 0;

    if (!k)
        return;
    c->to_reap = NULL;
    for (; dead < k->count && k->list[dead].is_dead; dead++) {
        delta_chain_each(&k->list[dead], fn, arg);
        buf_fini(&k->list[dead].steps);
    }
    k->count -= dead;
    memmove(k->list, k->list + dead, k->count * sizeof *k->list);
    if (!k->count)
        remove_key(c, k);
}

void delta_chains_rewind(struct delta_chains *c)
{
    c->next = LIST_FIRST(&c->keys);
}

bool delta_chains_next(struct delta_chains *c, struct buf *ret_key)
{
    if (!c->next)
        return false;
    buf_clear(ret_key);
    buf_append_slice(ret_key, c->next->key);
    c->next = LIST_NEXT(c->next, link);
    return true;
}
