/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/readahead.h"

#include "common/cleanup.h"
#include "fsd/cache/listed_inodes.h"
#include "fsd/cache/state.h"

#define SCAN_MAX 1024u /* names after the file that are searched for uncached ones */

/* Returns the loaded listing of the file's directory, or NULL. */
static struct listing *listing_of(struct fs *fs, struct slice key, struct ino **ret_dir)
{
    struct ino *dir = ino_find(&fs->table, VIEW_PLAIN, INO_DIR, ns_parent(key, buf_slice(&fs->root)));
    struct listing *l = dir ? listing_cache_find(&fs->table.kept, dir) : NULL;

    *ret_dir = dir;
    return l && l->is_loaded ? l : NULL;
}

static bool is_wanted(struct fs *fs, const struct listing *l, const struct child *c, struct slice key)
{
    const struct ino *i;

    if (c->dir || c->value || c->pending)
        return false;
    if (l->has_sizes && c->size > READAHEAD_FILE_BYTES)
        return false;
    i = ino_find(&fs->table, VIEW_PLAIN, INO_FILE, key);
    return !i || !i->value;
}

void readahead_request(struct op *op, struct slice key)
{
    struct fs *fs = op->fs;
    struct ino *dir;
    struct listing *l = fs->store->is_limited ? NULL : listing_of(fs, key, &dir); /* one denied key would fail the request */
    const struct child *c = l ? listing_find(l, slice_behind(key, ino_key(dir).len)) : NULL;
    struct range_args a = {.serializable = true};
    CLEANUP(buf_fini) struct buf next = {0};
    size_t at, scanned = 0;
    bool is_link;
    unsigned count;

    if (!c)
        return;
    at = (size_t)(c - l->children);
    is_link = S_ISLNK(listed_type(fs, dir, l, c));
    count = is_link ? READAHEAD_FILES_MAX : l->readahead_count;
    for (unsigned requested = 0; requested < count && scanned < SCAN_MAX && scanned + 1 < l->count; scanned++) {
        c = &l->children[++at % l->count];
        listed_key(dir, l, c, &next);
        a.key = buf_slice(&next);
        if (!is_wanted(fs, l, c, a.key) || (is_link && !S_ISLNK(listed_type(fs, dir, l, c))))
            continue;
        txn_range(&op->request, TXN_THEN, &a);
        requested++;
    }
    l->readahead_count = l->readahead_count * 2 + 1 < READAHEAD_FILES_MAX ? l->readahead_count * 2 + 1 : READAHEAD_FILES_MAX;
}

void readahead_hold(struct fs *fs, struct ino *i)
{
    struct ino **place = &fs->cache->ahead.held[fs->cache->ahead.next++ % READAHEAD_HELD];

    if (*place)
        ino_release(&fs->table, *place);
    *place = i;
}

void readahead_release(struct fs *fs)
{
    for (unsigned n = 0; n < READAHEAD_HELD; n++)
        readahead_hold(fs, NULL);
}

/* A changed file is left to the watch, which also reports whether it has become a link. */
static bool has_changed(struct fs *fs, const Mvccpb__KeyValue *kv)
{
    const struct ino *i = ino_find(&fs->table, VIEW_PLAIN, INO_FILE, slice_of(kv->key.data, kv->key.len));

    return i && i->mod_rev && i->mod_rev != kv->mod_revision;
}

void readahead_apply(struct op *op, struct slice key, const Etcdserverpb__TxnResponse *r, size_t first)
{
    struct fs *fs = op->fs;
    struct ino *dir;
    struct listing *l;
    size_t bytes = 0;

    for (size_t n = first; n < r->n_responses; n++) {
        const Mvccpb__KeyValue *kv = txn_kv(r, n);
        if (!kv || has_changed(fs, kv))
            continue;
        readahead_hold(fs, listed_take(fs, VIEW_PLAIN, kv, slice_of(kv->key.data, kv->key.len), true, op->rev));
        bytes += kv->value.len;
    }
    if (bytes <= READAHEAD_RESPONSE_BYTES)
        return;
    l = listing_of(fs, key, &dir);
    if (l)
        l->readahead_count /= 4;
}
