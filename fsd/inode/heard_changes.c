/* SPDX-License-Identifier: Apache-2.0 */
/* The newest revision heard, by name. */
#include "fsd/inode/heard_changes.h"

#include <string.h>

static unsigned slot_of_hash(uint64_t hash)
{
    return (unsigned)((hash ^ hash >> 32) % HEARD_SLOTS);
}

static unsigned slot_of(struct slice name)
{
    return slot_of_hash(hash_bytes(HASH_BASIS, name.data, name.len));
}

void heard_reset(struct heard *h, int64_t rev)
{
    memset(h->revs, 0, sizeof h->revs);
    h->floor = rev;
}

void heard_note(struct heard *h, struct slice name, int64_t rev)
{
    int64_t *slot = &h->revs[slot_of(name)];

    if (rev > *slot)
        *slot = rev;
}

/* The hash of each directory continues that of its parent, so the key is read once. */
void heard_note_path(struct heard *h, struct slice key, size_t root_len, int64_t rev)
{
    uint64_t hash = hash_bytes(HASH_BASIS, key.data, root_len);

    for (size_t len = root_len; len <= key.len; len++) {
        int64_t *slot = &h->revs[slot_of_hash(hash)];
        if ((len == root_len || len == key.len || key.data[len - 1] == '/') && rev > *slot)
            *slot = rev;
        if (len < key.len)
            hash = hash_bytes(hash, key.data + len, 1);
    }
}

void heard_note_all(struct heard *h, int64_t rev)
{
    if (rev > h->floor)
        h->floor = rev;
}

bool heard_allows(const struct heard *h, struct slice name, int64_t rev)
{
    return rev >= h->floor && rev >= h->revs[slot_of(name)];
}
