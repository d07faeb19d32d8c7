/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/name_lock.h"

#include <stdlib.h>

#include "common/codec.h"
#include "common/invariant.h"
#include "common/mem.h"

struct name_lock *name_lock_find(const struct name_locks *all, struct slice key)
{
    const void *bytes = key.len ? (const void *)key.data : ""; /* memcmp(3) takes no NULL, whatever the length */
    struct name_lock *l;

    HASH_FIND(hh, all->by_key, bytes, key.len, l);
    return l;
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
