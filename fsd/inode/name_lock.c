/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/name_lock.h"

#include <stdlib.h>

#include "common/codec.h"
#include "common/invariant.h"
#include "common/mem.h"

static bool is_above(const struct name_lock *l, struct slice key)
{
    return key.len > l->key_len && key.data[l->key_len] == '/' && slice_has_prefix(key, name_lock_key(l));
}

static struct name_lock *find_above(const struct name_locks *all, struct slice key, enum name_lock_scope scope)
{
    struct name_lock *l;

    LIST_FOREACH (l, &all->trees, tree)
        if (l->scope == scope && is_above(l, key))
            return l;
    return NULL;
}

struct name_lock *name_lock_find(const struct name_locks *all, struct slice key)
{
    const void *bytes = key.len ? (const void *)key.data : ""; /* memcmp(3) takes no NULL, whatever the length */
    struct name_lock *l;

    HASH_FIND(hh, all->by_key, bytes, key.len, l);
    return l ? l : find_above(all, key, COVERS_TREE);
}

struct name_lock *name_lock_find_for_new_work(const struct name_locks *all, struct slice key)
{
    struct name_lock *draining = find_above(all, key, DRAINS_TREE);

    return draining ? draining : name_lock_find(all, key);
}

void name_lock_drain(struct name_locks *all, struct name_lock *l)
{
    if (l->scope == LOCKS_KEY)
        LIST_INSERT_HEAD(&all->trees, l, tree);
    l->scope = DRAINS_TREE;
}

void name_lock_widen(struct name_locks *all, struct name_lock *l, int64_t unmoved_rev)
{
    name_lock_drain(all, l);
    l->scope = COVERS_TREE;
    l->unmoved_rev = unmoved_rev;
}

void name_lock_narrow(struct name_lock *l)
{
    if (l->scope != LOCKS_KEY)
        LIST_REMOVE(l, tree);
    l->scope = LOCKS_KEY;
}

struct name_lock *name_lock_new(struct name_locks *all, struct slice key, struct op *owner)
{
    struct name_lock *l = mem_zero(sizeof *l + key.len);

    l->owner = owner;
    l->key_len = key.len;
    put_bytes(l->key, key.data, key.len);
    TAILQ_INIT(&l->waiters);
    HASH_ADD_KEYPTR(hh, all->by_key, l->key, l->key_len, l);
    return l;
}

void name_lock_free(struct name_locks *all, struct name_lock *l)
{
    INVARIANT(TAILQ_EMPTY(&l->waiters));
    HASH_DEL(all->by_key, l);
    free(l);
}
