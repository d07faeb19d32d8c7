/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/sharing.h"

#include "fsd/inode/heard_changes.h"

enum open_how sharing_open(const struct open_case *c)
{
    if (!c->linked)
        return OPEN_RETRY;
    if (c->writes) /* a write would change the size that page cache readers rely on */
        return c->cached ? OPEN_RETRY : OPEN_DIRECT;
    return !c->is_watched && c->known && !c->awaited && !c->written ? OPEN_CACHED : OPEN_DIRECT;
}

enum change_how sharing_change(bool cached, bool only_grows)
{
    if (!cached)
        return CHANGE_IN_PLACE;
    return only_grows ? CHANGE_GROWS : CHANGE_NEW_INODE;
}

static unsigned slot_of(struct slice key)
{
    uint64_t hash = hash_bytes(HASH_BASIS, key.data, key.len);

    return (unsigned)((hash ^ hash >> 32) % OPEN_RETRY_BUCKETS);
}

void open_retries_add(struct open_retries *s, struct slice key, int32_t pid, uint64_t ino, bool writes, int64_t now_ns)
{
    unsigned slot = slot_of(key), oldest = 0;

    open_retries_remove(s, key, pid);
    for (unsigned n = 1; n < OPEN_RETRY_WAYS; n++)
        if (s->slots[slot][n].at_ns < s->slots[slot][oldest].at_ns)
            oldest = n;
    s->slots[slot][oldest].at_ns = now_ns;
    s->slots[slot][oldest].ino = ino;
    s->slots[slot][oldest].pid = pid;
    s->slots[slot][oldest].writes = writes;
}

uint64_t open_retries_find(const struct open_retries *s, struct slice key, int32_t pid, int64_t now_ns)
{
    unsigned slot = slot_of(key);

    for (unsigned n = 0; n < OPEN_RETRY_WAYS; n++)
        if (s->slots[slot][n].ino && s->slots[slot][n].pid == pid && now_ns - s->slots[slot][n].at_ns < OPEN_RETRY_NS)
            return s->slots[slot][n].ino;
    return 0;
}

bool open_retries_pending(const struct open_retries *s, struct slice key, int64_t now_ns)
{
    unsigned slot = slot_of(key);

    for (unsigned n = 0; n < OPEN_RETRY_WAYS; n++)
        if (s->slots[slot][n].ino && s->slots[slot][n].writes && now_ns - s->slots[slot][n].at_ns < OPEN_RETRY_NS)
            return true;
    return false;
}

void open_retries_remove(struct open_retries *s, struct slice key, int32_t pid)
{
    unsigned slot = slot_of(key);

    for (unsigned n = 0; n < OPEN_RETRY_WAYS; n++) {
        if (!pid || s->slots[slot][n].pid != pid)
            continue;
        s->slots[slot][n].ino = 0;
        s->slots[slot][n].at_ns = 0;
    }
}
