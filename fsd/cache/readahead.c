/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/readahead.h"

#include <sys/param.h>

#include "common/cleanup.h"
#include "fsd/cache/listed_inodes.h"
#include "fsd/cache/state.h"

#define CREDIT_FACTOR 2u
#define OVERHEAD_BYTES 100u /* of a file in a response, beside its content */
#define SCAN_MAX 1024u      /* names after the file that are searched for uncached ones */

/* Returns the loaded listing of the file's directory, or NULL. */
static struct listing *listing_of(struct fs *fs, const struct view *view, struct slice key, struct ino **ret_dir)
{
    struct ino *dir = ino_find(&fs->table, view, INO_DIR, ns_parent(key, buf_slice(&fs->root)));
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
    i = ino_find(&fs->table, l->dir->view, INO_FILE, key);
    if (l->dir->view->rev && !ino_is_in_kernel(i))
        return false;
    return !i || !i->value;
}

static bool is_possible(const struct op *op, const struct view *view)
{
    if (op->fs->store->is_limited) /* one denied key would fail the request */
        return false;
    return (view == VIEW_PLAIN || view->rev) && op_reads_locally(op, view);
}

void readahead_note_open(struct op *op)
{
    struct readahead_credit *credit = &op->fs->cache->ahead.credit;

    if (!op->ino->is_prefetched)
        return;
    op->ino->is_prefetched = false;
    if (credit->pid != op_pid(op))
        *credit = (struct readahead_credit){.pid = op_pid(op)};
    credit->bytes = MIN(credit->bytes + CREDIT_FACTOR * (op->ino->size + OVERHEAD_BYTES), READAHEAD_RESPONSE_BYTES);
}

/* Charges a file to the credit. Returns false if the credit does not cover it, or if its size is unknown. */
static bool spend(struct readahead_credit *credit, const struct listing *l, const struct child *c)
{
    uint64_t bytes = c->size + OVERHEAD_BYTES;

    if (!l->has_sizes || bytes > credit->bytes)
        return false;
    credit->bytes -= bytes;
    return true;
}

void readahead_request(struct op *op, const struct view *view, struct slice key)
{
    struct fs *fs = op->fs;
    struct readahead_credit none = {0}, *credit = fs->cache->ahead.credit.pid == op_pid(op) ? &fs->cache->ahead.credit : &none;
    struct ino *dir;
    struct listing *l = is_possible(op, view) ? listing_of(fs, view, key, &dir) : NULL;
    const struct child *c = l ? listing_find(l, slice_behind(key, ino_key(dir).len)) : NULL;
    struct range_args a = {.rev = view->rev, .serializable = true};
    CLEANUP(buf_fini) struct buf next = {0};
    size_t at, scanned = 0;
    bool is_link;
    unsigned count;

    if (!c)
        return;
    at = (size_t)(c - l->children);
    is_link = S_ISLNK(listed_type(fs, dir, l, c));
    count = is_link ? READAHEAD_FILES_MAX : l->readahead_count;
    for (unsigned requested = 0; requested < READAHEAD_FILES_MAX && scanned < SCAN_MAX && scanned + 1 < l->count; scanned++) {
        c = &l->children[++at % l->count];
        listed_key(dir, l, c, &next);
        a.key = buf_slice(&next);
        if (!is_wanted(fs, l, c, a.key) || (is_link && !S_ISLNK(listed_type(fs, dir, l, c))))
            continue;
        if (!spend(credit, l, c) && requested >= count)
            break;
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
static bool has_changed(struct fs *fs, const struct view *view, const Mvccpb__KeyValue *kv)
{
    const struct ino *i = ino_find(&fs->table, view, INO_FILE, slice_of(kv->key.data, kv->key.len));

    return i && i->mod_rev && i->mod_rev != kv->mod_revision;
}

void readahead_apply(struct op *op, const struct view *view, struct slice key, const Etcdserverpb__TxnResponse *r, size_t first)
{
    struct fs *fs = op->fs;
    struct ino *dir;
    struct listing *l;
    size_t bytes = 0;

    for (size_t n = first; n < r->n_responses; n++) {
        const Mvccpb__KeyValue *kv = txn_kv(r, n);
        struct ino *i;
        if (!kv || has_changed(fs, view, kv))
            continue;
        i = listed_take(fs, view, kv, slice_of(kv->key.data, kv->key.len), true, op->rev);
        i->is_prefetched = true;
        if (view->rev) /* only the kernel keeps the inode, so that it goes when the revision is compacted */
            ino_release(&fs->table, i);
        else
            readahead_hold(fs, i);
        bytes += kv->value.len;
    }
    if (bytes <= READAHEAD_RESPONSE_BYTES)
        return;
    fs->cache->ahead.credit.bytes = 0;
    l = listing_of(fs, view, key, &dir);
    if (l)
        l->readahead_count /= 4;
}
