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

/*
 * A private inode costs the descriptors of the file their name in /proc, which a program needs for /proc/self/exe, and a writer for the
 * watchers with IN_EXCL_UNLINK. A second open or a change can make the kernel ignore the reply that corrects too large a size.
 */
bool sharing_needs_private_inode(const struct watched_case *c)
{
    if (c->has_writers)
        return false;
    if (c->has_readers && !c->has_same_pin)
        return true;
    return !c->is_exec && (c->is_busy || (c->has_readers && c->may_be_larger));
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

static const struct open_retry *find_retry(const struct open_retries *s, struct slice key, int32_t pid, int64_t now_ns)
{
    unsigned slot = slot_of(key);

    for (unsigned n = 0; n < OPEN_RETRY_WAYS; n++)
        if (s->slots[slot][n].ino && s->slots[slot][n].pid == pid && now_ns - s->slots[slot][n].at_ns < OPEN_RETRY_NS)
            return &s->slots[slot][n];
    return NULL;
}

uint64_t open_retries_find(const struct open_retries *s, struct slice key, int32_t pid, int64_t now_ns)
{
    const struct open_retry *r = find_retry(s, key, pid, now_ns);

    return r ? r->ino : 0;
}

bool open_retries_has_reader(const struct open_retries *s, struct slice key, int32_t pid, int64_t now_ns)
{
    const struct open_retry *r = find_retry(s, key, pid, now_ns);

    return r && !r->writes;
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
