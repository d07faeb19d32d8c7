/* SPDX-License-Identifier: Apache-2.0 */
/* Who reads through the page cache, and who has it changed under him. */
#include "fsd/inode/sharing.h"

#include "fsd/inode/heard_changes.h"

enum open_how sharing_open(const struct open_case *c)
{
    if (!c->linked)
        return OPEN_ANEW;
    if (c->writes) /* the kernel would cut and stretch the size that those who read by it believe */
        return c->cached ? OPEN_ANEW : OPEN_DIRECT;
    return c->plain && c->known && !c->awaited && !c->written ? OPEN_CACHED : OPEN_DIRECT;
}

enum change_how sharing_change(bool cached, bool only_grows)
{
    if (!cached)
        return CHANGE_HERE;
    return only_grows ? CHANGE_GROWS : CHANGE_ANEW;
}

static unsigned slot_of(struct slice key)
{
    uint64_t hash = hash_bytes(HASH_BASIS, key.data, key.len);

    return (unsigned)((hash ^ hash >> 32) % SENT_BACK_SLOTS);
}

void sent_back_note(struct sent_back *s, struct slice key, int32_t pid, uint64_t ino, int64_t now_ns)
{
    unsigned slot = slot_of(key), oldest = 0;

    sent_back_served(s, key, pid);
    for (unsigned n = 1; n < SENT_BACK_EACH; n++)
        if (s->slots[slot][n].at_ns < s->slots[slot][oldest].at_ns)
            oldest = n;
    s->slots[slot][oldest].at_ns = now_ns;
    s->slots[slot][oldest].ino = ino;
    s->slots[slot][oldest].pid = pid;
}

uint64_t sent_back_from(const struct sent_back *s, struct slice key, int32_t pid, int64_t now_ns)
{
    unsigned slot = slot_of(key);

    for (unsigned n = 0; n < SENT_BACK_EACH; n++)
        if (s->slots[slot][n].ino && s->slots[slot][n].pid == pid && now_ns - s->slots[slot][n].at_ns < SENT_BACK_NS)
            return s->slots[slot][n].ino;
    return 0;
}

bool sent_back_awaits(const struct sent_back *s, struct slice key, int64_t now_ns)
{
    unsigned slot = slot_of(key);

    for (unsigned n = 0; n < SENT_BACK_EACH; n++)
        if (s->slots[slot][n].ino && now_ns - s->slots[slot][n].at_ns < SENT_BACK_NS)
            return true;
    return false;
}

void sent_back_served(struct sent_back *s, struct slice key, int32_t pid)
{
    unsigned slot = slot_of(key);

    for (unsigned n = 0; n < SENT_BACK_EACH; n++) {
        if (!pid || s->slots[slot][n].pid != pid)
            continue;
        s->slots[slot][n].ino = 0;
        s->slots[slot][n].at_ns = 0;
    }
}
