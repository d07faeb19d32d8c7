/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/absent_names.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "common/buf.h"
#include "common/cleanup.h"
#include "common/mem.h"

#define KERNEL_DELAY_NS (NS_PER_S / 2) /* the kernel's timeout starts when the caller has woken up */

struct absent_name {
    UT_hash_handle hh;
    int64_t rev, until_ns;
    uint64_t dir_id; /* the table's key starts here, because a directory that is renamed takes its absent names along */
    uint8_t key[];
};

static struct absent_name *find(const struct absent_names *t, uint64_t dir_id, struct slice key)
{
    CLEANUP(buf_fini) struct buf both = {0};
    struct absent_name *e;

    if (!t->entries)
        return NULL;
    buf_append(&both, &dir_id, sizeof dir_id);
    buf_append_slice(&both, key);
    HASH_FIND(hh, t->entries, buf_slice(&both).data, buf_len(&both), e);
    return e;
}

static void erase(struct absent_names *t, struct absent_name *e)
{
    t->bytes -= sizeof *e + e->hh.keylen;
    HASH_DELETE(hh, t->entries, e);
    free(e);
}

static bool is_oldest_due(const struct absent_names *t, int64_t now_ns)
{
    return t->entries && (t->entries->until_ns + KERNEL_DELAY_NS <= now_ns || t->bytes > ABSENT_NAMES_BYTES_MAX);
}

void absent_names_add(struct absent_names *t, uint64_t dir_id, struct slice key, int64_t rev, int64_t now_ns)
{
    struct absent_name *e = mem_zero(sizeof *e + key.len);

    absent_names_remove(t, dir_id, key);
    e->dir_id = dir_id;
    e->rev = rev;
    e->until_ns = now_ns + ABSENT_NAME_NS;
    memcpy(e->key, key.data, key.len);
    HASH_ADD_KEYPTR(hh, t->entries, &e->dir_id, sizeof dir_id + key.len, e);
    t->bytes += sizeof *e + e->hh.keylen;
    while (is_oldest_due(t, now_ns))
        erase(t, t->entries);
}

int64_t absent_names_find(const struct absent_names *t, uint64_t dir_id, struct slice key, int64_t now_ns)
{
    const struct absent_name *e = find(t, dir_id, key);

    return e && now_ns < e->until_ns ? e->rev : 0;
}

void absent_names_remove(struct absent_names *t, uint64_t dir_id, struct slice key)
{
    struct absent_name *e = find(t, dir_id, key);

    if (e)
        erase(t, e);
}

void absent_names_visit(const struct absent_names *t, int64_t now_ns, absent_name_fn visit_fn, void *arg)
{
    for (const struct absent_name *e = t->entries; e; e = e->hh.next)
        if (now_ns < e->until_ns + KERNEL_DELAY_NS)
            visit_fn(arg, e->dir_id, slice_of(e->key, e->hh.keylen - sizeof e->dir_id));
}

void absent_names_clear(struct absent_names *t)
{
    while (t->entries)
        erase(t, t->entries);
}
